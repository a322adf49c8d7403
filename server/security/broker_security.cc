#include "server/security/broker_security.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {

using TokenGroups = std::span<const std::string>;

template <class ByAcls>
bool BrokerSecurity::Decide(const Identity& identity, ByAcls by_acls) const {
  if (mode_ == AuthenticationMode::kOff || identity.method == LoginMethod::kInternal) return true;
  if (identity.method == LoginMethod::kAnonymous) return mode_ == AuthenticationMode::kOptional;
  // The listeners watch the expiry, so that what they have admitted before it is completed.
  if (identity.token != nullptr) {
    const TokenClaimsRef claims = identity.token->claims();
    return store_.Read(
        [&](const SecurityData& data) { return by_acls(data.acls, claims->groups); });
  }
  return store_.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindLogin(identity);
    return user != nullptr && (user->super_user() || by_acls(data.acls, TokenGroups()));
  });
}

absl::Status BrokerSecurity::CheckIdentity(const Identity& identity) const {
  if (identity.token != nullptr) {
    if (clock_.Wall() < identity.token->claims()->valid_until) return absl::OkStatus();
    return MakeError(Reason::UNAUTHENTICATED, "the token of user ", QuoteText(identity.user),
                     " has expired, and the client has not renewed it");
  }
  if (Decide(identity, [](const AclSet&, TokenGroups) { return true; })) return absl::OkStatus();
  if (identity.method == LoginMethod::kAnonymous)
    return MakeError(Reason::UNAUTHENTICATED,
                     "the broker requires authentication, and the client sent no credentials");
  return MakeError(Reason::UNAUTHENTICATED, "user ", QuoteText(identity.user),
                   " or the credential that it logged in with has been removed");
}

bool BrokerSecurity::IsUnrestricted(const Identity& identity) const {
  return Decide(identity, [](const AclSet&, TokenGroups) { return false; });
}

bool BrokerSecurity::Allows(const RequestContext& context, Operation operation,
                            const Resource& resource) const {
  return Decide(context.identity, [&](const AclSet& acls, TokenGroups groups) {
    if (operation == Operation::kNone) return true;
    const bool topic = resource.kind == Resource::Kind::kTopic;
    // An internal topic holds the state of every user, so no ACL opens it. Clients describe it to
    // find their coordinators.
    if (topic && resource.name.starts_with('@')) return operation == Operation::kDescribe;
    AccessRequest request{context.identity.user, context.origin.address, operation, resource,
                          groups};
    const AclVerdict verdict = acls.Decide(request);
    if (verdict != AclVerdict::kNone || !topic || operation != Operation::kCreate)
      return verdict == AclVerdict::kAllow;
    request.resource = kClusterResource;
    return acls.Decide(request) == AclVerdict::kAllow;
  });
}

bool BrokerSecurity::AllowsUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const {
  const uint64_t id = store_.Read([user](const SecurityData& data) -> uint64_t {
    const UserValue* known = data.FindUser(user);
    return known == nullptr ? 0 : known->id();
  });
  // Like a certificate, this identity depends on the user and on none of its passwords.
  RequestContext context;
  context.identity = {std::string(user), LoginMethod::kCertificate, id};
  if (user.starts_with(kTokenUserPrefix)) context.identity = DelegatedTokenIdentity(user);
  context.origin.address = std::string(address);
  return Allows(context, operation, resource);
}

bool BrokerSecurity::AllowsAny(const RequestContext& context, Operation operation,
                               Resource::Kind kind) const {
  return Decide(context.identity, [&](const AclSet& acls, TokenGroups groups) {
    return acls.AllowsAny(
        {context.identity.user, context.origin.address, operation, {kind, ""}, groups});
  });
}

bool BrokerSecurity::DeniesUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const {
  if (mode_ == AuthenticationMode::kOff) return false;
  return store_.Read([&](const SecurityData& data) {
    if (user == kWildcard) return data.acls.DeniesAnyone(operation, resource);
    const UserValue* known = data.FindUser(user);
    if (known != nullptr && known->super_user()) return false;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n'))
      if (data.acls.Decide({ToStd(principal), address, operation, resource}) == AclVerdict::kDeny)
        return true;
    return false;
  });
}

std::string BrokerSecurity::WithoutUnusedGroups(std::string_view user) const {
  return store_.Read([user](const SecurityData& data) {
    std::string kept;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n'))
      if (kept.empty() || data.acls.NamesUser(ToStd(principal)))
        kept.append(kept.empty() ? "" : "\n").append(ToStd(principal));
    return kept;
  });
}

}  // namespace varve::server
