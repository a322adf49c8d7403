#include <utility>

#include "client/core/client_access.h"
#include "client/queue/queue_request.h"
#include "varve/policies.h"

namespace varve {
namespace client {
namespace {

enum class PolicyKind { kPolicy, kOperatorPolicy };

template <class Request>
void SetPolicyKind(PolicyKind kind, Request* request) {
  if (kind != PolicyKind::kOperatorPolicy) return;
  request->set_operator_policy(true);
  request->add_required_features("operator_policies");
}

Status PolicyToWire(const QueuePolicy& policy, wire::Policy& out) {
  if (policy.pattern.empty())
    return WithAdvice(Error(Reason::INVALID_POLICY, "the pattern is empty"),
                      "Write .* to match every name.");
  for (const Status& status :
       {CheckUtf8("the policy name", policy.name), CheckUtf8("the pattern", policy.pattern),
        CheckUtf8("apply-to", policy.apply_to), CheckUtf8("the virtual host", policy.virtual_host),
        QueueTableToWire(policy.definition, out.mutable_definition())}) {
    if (!status.ok()) return status;
  }
  out.set_name(policy.name);
  out.set_pattern(policy.pattern);
  out.set_apply_to(policy.apply_to);
  out.set_priority(policy.priority);
  out.set_virtual_host(policy.virtual_host);
  return Status();
}

Result<bool> AwaitSetPolicy(ClientCore& core, PolicyKind kind, const QueuePolicy& policy,
                            bool validate_only) {
  wire::SetPolicyRequest request;
  if (Status status = PolicyToWire(policy, *request.mutable_policy()); !status.ok()) return status;
  request.set_validate_only(validate_only);
  SetPolicyKind(kind, &request);
  const auto reply =
      AwaitAdmin<wire::SetPolicyReply>(core, CallKind::kWrite, "SetPolicy", std::move(request));
  if (!reply.ok()) return reply.status();
  return reply->created();
}

// Without a virtual host, it lists all of them.
Result<std::vector<QueuePolicy>> AwaitPolicies(ClientCore& core, PolicyKind kind,
                                               const std::string* virtual_host) {
  wire::ListPoliciesRequest request;
  request.set_all_virtual_hosts(virtual_host == nullptr);
  if (virtual_host != nullptr) {
    if (Status status = CheckUtf8("the virtual host", *virtual_host); !status.ok()) return status;
    request.set_virtual_host(*virtual_host);
  }
  const auto reply = AwaitAdmin<wire::ListPoliciesReply>(core, CallKind::kRead, "ListPolicies",
                                                         std::move(request));
  if (!reply.ok()) return reply.status();
  std::vector<QueuePolicy> policies;
  for (const wire::Policy& each :
       kind == PolicyKind::kPolicy ? reply->policies() : reply->operator_policies()) {
    policies.push_back({each.name(), each.pattern(), QueueTableFromWire(each.definition()),
                        each.apply_to(), each.priority(), each.virtual_host()});
  }
  return policies;
}

Status AwaitDeletePolicy(ClientCore& core, PolicyKind kind, const std::string& name,
                         const std::string& virtual_host) {
  for (const Status& status :
       {CheckUtf8("the policy name", name), CheckUtf8("the virtual host", virtual_host)}) {
    if (!status.ok()) return status;
  }
  wire::DeletePolicyRequest request;
  request.set_policy(name);
  request.set_virtual_host(virtual_host);
  SetPolicyKind(kind, &request);
  return AwaitAdmin<wire::DeletePolicyReply>(core, CallKind::kWrite, "DeletePolicy",
                                             std::move(request), Repeat::kNever)
      .status();
}

Result<PolicyPreview> AwaitPolicyPreview(ClientCore& core, wire::PreviewPoliciesRequest request) {
  // The broker waits longer for a leader of queues than an attempt that can be repeated may take.
  const auto reply = AwaitAdmin<wire::PreviewPoliciesReply>(
      core, CallKind::kRead, "PreviewPolicies", std::move(request), Repeat::kNever);
  if (!reply.ok()) return reply.status();
  PolicyPreview preview{
      .loses = reply->loses(),
      .affected_queues = reply->affected_queues(),
      .dropped = reply->dropped(),
      .at_risk = reply->at_risk(),
      .unlisted_losses = {reply->unlisted_losses().begin(), reply->unlisted_losses().end()},
      .notes = {reply->notes().begin(), reply->notes().end()}};
  for (const wire::PolicyEffect& each : reply->queues()) {
    preview.queues.push_back({each.queue(), each.policy(), each.operator_policy(), each.dropped(),
                              each.dead_lettered(), each.at_risk(), each.estimated(),
                              each.description()});
  }
  return preview;
}

}  // namespace
}  // namespace client

inline namespace v0 {

PolicyClient::PolicyClient(const Client& client) : core_(client::ClientAccess::CoreOf(client)) {}

Result<bool> PolicyClient::Set(const QueuePolicy& policy, bool validate_only) {
  return client::AwaitSetPolicy(*core_, client::PolicyKind::kPolicy, policy, validate_only);
}

Result<std::vector<QueuePolicy>> PolicyClient::List(const std::string& virtual_host) {
  return client::AwaitPolicies(*core_, client::PolicyKind::kPolicy, &virtual_host);
}

Result<std::vector<QueuePolicy>> PolicyClient::ListInAllVirtualHosts() {
  return client::AwaitPolicies(*core_, client::PolicyKind::kPolicy, nullptr);
}

Status PolicyClient::Delete(const std::string& name, const std::string& virtual_host) {
  return client::AwaitDeletePolicy(*core_, client::PolicyKind::kPolicy, name, virtual_host);
}

Result<bool> PolicyClient::SetOperatorPolicy(const QueuePolicy& policy, bool validate_only) {
  return client::AwaitSetPolicy(*core_, client::PolicyKind::kOperatorPolicy, policy, validate_only);
}

Result<std::vector<QueuePolicy>> PolicyClient::ListOperatorPolicies(
    const std::string& virtual_host) {
  return client::AwaitPolicies(*core_, client::PolicyKind::kOperatorPolicy,
                               virtual_host == "*" ? nullptr : &virtual_host);
}

Status PolicyClient::DeleteOperatorPolicy(const std::string& name,
                                          const std::string& virtual_host) {
  return client::AwaitDeletePolicy(*core_, client::PolicyKind::kOperatorPolicy, name, virtual_host);
}

Result<PolicyPreview> PolicyClient::PreviewSet(const QueuePolicy& policy, bool operator_policy) {
  client::wire::PreviewPoliciesRequest request;
  request.set_virtual_host(policy.virtual_host);
  client::wire::Policy& out =
      *(operator_policy ? request.add_set_operator_policies() : request.add_set_policies());
  if (Status status = client::PolicyToWire(policy, out); !status.ok()) return status;
  return client::AwaitPolicyPreview(*core_, std::move(request));
}

Result<PolicyPreview> PolicyClient::PreviewDelete(const std::string& name,
                                                  const std::string& virtual_host,
                                                  bool operator_policy) {
  if (Status status = client::CheckUtf8("the policy name", name); !status.ok()) return status;
  client::wire::PreviewPoliciesRequest request;
  request.set_virtual_host(virtual_host);
  *(operator_policy ? request.add_delete_operator_policies() : request.add_delete_policies()) =
      name;
  return client::AwaitPolicyPreview(*core_, std::move(request));
}

}  // namespace v0
}  // namespace varve
