#include "server/security/permission_plan.h"

#include <optional>

#include "common/base/error.h"
#include "common/base/text.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

absl::Status CheckOwnerExists(const SecurityData& data, bool is_user, const std::string& owner) {
  if (is_user && data.FindUser(owner) == nullptr)
    return MakeError(Reason::UNKNOWN_USER, "user ", QuoteText(owner), " does not exist");
  if (!is_user && !IsDefaultVirtualHost(owner) && !data.virtual_hosts.contains(owner))
    return UnknownVirtualHost(owner);
  return absl::OkStatus();
}

absl::Status CheckRoomForPermission(const PermissionSet& all, const Permission& wanted) {
  const Permission* known = all.Find(wanted.key);
  if (known == nullptr && all.size() >= kMaxPermissions)
    return MakeError(Reason::INVALID_REQUEST, "the cluster has reached its limit of ",
                     kMaxPermissions, " permissions");
  const size_t others = all.bytes() - (known == nullptr ? 0 : PatternBytes(*known));
  if (others + PatternBytes(wanted) <= kMaxPermissionBytes) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the patterns of all permissions would exceed ",
                   kMaxPermissionBytes, " bytes");
}

}  // namespace

Permission PermissionOf(const v1::Permission& given) {
  Permission permission{{given.user(), SpelledVirtualHost(given.virtual_host())},
                        given.configure(),
                        given.write(),
                        given.read()};
  if (given.has_exchange()) permission.key.exchange = given.exchange();
  return permission;
}

absl::StatusOr<Limit> ReadLimit(const v1::Limit& given) {
  using enum LimitKind;
  const bool of_user = !given.user().empty();
  if (of_user && !given.virtual_host().empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "a limit is of a user or of a virtual host, not of both");
  for (const LimitKind kind : {kHostConnections, kHostQueues, kUserConnections, kUserChannels})
    if (IsOfUser(kind) == of_user && NameOf(kind) == given.name())
      return Limit{kind, of_user ? given.user() : SpelledVirtualHost(given.virtual_host()),
                   given.value()};
  return MakeError(Reason::INVALID_REQUEST, "the name of this limit must be max-connections or ",
                   NameOf(of_user ? kUserChannels : kHostQueues));
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterPermissionRequest& request) {
  const Permission permission = PermissionOf(request.permission());
  VARVE_RETURN_IF_ERROR(
      CheckPermission(request.remove() ? Permission{permission.key} : permission));
  SecurityChange change;
  change.set_imported(request.imported());
  auto* alter = change.mutable_alter_permission();
  alter->set_user(permission.key.user);
  alter->set_virtual_host(permission.key.virtual_host);
  if (permission.key.exchange) alter->set_exchange(*permission.key.exchange);
  alter->set_validate_only(request.validate_only());
  if (request.remove()) return change;
  alter->mutable_value()->set_configure(permission.configure);
  alter->mutable_value()->set_write(permission.write);
  alter->mutable_value()->set_read(permission.read);
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterLimitRequest& request) {
  VARVE_ASSIGN_OR_RETURN(const Limit limit, ReadLimit(request.limit()));
  VARVE_RETURN_IF_ERROR(IsOfUser(limit.kind) ? CheckUserName(limit.owner)
                                             : CheckVirtualHostName(limit.owner));
  SecurityChange change;
  auto* alter = change.mutable_alter_limit();
  alter->set_kind(static_cast<uint32_t>(limit.kind));
  alter->set_owner(limit.owner);
  if (!request.remove()) alter->set_value(limit.value);
  return change;
}

absl::StatusOr<SecurityPlan> PlanAlterPermission(const SecurityData& data,
                                                 const SecurityChange& change) {
  const auto& alter = change.alter_permission();
  Permission wanted{{alter.user(), alter.virtual_host()},
                    alter.value().configure(),
                    alter.value().write(),
                    alter.value().read()};
  if (alter.has_exchange()) wanted.key.exchange = alter.exchange();
  if (alter.has_value()) {
    VARVE_RETURN_IF_ERROR(CheckOwnerExists(data, /*is_user=*/true, alter.user()));
    VARVE_RETURN_IF_ERROR(CheckOwnerExists(data, /*is_user=*/false, alter.virtual_host()));
    VARVE_RETURN_IF_ERROR(CheckRoomForPermission(data.permissions, wanted));
  }
  std::vector<Acl> replaced;
  if (!alter.has_exchange()) replaced = data.OlderAcls(alter.user(), alter.virtual_host());
  if (replaced.size() > kMaxAclsDeletedAtOnce) return TooManyDeletedAcls();
  const Permission* known = data.permissions.Find(wanted.key);
  SecurityPlan plan;
  plan.result.set_existed(known != nullptr || !replaced.empty());
  if (alter.validate_only()) return plan;
  for (const Acl& acl : replaced) {
    plan.records.push_back({AclRecordKey(acl), std::nullopt});
    *plan.result.add_deleted()->add_acls() = FieldsOf(acl);
  }
  const bool same = known != nullptr && known->configure == wanted.configure &&
                    known->write == wanted.write && known->read == wanted.read;
  if (alter.has_value() && !same)
    plan.records.push_back({PermissionRecordKey(wanted.key), alter.value().SerializeAsString()});
  if (!alter.has_value() && known != nullptr)
    plan.records.push_back({PermissionRecordKey(wanted.key), std::nullopt});
  return plan;
}

absl::StatusOr<SecurityPlan> PlanAlterLimit(const SecurityData& data,
                                            const SecurityChange& change) {
  const auto& alter = change.alter_limit();
  const auto kind = static_cast<LimitKind>(alter.kind());
  VARVE_RETURN_IF_ERROR(CheckOwnerExists(data, IsOfUser(kind), alter.owner()));
  SecurityPlan plan;
  ::varve::state::v1::LimitValue value;
  value.set_value(alter.value());
  if (alter.has_value())
    plan.records.push_back({LimitRecordKey(kind, alter.owner()), value.SerializeAsString()});
  else if (data.limits.contains({kind, alter.owner()}))
    plan.records.push_back({LimitRecordKey(kind, alter.owner()), std::nullopt});
  return plan;
}

absl::Status PlanRemovalOfPermissions(const SecurityData& data, bool of_user,
                                      const std::string& owner,
                                      std::vector<SecurityRecord>* records) {
  const std::vector<Permission> permissions = of_user ? data.permissions.List(owner, std::nullopt)
                                                      : data.permissions.List(std::nullopt, owner);
  if (permissions.size() > kMaxAclsDeletedAtOnce)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request would delete more than ",
                     kMaxAclsDeletedAtOnce, " permissions; delete some of them first");
  for (const Permission& permission : permissions)
    records->push_back({PermissionRecordKey(permission.key), std::nullopt});
  for (const auto& [key, value] : data.limits)
    if (IsOfUser(key.first) == of_user && key.second == owner)
      records->push_back({LimitRecordKey(key.first, owner), std::nullopt});
  return absl::OkStatus();
}

}  // namespace varve::server
