#include <utility>

#include "client/core/client_access.h"
#include "client/queue/queue_request.h"
#include "varve/policies.h"

namespace varve {
namespace client {
namespace {

Result<std::vector<QueuePolicy>> AwaitPolicies(ClientCore& core,
                                               wire::ListPoliciesRequest request) {
  const auto reply = AwaitAdmin<wire::ListPoliciesReply>(core, "ListPolicies", std::move(request));
  if (!reply.ok()) return reply.status();
  std::vector<QueuePolicy> policies;
  for (const wire::Policy& each : reply->policies()) {
    policies.push_back({each.name(), each.pattern(), QueueTableFromWire(each.definition()),
                        each.apply_to(), each.priority(), each.virtual_host()});
  }
  return policies;
}

}  // namespace
}  // namespace client

inline namespace v0 {

PolicyClient::PolicyClient(const Client& client) : core_(client::ClientAccess::CoreOf(client)) {}

Result<bool> PolicyClient::Set(const QueuePolicy& policy, bool validate_only) {
  client::wire::SetPolicyRequest request;
  client::wire::Policy& out = *request.mutable_policy();
  for (const Status& status :
       {client::CheckUtf8("the policy name", policy.name),
        client::CheckUtf8("the pattern", policy.pattern),
        client::CheckUtf8("apply-to", policy.apply_to),
        client::CheckUtf8("the virtual host", policy.virtual_host),
        client::QueueTableToWire(policy.definition, out.mutable_definition())}) {
    if (!status.ok()) return status;
  }
  out.set_name(policy.name);
  out.set_pattern(policy.pattern);
  out.set_apply_to(policy.apply_to);
  out.set_priority(policy.priority);
  out.set_virtual_host(policy.virtual_host);
  request.set_validate_only(validate_only);
  const auto reply =
      client::AwaitAdmin<client::wire::SetPolicyReply>(*core_, "SetPolicy", std::move(request));
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Result<std::vector<QueuePolicy>> PolicyClient::List(const std::string& virtual_host) {
  if (Status status = client::CheckUtf8("the virtual host", virtual_host); !status.ok())
    return status;
  client::wire::ListPoliciesRequest request;
  request.set_virtual_host(virtual_host);
  return client::AwaitPolicies(*core_, std::move(request));
}

Result<std::vector<QueuePolicy>> PolicyClient::ListInAllVirtualHosts() {
  client::wire::ListPoliciesRequest request;
  request.set_all_virtual_hosts(true);
  return client::AwaitPolicies(*core_, std::move(request));
}

Status PolicyClient::Delete(const std::string& name, const std::string& virtual_host) {
  for (const Status& status : {client::CheckUtf8("the policy name", name),
                               client::CheckUtf8("the virtual host", virtual_host)}) {
    if (!status.ok()) return status;
  }
  client::wire::DeletePolicyRequest request;
  request.set_policy(name);
  request.set_virtual_host(virtual_host);
  return client::AwaitAdmin<client::wire::DeletePolicyReply>(
             *core_, "DeletePolicy", std::move(request), client::Repeat::kNever)
      .status();
}

}  // namespace v0
}  // namespace varve
