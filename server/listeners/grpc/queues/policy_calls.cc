// The methods of QueueAdminService that set, list and delete policies.
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/grpc/queues/queue_calls.h"
#include "server/listeners/grpc/queues/queue_convert.h"
#include "server/listeners/grpc/queues/queue_methods.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/queue_limits.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

absl::Status ReadFurtherPolicies(const varve::v1::SetPolicyRequest& request,
                                 SetPolicyRequest& set) {
  if (std::cmp_greater_equal(request.with_policies_size() + request.with_operator_policies_size(),
                             queues::kMaxPolicies))
    return MakeError(Reason::QUEUE_LIMIT, "a cluster may have at most ", queues::kMaxPolicies,
                     " policies");
  varve::v1::SetPolicyRequest one;
  one.set_keep_unknown_keys(request.keep_unknown_keys());
  for (const bool is_operator : {false, true}) {
    one.set_operator_policy(is_operator);
    for (const varve::v1::Policy& policy :
         is_operator ? request.with_operator_policies() : request.with_policies()) {
      if (policy.virtual_host() != request.policy().virtual_host())
        return MakeError(Reason::INVALID_POLICY, "all policies must name the same virtual host");
      *one.mutable_policy() = policy;
      VARVE_ASSIGN_OR_RETURN(set.together.emplace_back(), PolicyFromProto(one));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<QueueWork> SetPolicyWork(const varve::v1::SetPolicyRequest& request) {
  SetPolicyRequest set;
  VARVE_ASSIGN_OR_RETURN(set.policy, PolicyFromProto(request));
  VARVE_RETURN_IF_ERROR(ReadFurtherPolicies(request, set));
  set.validate_only = request.validate_only();
  set.keep_unknown_keys = request.keep_unknown_keys();
  return QueueWork([set = std::move(set)](const QueueCallRef& call) {
    const auto encode = [keys = queues::KeysWithoutEffect(set.policy)](
                            bool created, varve::v1::SetPolicyReply* reply) {
      reply->set_created(created);
      for (const std::string& key : keys) reply->add_keys_without_effect(key);
    };
    call->channel().SetPolicy(set, call->AnswerWith<varve::v1::SetPolicyReply>(encode));
  });
}

absl::StatusOr<QueueWork> ListPoliciesWork(const varve::v1::ListPoliciesRequest& request) {
  return QueueWork([all = request.all_virtual_hosts()](const QueueCallRef& call) {
    const auto encode = [](const std::vector<state::v1::QueuePolicy>& policies,
                           varve::v1::ListPoliciesReply* reply) {
      for (const state::v1::QueuePolicy& each : policies)
        PolicyToProto(each, queues::IsOperatorPolicy(each.name()) ? reply->add_operator_policies()
                                                                  : reply->add_policies());
    };
    call->channel().ListPolicies({all}, call->AnswerWith<varve::v1::ListPoliciesReply>(encode));
  });
}

absl::StatusOr<QueueWork> DeletePolicyWork(const varve::v1::DeletePolicyRequest& request) {
  const auto named = queues::MakePolicyName(request.policy(), request.operator_policy());
  if (!named.ok()) return MakeError(Reason::UNKNOWN_POLICY, MessageOf(named.status()));
  return QueueWork([name = *named](const QueueCallRef& call) {
    const auto encode = [](bool, varve::v1::DeletePolicyReply*) {};
    call->channel().DeletePolicy(name, call->AnswerWith<varve::v1::DeletePolicyReply>(encode));
  });
}

}  // namespace

void AddPolicyCalls(QueueMethods& methods) {
  methods.Add(Rpc::kSetPolicy, &SetPolicyWork);
  methods.Add(Rpc::kListPolicies, &ListPoliciesWork);
  methods.Add(Rpc::kDeletePolicy, &DeletePolicyWork);
}

}  // namespace varve::server
