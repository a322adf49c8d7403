#include "server/security/broker_security.h"

#include "absl/strings/str_split.h"
#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"
#include "server/api/denial_groups.h"
#include "server/security/enforcement_plan.h"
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

// What RabbitMQ's tags allow. They give no right on a topic.
bool TagsAllow(const UserValue* user, Operation operation, Resource::Kind kind) {
  using enum Operation;
  if (user == nullptr || user->tags().empty()) return false;
  const bool administers = UserHasTag(*user, kAdministratorTag);
  const bool monitors = administers || UserHasTag(*user, kMonitoringTag);
  if (HasVirtualHost(kind)) return administers && operation == kDescribe;
  if (kind != Resource::Kind::kCluster) return false;
  if (operation == kDescribe || operation == kDescribeConfigs) return monitors;
  // RightOnPolicies decides in which virtual hosts.
  if (operation == kAlterPolicies) return administers || UserHasTag(*user, kPolicymakerTag);
  return administers && (operation == kAlter || operation == kDescribeAccess);
}

// A permission lets an AMQP client declare any name passively. The other listeners can list names,
// which RabbitMQ allows only with a tag, so there an untagged user sees the names that it may use.
bool PermissionAllows(const SecurityData& data, const RequestContext& context, Operation operation,
                      const Resource& resource) {
  using enum Operation;
  const std::string& name = context.identity.user;
  const auto allows = [&](Operation one) { return data.permissions.Allows(name, one, resource); };
  if (!allows(operation)) return false;
  if (operation != kDescribe || context.listener == "amqp") return true;
  const UserValue* user = data.FindUser(name);
  for (const std::string_view tag : {kManagementTag, kPolicymakerTag, kMonitoringTag})
    if (user != nullptr && UserHasTag(*user, tag)) return true;
  return allows(kRead) || allows(kWrite) || allows(kCreate);
}

// A redrive topic holds records of another topic, so the ACLs of that one decide.
Resource AclResourceOf(Resource resource) {
  if (resource.kind == Resource::Kind::kTopic) resource.name = TopicBehindRedrive(resource.name);
  return resource;
}

bool RightsAllow(const SecurityData& data, const RequestContext& context, TokenGroups groups,
                 Operation operation, const Resource& resource) {
  if (operation == Operation::kNone) return true;
  const bool topic = resource.kind == Resource::Kind::kTopic;
  // An internal topic holds the state of every user, so no ACL opens it. Clients describe it to
  // find their coordinators.
  if (topic && resource.name.starts_with('@')) return operation == Operation::kDescribe;
  const std::string& user = context.identity.user;
  AccessRequest request{user, context.origin.address, AclOperationOf(operation),
                        AclResourceOf(resource), groups};
  const AclVerdict verdict = data.acls.Decide(request);
  if (verdict != AclVerdict::kNone) return verdict == AclVerdict::kAllow;
  if (!topic)
    return PermissionAllows(data, context, operation, resource) ||
           TagsAllow(data.FindUser(user), operation, resource.kind);
  request.resource = kClusterResource;
  return operation == Operation::kCreate && data.acls.Decide(request) == AclVerdict::kAllow;
}

// A policy can drop, divert and delete, so it must not be a way around a deny.
bool HasDenyOnPolicyTargets(const AclSet& acls, const RequestContext& context,
                            std::string_view virtual_host) {
  const std::string& user = context.identity.user;
  for (const std::string& whose : {user, std::string(kWildcard)})
    for (const Acl& deny : acls.Find({.user = whose, .allow = false}))
      if (HasVirtualHost(deny.kind) &&
          (deny.virtual_host == kWildcard || deny.virtual_host == AclVirtualHost(virtual_host)))
        return true;
  return acls.Decide({user, context.origin.address, Operation::kAlterConfigs, kClusterResource}) ==
         AclVerdict::kDeny;
}

bool ChecksRights(const AccessRules& rules) {
  return rules.mode != AuthenticationMode::kOff || rules.anonymous_acls;
}

bool HoldsToAnonymousAcls(const AccessRules& rules, const Identity& identity) {
  return identity.method == LoginMethod::kAnonymous &&
         rules.mode != AuthenticationMode::kRequired &&
         (rules.anonymous_acls || identity.held_to_acls);
}

absl::Status NoCredentialsSent() {
  return MakeError(Reason::UNAUTHENTICATED,
                   "the broker requires authentication, and the client sent no credentials");
}

}  // namespace

template <class ByRights>
bool BrokerSecurity::Decide(const Identity& identity, ByRights by_rights) const {
  const AccessRules rules = store_.rules();
  // A store that is still loading may have an allow and lack a later deny.
  if (HoldsToAnonymousAcls(rules, identity))
    return store_.open() &&
           store_.Read([&](const SecurityData& data) { return by_rights(data, TokenGroups()); });
  if (!ChecksRights(rules) || identity.method == LoginMethod::kInternal) return true;
  if (identity.method == LoginMethod::kAnonymous)
    return rules.mode != AuthenticationMode::kRequired;
  // The listeners watch the expiry, so that what they have admitted before it is completed.
  if (identity.token != nullptr) {
    const TokenClaimsRef claims = identity.token->claims();
    return store_.Read([&](const SecurityData& data) { return by_rights(data, claims->groups); });
  }
  return store_.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindLogin(identity);
    return user != nullptr && (user->super_user() || by_rights(data, TokenGroups()));
  });
}

