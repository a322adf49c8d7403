#include "server/security/virtual_host_plan.h"

#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/crypto.h"

namespace varve::server {

absl::StatusOr<SecurityChange> ChangeOf(const CreateVirtualHostRequest& request, WallTime now) {
  VARVE_RETURN_IF_ERROR(CheckVirtualHostName(request.name));
  if (request.description.size() > kMaxVirtualHostDescriptionBytes || !IsUtf8(request.description))
    return MakeError(Reason::INVALID_REQUEST,
                     "the description of a virtual host must be UTF-8 of at most ",
                     kMaxVirtualHostDescriptionBytes, " bytes");
  SecurityChange change;
  auto* create = change.mutable_create_virtual_host();
  create->set_name(request.name);
  create->set_validate_only(request.validate_only);
  create->mutable_value()->set_created_ms(now.value());
  create->mutable_value()->set_description(request.description);
  create->mutable_value()->set_nonce(LoadBig<uint32_t>(SecretRandomBytes(4).data()));
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const DeleteVirtualHostRequest& request) {
  if (IsDefaultVirtualHost(request.name))
    return MakeError(Reason::INVALID_REQUEST, "the virtual host \"/\" cannot be deleted");
  VARVE_RETURN_IF_ERROR(CheckVirtualHostName(request.name));
  SecurityChange change;
  change.set_delete_virtual_host(request.name);
  return change;
}

ListVirtualHostsReply DescribeVirtualHosts(const SecurityData& data) {
  ListVirtualHostsReply out;
  out.virtual_hosts.push_back({std::string(queues::kDefaultVirtualHost)});
  for (const auto& [name, value] : data.virtual_hosts)
    out.virtual_hosts.push_back({name, value.description(), WallTime(value.created_ms())});
  return out;
}

absl::StatusOr<SecurityPlan> PlanCreateVirtualHost(const SecurityData& data,
                                                   const SecurityChange& change) {
  const auto& create = change.create_virtual_host();
  SecurityPlan plan;
  if (IsDefaultVirtualHost(create.name())) return plan;
  if (const auto known = data.virtual_hosts.find(create.name());
      known != data.virtual_hosts.end()) {
    // A broker sends a change again when it has not heard the answer.
    plan.result.set_created(known->second.nonce() == create.value().nonce());
    return plan;
  }
  if (data.virtual_hosts.size() + 1 >= kMaxVirtualHosts)
    return MakeError(Reason::QUEUE_LIMIT, "the cluster has reached its limit of ", kMaxVirtualHosts,
                     " virtual hosts");
  plan.result.set_created(true);
  if (create.validate_only()) return plan;
  // Ids grow, so a broker can tell a deleted virtual host from one that it does not know yet. The
  // random step keeps an exchange from before feature level 7 from having a name in the new one.
  VirtualHostValue value = create.value();
  value.set_id(data.virtual_host_history.last_id() + 1 + value.nonce());
  VirtualHostHistory history = data.virtual_host_history;
  history.set_last_id(value.id());
  plan.records.push_back({VirtualHostRecordKey(create.name()), value.SerializeAsString()});
  plan.records.push_back({VirtualHostHistoryKey(), history.SerializeAsString()});
  return plan;
}

absl::StatusOr<SecurityPlan> PlanDeleteVirtualHost(const SecurityData& data,
                                                   const SecurityChange& change) {
  const std::string& name = change.delete_virtual_host();
  const auto known = data.virtual_hosts.find(name);
  if (known == data.virtual_hosts.end()) return UnknownVirtualHost(name);
  const std::vector<Acl> acls = data.acls.Find({.virtual_host = name});
  if (acls.size() > kMaxAclsDeletedAtOnce) return TooManyDeletedAcls();
  SecurityPlan plan;
  plan.result.set_virtual_host_id(known->second.id());
  VirtualHostHistory history = data.virtual_host_history;
  history.set_deletions(history.deletions() + 1);
  plan.records.push_back({VirtualHostRecordKey(name), std::nullopt});
  plan.records.push_back({VirtualHostHistoryKey(), history.SerializeAsString()});
  for (const Acl& acl : acls) plan.records.push_back({AclRecordKey(acl), std::nullopt});
  return plan;
}

}  // namespace varve::server
