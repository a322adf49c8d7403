#include "server/security/broker_security.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/virtual_host_plan.h"

namespace varve::server {

using TokenGroups = std::span<const std::string>;

namespace {

// In a stored user, this mark precedes the checksums of the groups whose names were left out.
constexpr std::string_view kGroupChecksumsMark = "\n#";

std::string ChecksumOfGroup(std::string_view group) {
  std::string checksum(sizeof(uint32_t), '\0');
  StoreBig<uint32_t>(checksum.data(), Crc32c(group));
  return checksum;
}

// Leaves the user and its named groups in `user`.
std::string_view TakeGroupChecksums(std::string_view* user) {
  const size_t mark = user->find(kGroupChecksumsMark);
  if (!user->starts_with(kTokenUserPrefix) || mark == std::string_view::npos) return {};
  const std::string_view checksums = user->substr(mark + kGroupChecksumsMark.size());
  *user = user->substr(0, mark);
  return checksums;
}

// Two groups may share a checksum, so it can only deny, and never allow.
bool DeniesGroupByChecksum(const AclSet& acls, std::string_view checksums, AccessRequest request) {
  if (checksums.empty()) return false;
  const AclFilter denies{.kind = request.resource.kind,
                         .name = std::string(request.resource.name),
                         .match = true,
                         .allow = false,
                         .virtual_host = std::string(request.resource.virtual_host)};
  for (const Acl& acl : acls.Find(denies)) {
    if (!acl.user.starts_with(kTokenGroupPrefix)) continue;
    request.user = acl.user;
    const std::string wanted = ChecksumOfGroup(acl.user);
    for (size_t at = 0; at < checksums.size(); at += wanted.size())
      if (checksums.substr(at, wanted.size()) == wanted &&
          acls.Decide(request) == AclVerdict::kDeny)
        return true;
  }
  return false;
}

}  // namespace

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
  const std::string_view whole = user;
  if (!TakeGroupChecksums(&user).empty() && DeniesUser(whole, address, operation, resource))
    return false;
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

bool BrokerSecurity::AllowsVirtualHost(const RequestContext& context, std::string_view name) const {
  return Decide(context.identity, [&](const AclSet& acls, TokenGroups groups) {
    using enum Operation;
    for (const Resource::Kind kind : {Resource::Kind::kQueue, Resource::Kind::kExchange})
      for (const Operation operation : {kDescribe, kCreate, kRead, kWrite, kDelete})
        if (acls.AllowsAny({context.identity.user,
                            context.origin.address,
                            operation,
                            {kind, "", name},
                            groups}))
          return true;
    return false;
  });
}

absl::StatusOr<queues::VirtualHost> BrokerSecurity::FindVirtualHost(std::string_view name) const {
  if (IsDefaultVirtualHost(name)) return queues::VirtualHost();
  return store_.Read([name](const SecurityData& data) -> absl::StatusOr<queues::VirtualHost> {
    const auto known = data.virtual_hosts.find(name);
    if (known == data.virtual_hosts.end()) return UnknownVirtualHost(name);
    return queues::VirtualHost(name, known->second.id());
  });
}

bool BrokerSecurity::HasQuorumQueuesByDefault(std::string_view name) const {
  return store_.Read([name](const SecurityData& data) {
    const VirtualHostValue* const host = FindVirtualHostValue(data, name);
    return host != nullptr && host->quorum_by_default();
  });
}

std::vector<queues::VirtualHost> BrokerSecurity::VirtualHosts() const {
  return store_.Read([](const SecurityData& data) {
    std::vector<queues::VirtualHost> hosts(1);
    for (const auto& [name, value] : data.virtual_hosts) hosts.emplace_back(name, value.id());
    return hosts;
  });
}

// While the store is still loading, it may have the history and lack a virtual host.
bool BrokerSecurity::WasDeleted(const queues::VirtualHost& host) const {
  if (host.is_default() || !store_.open()) return false;
  return store_.Read([&host](const SecurityData& data) {
    const auto known = data.virtual_hosts.find(host.name());
    return host.id() <= data.virtual_host_history.last_id() &&
           (known == data.virtual_hosts.end() || known->second.id() != host.id());
  });
}

bool BrokerSecurity::HasDeletedVirtualHosts() const {
  return store_.Read(
      [](const SecurityData& data) { return data.virtual_host_history.deletions() > 0; });
}

bool BrokerSecurity::AllowsEvery(const RequestContext& context, Operation operation,
                                 const Resource& prefix) const {
  return Decide(context.identity, [&](const AclSet& acls, TokenGroups groups) {
    return acls.AllowsEvery(
        {context.identity.user, context.origin.address, operation, prefix, groups});
  });
}

bool BrokerSecurity::DeniesUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const {
  if (mode_ == AuthenticationMode::kOff) return false;
  const std::string_view checksums = TakeGroupChecksums(&user);
  return store_.Read([&](const SecurityData& data) {
    if (user == kWildcard) return data.acls.DeniesAnyone(operation, resource);
    const UserValue* known = data.FindUser(user);
    if (known != nullptr && known->super_user()) return false;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n'))
      if (data.acls.Decide({ToStd(principal), address, operation, resource}) == AclVerdict::kDeny)
        return true;
    return DeniesGroupByChecksum(data.acls, checksums, {user, address, operation, resource});
  });
}

std::string BrokerSecurity::WithoutUnusedGroups(std::string_view user) const {
  return store_.Read([user](const SecurityData& data) {
    std::string kept, checksums;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n')) {
      if (kept.empty() || data.acls.NamesUser(ToStd(principal))) {
        kept.append(kept.empty() ? "" : "\n").append(ToStd(principal));
      } else {
        checksums += ChecksumOfGroup(ToStd(principal));
      }
    }
    if (!checksums.empty()) kept.append(kGroupChecksumsMark).append(checksums);
    return kept;
  });
}

}  // namespace varve::server