template <class ByRights>
bool BrokerSecurity::Decide(const RequestContext& context, ByRights by_rights) const {
  return !LacksLogin(context) && Decide(context.identity, by_rights);
}

bool BrokerSecurity::checks_rights() const { return ChecksRights(store_.rules()); }

absl::Status BrokerSecurity::CheckUsersAreEnforced() const {
  return server::CheckUsersAreEnforced(store_.cluster_rules());
}

void BrokerSecurity::LogInWhileOff(const RequestContext& connection, std::string_view authorization,
                                   std::string_view certificate_name, Authenticator::Done done) {
  if (!store_.open())
    return done(
        MakeError(Reason::STARTING, "the broker is starting and does not know its users yet"));
  absl::StatusOr<PasswordLogin> login = ParseBasicAuthorization(authorization);
  const bool is_super_user = checks_rights() && store_.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindUser(login.ok() ? login->user : certificate_name);
    return user != nullptr && user->super_user();
  });
  if (!is_super_user) return done(Identity());
  if (!login.ok()) return done(authenticator_.CheckCertificate(connection, certificate_name));
  authenticator_.CheckPassword(
      connection, *std::move(login),
      [done = std::move(done)](const absl::StatusOr<Identity>& identity) mutable {
        done(identity.value_or(Identity()));
      });
}

bool BrokerSecurity::RequiresLogin(const ClientOrigin& origin) const {
  return mode() == AuthenticationMode::kRequired ||
         (origin.external && external_ && external_->requires_login);
}

bool BrokerSecurity::RestrictsAnonymous(const Identity& identity) const {
  return HoldsToAnonymousAcls(store_.rules(), identity);
}

MainPolicy BrokerSecurity::main_policy() const {
  using enum AnonymousRights;
  const AccessRules rules = store_.rules();
  if (rules.mode == AuthenticationMode::kRequired) return {rules.mode, kNone, transport_};
  return {rules.mode, rules.anonymous_acls ? kAcls : kAll, transport_};
}

bool BrokerSecurity::LacksLogin(const RequestContext& context) const {
  return context.identity.method == LoginMethod::kAnonymous && RequiresLogin(context.origin);
}

absl::Status BrokerSecurity::CheckCaller(const RequestContext& context) const {
  return LacksLogin(context) ? NoCredentialsSent() : CheckIdentity(context.identity);
}

absl::Status BrokerSecurity::CheckIdentity(const Identity& identity) const {
  if (identity.token != nullptr) {
    if (clock_.Wall() < identity.token->claims()->valid_until) return absl::OkStatus();
    return MakeError(Reason::UNAUTHENTICATED, "the token of user ", QuoteText(identity.user),
                     " has expired, and the client has not renewed it");
  }
  if (RestrictsAnonymous(identity) ||
      Decide(identity, [](const SecurityData&, TokenGroups) { return true; }))
    return absl::OkStatus();
  if (identity.method == LoginMethod::kAnonymous) return NoCredentialsSent();
  return MakeError(Reason::UNAUTHENTICATED, "user ", QuoteText(identity.user),
                   " or the credential that it logged in with has been removed");
}

bool BrokerSecurity::IsUnrestricted(const Identity& identity) const {
  return Decide(identity, [](const SecurityData&, TokenGroups) { return false; });
}

bool BrokerSecurity::Allows(const RequestContext& context, Operation operation,
                            const Resource& resource) const {
  return Decide(context, [&](const SecurityData& data, TokenGroups groups) {
    return RightsAllow(data, context, groups, operation, resource);
  });
}

bool BrokerSecurity::AllowsRoutingKey(const RequestContext& context, Operation operation,
                                      std::string_view exchange, std::string_view key) const {
  return Decide(context, [&](const SecurityData& data, TokenGroups) {
    return data.permissions.AllowsKey(context.identity.user, operation,
                                      {Resource::Kind::kExchange, exchange, context.virtual_host},
                                      key);
  });
}

bool BrokerSecurity::HasTag(const Identity& identity, std::string_view tag) const {
  return store_.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindLogin(identity);
    return user != nullptr && UserHasTag(*user, tag);
  });
}

