#include "server/security/virtual_host_plan.h"

#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/crypto.h"
#include "server/security/permission_plan.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

absl::Status SetVirtualHostSettings(const v1::VirtualHostSettings& settings,
                                    state::v1::VirtualHostCreation* create) {
  VirtualHostValue& value = *create->mutable_value();
  if (settings.has_description()) value.set_description(settings.description());
  if (value.description().size() > kMaxVirtualHostDescriptionBytes || !IsUtf8(value.description()))
    return MakeError(Reason::INVALID_REQUEST,
                     "the description of a virtual host must be UTF-8 of at most ",
                     kMaxVirtualHostDescriptionBytes, " bytes");
  for (const std::string& tag : settings.tags().names()) {
    if (static_cast<size_t>(settings.tags().names_size()) > kMaxVirtualHostTags || tag.empty() ||
        tag.size() > kMaxVirtualHostTagBytes || !IsUtf8(tag))
      return MakeError(Reason::INVALID_REQUEST, "a virtual host may have ", kMaxVirtualHostTags,
                       " tags, each of 1 to ", kMaxVirtualHostTagBytes, " bytes of UTF-8");
    value.add_tags(tag);
  }
  const std::string type =
      settings.has_default_queue_type() ? settings.default_queue_type() : "classic";
  if (type != "classic" && type != "quorum")
    return MakeError(Reason::INVALID_REQUEST, "the default queue type is ", QuoteText(type),
                     " but must be classic or quorum");
  value.set_quorum_by_default(type == "quorum");
  value.set_protected_from_deletion(settings.protected_from_deletion());
  create->set_update_description(settings.has_description());
  create->set_update_tags(settings.has_tags());
  create->set_update_default_type(settings.has_default_queue_type());
  create->set_update_protection(settings.has_protected_from_deletion());
  return absl::OkStatus();
}

// Empty if the virtual host stays as it is.
std::vector<SecurityRecord> RecordsOfUpdate(const SecurityData& data, const VirtualHostValue& known,
                                            const state::v1::VirtualHostCreation& create) {
  const VirtualHostValue& given = create.value();
  VirtualHostValue value = known;
  if (create.update_description()) value.set_description(given.description());
  if (create.update_tags()) *value.mutable_tags() = given.tags();
  if (create.update_default_type()) value.set_quorum_by_default(given.quorum_by_default());
  if (create.update_protection())
    value.set_protected_from_deletion(given.protected_from_deletion());
  if (value.SerializeAsString() == known.SerializeAsString()) return {};
  if (!IsDefaultVirtualHost(create.name()))
    return {{VirtualHostRecordKey(create.name()), value.SerializeAsString()}};
  VirtualHostHistory history = data.virtual_host_history;
  *history.mutable_default_host() = std::move(value);
  return {{VirtualHostHistoryKey(), history.SerializeAsString()}};
}

void DescribeVirtualHost(std::string_view name, const VirtualHostValue& value,
                         v1::VirtualHost* out) {
  out->set_name(std::string(name));
  out->set_description(value.description());
  out->set_created_ms(value.created_ms());
  *out->mutable_tags() = value.tags();
  out->set_default_queue_type(value.quorum_by_default() ? "quorum" : "classic");
  out->set_protected_from_deletion(value.protected_from_deletion());
}

}  // namespace

absl::StatusOr<SecurityChange> ChangeOf(const v1::CreateVirtualHostRequest& request, WallTime now) {
  const std::string name = SpelledVirtualHost(request.virtual_host());
  VARVE_RETURN_IF_ERROR(CheckVirtualHostName(name));
  SecurityChange change;
  auto* create = change.mutable_create_virtual_host();
  create->set_name(name);
  create->set_validate_only(request.validate_only());
  create->mutable_value()->set_created_ms(now.value());
  create->mutable_value()->set_description(request.description());
  VARVE_RETURN_IF_ERROR(SetVirtualHostSettings(request.settings(), create));
  create->mutable_value()->set_nonce(LoadBig<uint32_t>(SecretRandomBytes(4).data()));
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::DeleteVirtualHostRequest& request) {
  const std::string& name = request.virtual_host();
  if (IsDefaultVirtualHost(name))
    return MakeError(Reason::INVALID_REQUEST, "the virtual host \"/\" cannot be deleted");
  VARVE_RETURN_IF_ERROR(CheckVirtualHostName(name));
  SecurityChange change;
  change.set_delete_virtual_host(name);
  return change;
}

const VirtualHostValue* FindVirtualHostValue(const SecurityData& data, std::string_view name) {
  if (IsDefaultVirtualHost(name)) return &data.virtual_host_history.default_host();
  const auto known = data.virtual_hosts.find(name);
  return known == data.virtual_hosts.end() ? nullptr : &known->second;
}

v1::ListVirtualHostsReply DescribeVirtualHosts(const SecurityData& data) {
  v1::ListVirtualHostsReply out;
  DescribeVirtualHost(queues::kDefaultVirtualHost, data.virtual_host_history.default_host(),
                      out.add_virtual_hosts());
  for (const auto& [name, value] : data.virtual_hosts)
    DescribeVirtualHost(name, value, out.add_virtual_hosts());
  return out;
}

absl::StatusOr<SecurityPlan> PlanCreateVirtualHost(const SecurityData& data,
                                                   const SecurityChange& change) {
  const auto& create = change.create_virtual_host();
  SecurityPlan plan;
  if (const VirtualHostValue* const known = FindVirtualHostValue(data, create.name())) {
    // A broker sends a change again when it has not heard the answer.
    plan.result.set_created(known->id() != 0 && known->nonce() == create.value().nonce());
    if (!create.validate_only()) plan.records = RecordsOfUpdate(data, *known, create);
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
  if (known->second.protected_from_deletion())
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "virtual host ", QuoteText(name),
                     " is protected from deletion; see 'varve vhost alter'");
  const std::vector<Acl> acls = data.acls.Find({.virtual_host = name});
  if (acls.size() > kMaxAclsDeletedAtOnce) return TooManyDeletedAcls();
  SecurityPlan plan;
  plan.result.set_virtual_host_id(known->second.id());
  VirtualHostHistory history = data.virtual_host_history;
  history.set_deletions(history.deletions() + 1);
  plan.records.push_back({VirtualHostRecordKey(name), std::nullopt});
  plan.records.push_back({VirtualHostHistoryKey(), history.SerializeAsString()});
  for (const Acl& acl : acls) plan.records.push_back({AclRecordKey(acl), std::nullopt});
  VARVE_RETURN_IF_ERROR(PlanRemovalOfPermissions(data, /*of_user=*/false, name, &plan.records));
  return plan;
}

}  // namespace varve::server
