// The methods of QueueAdminService that set, list, delete and preview policies.
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/queues/queue_calls.h"
#include "server/listeners/grpc/queues/queue_convert.h"
#include "server/listeners/grpc/queues/queue_methods.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/queue_limits.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::server {
namespace {

using ProtoPolicies = google::protobuf::RepeatedPtrField<varve::v1::Policy>;

template <class Message>
auto AnswerAsItIs(const QueueCallRef& call) {
  return call->AnswerWith<Message>([](const Message& answer, Message* reply) { *reply = answer; });
}

absl::Status CheckPolicyCount(int count) {
  if (std::cmp_less_equal(count, queues::kMaxPolicies)) return absl::OkStatus();
  return MakeError(Reason::QUEUE_LIMIT, "a cluster may have at most ", queues::kMaxPolicies,
                   " policies");
}

// Each policy must name `virtual_host` or none.
absl::StatusOr<std::vector<state::v1::QueuePolicy>> ReadPoliciesOfHost(
    const ProtoPolicies& policies, const ProtoPolicies& operator_policies,
    const std::string& virtual_host, bool keep_unknown_keys) {
  VARVE_RETURN_IF_ERROR(CheckPolicyCount(policies.size() + operator_policies.size()));
  std::vector<state::v1::QueuePolicy> read;
  varve::v1::SetPolicyRequest one;
  one.set_keep_unknown_keys(keep_unknown_keys);
  for (const bool is_operator : {false, true}) {
    one.set_operator_policy(is_operator);
    for (const varve::v1::Policy& policy : is_operator ? operator_policies : policies) {
      if (!policy.virtual_host().empty() && policy.virtual_host() != virtual_host)
        return MakeError(Reason::INVALID_POLICY, "all policies must name the same virtual host");
      *one.mutable_policy() = policy;
      VARVE_ASSIGN_OR_RETURN(read.emplace_back(), PolicyFromProto(one));
    }
  }
  return read;
}

absl::StatusOr<std::string> NameOfExistingPolicy(const std::string& name, bool operator_policy) {
  absl::StatusOr<std::string> named = queues::MakePolicyName(name, operator_policy);
  if (!named.ok()) return MakeError(Reason::UNKNOWN_POLICY, MessageOf(named.status()));
  return named;
}

absl::StatusOr<QueueWork> SetPolicyWork(const varve::v1::SetPolicyRequest& request) {
  SetPolicyRequest set;
  VARVE_ASSIGN_OR_RETURN(set.policy, PolicyFromProto(request));
  VARVE_ASSIGN_OR_RETURN(
      set.together,
      ReadPoliciesOfHost(request.with_policies(), request.with_operator_policies(),
                         request.policy().virtual_host(), request.keep_unknown_keys()));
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
  VARVE_ASSIGN_OR_RETURN(const std::string name,
                         NameOfExistingPolicy(request.policy(), request.operator_policy()));
  return QueueWork([name](const QueueCallRef& call) {
    const auto encode = [](bool, varve::v1::DeletePolicyReply*) {};
    call->channel().DeletePolicy(name, call->AnswerWith<varve::v1::DeletePolicyReply>(encode));
  });
}

absl::StatusOr<QueueWork> PreviewPoliciesWork(const varve::v1::PreviewPoliciesRequest& request) {
  PreviewPoliciesRequest change{.keep_unknown_keys = request.keep_unknown_keys()};
  VARVE_ASSIGN_OR_RETURN(change.set,
                         ReadPoliciesOfHost(request.set_policies(), request.set_operator_policies(),
                                            request.virtual_host(), request.keep_unknown_keys()));
  VARVE_RETURN_IF_ERROR(
      CheckPolicyCount(request.delete_policies_size() + request.delete_operator_policies_size()));
  for (const bool is_operator : {false, true}) {
    for (const std::string& name :
         is_operator ? request.delete_operator_policies() : request.delete_policies()) {
      VARVE_ASSIGN_OR_RETURN(change.deleted.emplace_back(),
                             NameOfExistingPolicy(name, is_operator));
    }
  }
  if (change.set.empty() && change.deleted.empty())
    return MakeError(Reason::INVALID_REQUEST, "the request names no policy to set or to delete");
  return QueueWork([change = std::move(change)](const QueueCallRef& call) {
    call->channel().PreviewPolicies(change, AnswerAsItIs<varve::v1::PreviewPoliciesReply>(call));
  });
}

absl::StatusOr<QueueWork> ListDeadLetterSourcesWork(
    const varve::v1::ListDeadLetterSourcesRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  return QueueWork([queue = request.queue()](const QueueCallRef& call) {
    call->channel().ListDeadLetterSources(
        queue, AnswerAsItIs<varve::v1::ListDeadLetterSourcesReply>(call));
  });
}

}  // namespace

void AddPolicyCalls(QueueMethods& methods) {
  methods.Add(Rpc::kSetPolicy, &SetPolicyWork);
  methods.Add(Rpc::kListPolicies, &ListPoliciesWork);
  methods.Add(Rpc::kDeletePolicy, &DeletePolicyWork);
  methods.Add(Rpc::kPreviewPolicies, &PreviewPoliciesWork);
  methods.Add(Rpc::kListDeadLetterSources, &ListDeadLetterSourcesWork);
}

}  // namespace varve::server