PolicyRight BrokerSecurity::RightOnPolicies(const RequestContext& context,
                                            std::string_view virtual_host) const {
  return store_.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindLogin(context.identity);
    if (user == nullptr) return PolicyRight::kNone;
    const bool administers = UserHasTag(*user, kAdministratorTag);
    if (!administers && !data.permissions.Has(context.identity.user, virtual_host))
      return PolicyRight::kNone;
    if (administers || UserHasTag(*user, kPolicymakerTag))
      return HasDenyOnPolicyTargets(data.acls, context, virtual_host) ? PolicyRight::kList
                                                                      : PolicyRight::kChange;
    const bool lists =
        (UserHasTag(*user, kManagementTag) || UserHasTag(*user, kMonitoringTag)) &&
        data.acls.Decide({context.identity.user, context.origin.address,
                          Operation::kDescribeConfigs, kClusterResource}) != AclVerdict::kDeny;
    return lists ? PolicyRight::kList : PolicyRight::kNone;
  });
}

absl::StatusOr<std::unique_ptr<Registration>> BrokerSecurity::OpenVirtualHost(
    const RequestContext& context) {
  auto permit = limits_.OpenConnection(context);
  if (permit.ok()) return permit;
  metrics_.refused_connections.Add();
  Audit(AuditKind::kDenied, context, "open", MessageOf(permit.status()));
  return permit;
}

absl::StatusOr<std::unique_ptr<Registration>> BrokerSecurity::OpenChannel(
    const RequestContext& context, uint16_t number) {
  return limits_.OpenChannel(context, number);
}

std::optional<uint64_t> BrokerSecurity::MaxQueues(std::string_view virtual_host) const {
  return store_.Read([virtual_host](const SecurityData& data) {
    return data.LimitOf(LimitKind::kHostQueues, virtual_host);
  });
}

bool BrokerSecurity::AllowsUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const {
  RequestContext context;
  context.origin.address = std::string(address);
  // The work of an anonymous client stays under its ACLs when logins become required.
  if (user == kAnonymousUser)
    return IsUnrestricted(context.identity) || store_.Read([&](const SecurityData& data) {
      return RightsAllow(data, context, {}, operation, resource);
    });
  const std::string_view whole = user;
  if (!TakeGroupChecksums(&user).empty() && DeniesUser(whole, address, operation, resource))
    return false;
  const uint64_t id = store_.Read([user](const SecurityData& data) -> uint64_t {
    const UserValue* known = data.FindUser(user);
    return known == nullptr ? 0 : known->id();
  });
  // Like a certificate, this identity depends on the user and on none of its passwords.
  context.identity = {std::string(user), LoginMethod::kCertificate, id};
  if (user.starts_with(kTokenUserPrefix)) context.identity = DelegatedTokenIdentity(user);
  return Allows(context, operation, resource);
}

bool BrokerSecurity::AllowsAny(const RequestContext& context, Operation operation,
                               Resource::Kind kind) const {
  return Decide(context, [&](const SecurityData& data, TokenGroups groups) {
    return data.acls.AllowsAny(
        {context.identity.user, context.origin.address, operation, {kind, ""}, groups});
  });
}

bool BrokerSecurity::AllowsVirtualHost(const RequestContext& context, std::string_view name) const {
  return Decide(context, [&](const SecurityData& data, TokenGroups groups) {
    using enum Operation;
    if (data.permissions.Has(context.identity.user, name)) return true;
    for (const Resource::Kind kind : {Resource::Kind::kQueue, Resource::Kind::kExchange})
      for (const Operation operation : {kDescribe, kCreate, kRead, kWrite, kDelete})
        if (data.acls.AllowsAny({context.identity.user,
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
  return Decide(context, [&](const SecurityData& data, TokenGroups groups) {
    const std::string& user = context.identity.user;
    return data.acls.AllowsEvery({user, context.origin.address, operation, prefix, groups},
                                 data.permissions.AllowsEvery(user, operation, prefix));
  });
}

bool BrokerSecurity::DeniesUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& named) const {
  if (!checks_rights()) return false;
  const Resource resource = AclResourceOf(named);
  if (user == kAnonymousUser && IsUnrestricted({})) return false;
  const std::string_view checksums = TakeGroupChecksums(&user);
  return store_.Read([&](const SecurityData& data) {
    if (user == kWildcard) return data.acls.DeniesAnyone(operation, resource);
    const UserValue* known = data.FindUser(user);
    if (known != nullptr && known->super_user()) return false;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n'))
      if (data.acls.Decide({WithoutDenialMark(ToStd(principal)), address, operation, resource}) ==
          AclVerdict::kDeny)
        return true;
    return DeniesGroupByChecksum(data.acls, checksums, {user, address, operation, resource});
  });
}

std::string BrokerSecurity::WithoutUnusedGroups(std::string_view user) const {
  return store_.Read([user](const SecurityData& data) {
    std::string kept, checksums;
    for (const absl::string_view principal : absl::StrSplit(ToAbsl(user), '\n')) {
      if (kept.empty() || ToStd(principal) == kUnknownGroups ||
          data.acls.NamesUser(ToStd(principal))) {
        kept.append(kept.empty() ? "" : "\n").append(ToStd(principal));
      } else {
        checksums += ChecksumOfGroup(WithoutDenialMark(ToStd(principal)));
      }
    }
    if (!checksums.empty()) kept.append(kGroupChecksumsMark).append(checksums);
    return kept;
  });
}

}  // namespace varve::server
