#include "server/security/enforcement_plan.h"

#include <algorithm>

#include "common/base/advice.h"
#include "common/base/error.h"
#include "server/security/scram.h"

namespace varve::server {
namespace {

bool LeavesSuperUser(const SecurityData& data, const SecurityChange& change) {
  if (change.has_create_user()) return change.create_user().user().super_user();
  if (!change.has_alter_user()) return false;
  const auto& alter = change.alter_user();
  const UserValue* known = data.FindUser(alter.name());
  return alter.has_super_user() ? alter.super_user() : known != nullptr && known->super_user();
}

bool GivesPassword(const SecurityChange& change) {
  const UserValue& created = change.create_user().user();
  const auto& alter = change.alter_user();
  return !created.verifiers().empty() || HasPendingHash(created) || !alter.replace().empty() ||
         (!alter.add().empty() && !alter.converts_hash()) || alter.has_set_hash();
}

bool NeedsEnforcedUsers(const AccessRules& rules, const SecurityData& data,
                        const SecurityChange& change) {
  if (change.has_create_user() || GivesPassword(change) || !change.alter_user().tags().empty())
    return !LeavesSuperUser(data, change);
  if (change.alter_permission().has_value()) return true;
  return std::ranges::any_of(change.create_acls().acls(), [&rules](const AclFields& acl) {
    if (rules.anonymous_acls) return acl.user() != kAnonymousPrincipal && acl.user() != kWildcard;
    return acl.user() != kAnonymousPrincipal || !acl.allow();
  });
}

bool HasUserWithDefaultLogin(const SecurityData& data) {
  const UserValue* guest = data.FindUser("guest");
  return guest != nullptr && IsPasswordOf(*guest, "guest");
}

absl::Status DefaultLoginError(Reason reason) {
  return WithAdvice(MakeError(reason,
                              "the user guest has the password guest, which stands for a client "
                              "without a login unless logins are required, so this user's ACLs "
                              "would not apply to AMQP and HTTP"),
                    "Give guest another password, or delete it and use the ACLs of ANONYMOUS.");
}

// An allow may prepare for required logins, whereas a deny is relied on at once.
bool DeniesDefaultLogin(const AccessRules& rules, const SecurityData& data,
                        const SecurityChange& change) {
  const auto denies_guest = [](const AclFields& acl) {
    return acl.user() == "guest" && !acl.allow();
  };
  return rules.mode != AuthenticationMode::kRequired && !rules.awaits_upgrade &&
         std::ranges::any_of(change.create_acls().acls(), denies_guest) &&
         HasUserWithDefaultLogin(data);
}

// Alter on the cluster is left out, because it includes the right to change users.
std::vector<Acl> AclsOfUpgradedAnonymous() {
  using enum Resource::Kind;
  std::vector<Acl> acls;
  const auto allow = [&acls](Resource::Kind kind, Operation operation) {
    acls.push_back({.kind = kind,
                    .pattern = PatternType::kLiteral,
                    .name = std::string(kind == kCluster ? kClusterResource.name : kWildcard),
                    .user = std::string(kAnonymousPrincipal),
                    .host = std::string(kWildcard),
                    .operation = operation,
                    .allow = true,
                    .virtual_host = std::string(HasVirtualHost(kind) ? kWildcard : "")});
  };
  for (const Resource::Kind kind : {kTopic, kGroup, kTransactionalId, kQueue, kExchange})
    allow(kind, Operation::kAll);
  for (const Operation operation : {Operation::kDescribe, Operation::kDescribeConfigs,
                                    Operation::kAlterConfigs, Operation::kIdempotentWrite})
    allow(kCluster, operation);
  return acls;
}

SecurityRecord AccessUpgradeRecord(bool unchecked_logins, bool anonymous_acls) {
  AccessUpgradeValue value;
  value.set_unchecked_logins(unchecked_logins);
  value.set_anonymous_acls(anonymous_acls);
  return {AccessUpgradeKey(), value.SerializeAsString()};
}

}  // namespace

absl::Status CheckUsersAreEnforced(const AccessRules& rules) {
  if (rules.awaits_upgrade || rules.mode == AuthenticationMode::kRequired) return absl::OkStatus();
  if (!rules.anonymous_acls)
    return MakeError(Reason::SECURITY_DISABLED,
                     "the cluster has no super user, so every client has every right, and other "
                     "users and their rights would have no effect; create one first with 'varve "
                     "user create admin --super-user'");
  if (rules.mode != AuthenticationMode::kOff) return absl::OkStatus();
  return MakeError(Reason::SECURITY_DISABLED,
                   "security.authentication was off before the upgrade, so only super users log "
                   "in, and other users and their rights would have no effect; turn logins on with "
                   "'varve cluster settings --set security.authentication=optional'");
}

absl::Status CheckChangeIsEnforced(const AccessRules& rules, const SecurityData& data,
                                   const SecurityChange& change) {
  if (DeniesDefaultLogin(rules, data, change)) return DefaultLoginError(Reason::SECURITY_DISABLED);
  if (NeedsEnforcedUsers(rules, data, change)) return CheckUsersAreEnforced(rules);
  if (!LeavesSuperUser(data, change) || GivesPassword(change) || data.HasSuperUser())
    return absl::OkStatus();
  const UserValue* known = data.FindUser(change.alter_user().name());
  if (known != nullptr && (!known->verifiers().empty() || HasPendingHash(*known)))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_CREDENTIAL,
                   "the first super user needs a password, because only a super user can "
                   "administer the cluster from then on");
}

absl::Status CheckNoUserHasDefaultLogin(const SecurityData& data) {
  return HasUserWithDefaultLogin(data) ? DefaultLoginError(Reason::INVALID_CONFIG)
                                       : absl::OkStatus();
}

bool HasAclsOfUpgrade(const SecurityData& data) {
  return std::ranges::all_of(AclsOfUpgradedAnonymous(),
                             [&data](const Acl& acl) { return data.acls.Contains(acl); });
}

bool AllowsAnonymousAnything(const SecurityData& data) {
  return !data.acls.Find({.user = std::string(kAnonymousPrincipal), .allow = true}).empty() ||
         !data.acls.Find({.user = std::string(kWildcard), .allow = true}).empty();
}

AccessUpgrade PlanAccessUpgrade(const SecurityData& data, AuthenticationMode mode,
                                bool anonymous_acls, WallTime now) {
  const bool off = mode == AuthenticationMode::kOff;
  const bool required = mode == AuthenticationMode::kRequired;
  const bool has_super_user = data.HasSuperUser();
  const bool had_acls = required ? !data.users.empty() || data.acls.size() > 0 : anonymous_acls;
  AccessUpgrade upgrade;
  upgrade.records.push_back(AccessUpgradeRecord(/*unchecked_logins=*/has_super_user && off,
                                                /*anonymous_acls=*/!has_super_user && had_acls));
  if (!has_super_user || required || anonymous_acls) return upgrade;
  ::varve::state::v1::AclValue value;
  value.set_created_ms(now.value());
  value.set_beside_permissions(true);
  for (const Acl& acl : AclsOfUpgradedAnonymous())
    upgrade.records.push_back({AclRecordKey(acl), value.SerializeAsString()});
  upgrade.summary =
      "clients without a login had every right, so ACLs now allow ANONYMOUS everything except "
      "Alter on the cluster; see 'varve acl list ANONYMOUS'";
  if (!off) return upgrade;
  upgrade.summary +=
      ". Logins were not checked, so all clients but super users are ANONYMOUS until you run "
      "'varve cluster settings --set security.authentication=optional'";
  return upgrade;
}

}  // namespace varve::server
