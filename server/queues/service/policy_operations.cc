#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/security.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/policy_set.h"
#include "server/queues/service/policy_preview.h"
#include "server/queues/service/queue_audit.h"
#include "server/queues/service/queue_operations.h"
#include "server/service/delegation.h"

namespace varve::server::queueing {
namespace {

PolicyRight RightByTags(const ChannelScope& scope, std::string_view virtual_host) {
  const Security* const security = scope.backend.parts().gate.security();
  return security == nullptr ? PolicyRight::kNone
                             : security->RightOnPolicies(scope.connection->context(), virtual_host);
}

// The tag monitoring gives this right too, but shows only the policies of its user's virtual hosts.
bool AclsAllowListing(const ChannelScope& scope) {
  const Security* const security = scope.backend.parts().gate.security();
  return security == nullptr ||
         security->AllowsAny(scope.connection->context(), Operation::kDescribeConfigs,
                             Resource::Kind::kCluster);
}

// As in RabbitMQ, a policymaker needs no right on the queues and exchanges of its virtual hosts.
bool IsPolicymaker(const ChannelScope& scope) {
  return RightByTags(scope, scope.virtual_host().name()) == PolicyRight::kChange;
}

absl::Status AuthorizePolicyTarget(const ChannelScope& scope, std::string_view exchange,
                                   std::optional<std::string_view> queue) {
  if (!routes::TopicOfExchange(exchange) && IsPolicymaker(scope)) return absl::OkStatus();
  return scope.connection->AuthorizeSending(exchange, queue);
}

// The pattern may match names that do not exist yet, so the right must cover all that it can match.
absl::Status AuthorizeEveryMatch(const ChannelScope& scope, Operation operation,
                                 Resource::Kind kind, const queues::PolicyPattern& pattern) {
  if (IsPolicymaker(scope)) return absl::OkStatus();
  const std::string& prefix = pattern.prefix();
  if (pattern.is_exact()) return scope.connection->Authorize(operation, kind, prefix);
  Security* const security = scope.backend.parts().gate.security();
  const RequestContext& context = scope.connection->context();
  if (security == nullptr ||
      security->AllowsEvery(context, operation, {kind, prefix, scope.virtual_host().name()}))
    return absl::OkStatus();
  const std::string what = StrCat(
      "every ", NameOf(kind), prefix.empty() ? "" : " whose name begins with " + QuoteText(prefix));
  security->Audit(AuditKind::kDenied, context, NameOf(operation), what);
  return MakeError(Reason::PERMISSION_DENIED, "user ", QuoteText(context.identity.user),
                   " lacks the right ", NameOf(operation), " on ", what,
                   ", which the policy may match");
}

// Any policy can drop or divert messages, if only by taking the place of another one, and so can
// its removal. Read is the right to consume and purge them.
absl::Status AuthorizeCoverage(const ChannelScope& scope, const pb::QueuePolicy& policy) {
  const queues::PolicyPattern pattern(policy);
  const pb::QueuePolicy::Target target = policy.apply_to();
  if (target != pb::QueuePolicy::EXCHANGES)
    VARVE_RETURN_IF_ERROR(
        AuthorizeEveryMatch(scope, Operation::kRead, Resource::Kind::kQueue, pattern));
  if (target != pb::QueuePolicy::EXCHANGES && target != pb::QueuePolicy::ALL)
    return absl::OkStatus();
  return AuthorizeEveryMatch(scope, Operation::kRead, Resource::Kind::kExchange, pattern);
}

// A routing key without an exchange may meet a queue whose argument names the default exchange.
absl::Status AuthorizeNewPolicy(const ChannelScope& scope, const pb::QueuePolicy& policy) {
  VARVE_RETURN_IF_ERROR(AuthorizeCoverage(scope, policy));
  const auto text = [&policy](std::string_view key) -> std::optional<std::string_view> {
    const pb::FieldValue* const value = queues::FindField(policy.definition(), key);
    if (value == nullptr) return std::nullopt;
    return value->text();
  };
  if (text("expires"))
    VARVE_RETURN_IF_ERROR(AuthorizeEveryMatch(scope, Operation::kDelete, Resource::Kind::kQueue,
                                              queues::PolicyPattern(policy)));
  const auto exchange = text("dead-letter-exchange");
  const auto key = text("dead-letter-routing-key");
  if (exchange || key)
    VARVE_RETURN_IF_ERROR(AuthorizePolicyTarget(scope, exchange.value_or(""), key));
  const auto alternate = text("alternate-exchange");
  return alternate ? AuthorizePolicyTarget(scope, *alternate, std::nullopt) : absl::OkStatus();
}

// An operator policy limits what the users who set policies can allow.
absl::Status AuthorizePolicyChange(const ChannelScope& scope, std::string_view name) {
  if (queues::IsOperatorPolicy(name))
    VARVE_RETURN_IF_ERROR(scope.backend.parts().gate.Authorize(
        scope.connection->context(), Operation::kAlter, kClusterResource));
  if (IsPolicymaker(scope)) return absl::OkStatus();
  return scope.backend.parts().gate.Authorize(scope.connection->context(), Operation::kAlterConfigs,
                                              kClusterResource);
}

// Calls `use(policies)` with the current policies, or fails the reply.
template <class T, class Use>
void WithPolicies(const ScopeRef& scope, QueueReply<T> reply, Use use) {
  if (!scope->backend.is_open()) return use(queues::PolicySet(), std::move(reply));
  scope->backend.routes().WhenCurrent(
      [scope, reply = std::move(reply), use = std::move(use)](const absl::Status& status) mutable {
        if (!status.ok()) return reply(status);
        const queues::PolicySet policies = scope->backend.routes().Read()->policies();
        use(policies, std::move(reply));
      });
}

void SubmitPolicyChange(const ScopeRef& scope, pb::RouteRequest request, bool result,
                        QueueReply<bool> reply) {
  std::vector<AuditedChange> changes = {AuditedRouteRequest(request)};
  for (const pb::RouteRequest& part : request.together())
    changes.push_back(AuditedRouteRequest(part));
  auto audited = [scope, changes = std::move(changes), result,
                  reply = std::move(reply)](const absl::Status& status) mutable {
    for (const AuditedChange& change : changes)
      scope->connection->Audit(change.action, change.what, status);
    if (!status.ok()) return reply(status);
    reply(result);
  };
  scope->backend.routes().Change(std::move(request), std::move(audited));
}

absl::Status AdmitPolicy(const ChannelScope& scope, pb::QueuePolicy* policy,
                         bool keep_unknown_keys) {
  VARVE_RETURN_IF_ERROR(AuthorizePolicyChange(scope, policy->name()));
  policy->set_name(scope.virtual_host().Qualify(policy->name()));
  policy->set_rabbitmq_rules(true);
  VARVE_RETURN_IF_ERROR(queues::CheckPolicy(*policy, keep_unknown_keys));
  pb::QueueUser& user = *policy->mutable_set_by();
  user.set_name(DelegatingUser(scope.backend.parts().gate, scope.connection->identity()));
  user.set_address(user.name().empty() ? "" : scope.connection->origin().address);
  return AuthorizeNewPolicy(scope, *policy);
}

absl::Status AdmitPolicies(const ChannelScope& scope, std::vector<pb::QueuePolicy>& policies,
                           bool keep_unknown_keys) {
  std::set<std::string> names;
  for (pb::QueuePolicy& policy : policies) {
    VARVE_RETURN_IF_ERROR(AdmitPolicy(scope, &policy, keep_unknown_keys));
    if (!names.insert(policy.name()).second)
      return MakeError(Reason::INVALID_POLICY, "the request names the policy ",
                       QuoteText(queues::PolicyNameIn(policy.name())), " twice");
  }
  return absl::OkStatus();
}

absl::StatusOr<queues::PolicyRef> PolicyToDelete(const ChannelScope& scope,
                                                 const queues::PolicySet& policies,
                                                 const std::string& stored) {
  queues::PolicyRef policy = policies.Find(stored);
  if (policy == nullptr)
    return MakeError(
        Reason::UNKNOWN_POLICY,
        queues::IsOperatorPolicy(stored) ? "no operator policy " : "no policy ",
        queues::NameInMessage(scope.virtual_host().Qualify(queues::PolicyNameIn(stored))));
  VARVE_RETURN_IF_ERROR(AuthorizeCoverage(scope, policy->stored()));
  return policy;
}

// Checks the rights on the policies that the change replaces or deletes.
absl::Status AuthorizeRemovals(const ChannelScope& scope, const queues::PolicySet& policies,
                               const PreviewPoliciesRequest& change) {
  for (const pb::QueuePolicy& policy : change.set)
    if (const queues::PolicyRef replaced = policies.Find(policy.name()))
      VARVE_RETURN_IF_ERROR(AuthorizeCoverage(scope, replaced->stored()));
  for (const std::string& name : change.deleted)
    VARVE_RETURN_IF_ERROR(PolicyToDelete(scope, policies, name).status());
  return absl::OkStatus();
}

}  // namespace

void SetPolicy(const ScopeRef& scope, SetPolicyRequest request, QueueReply<bool> reply) {
  std::vector<pb::QueuePolicy> wanted = std::move(request.together);
  wanted.insert(wanted.begin(), std::move(request.policy));
  if (absl::Status admitted = AdmitPolicies(*scope, wanted, request.keep_unknown_keys);
      !admitted.ok())
    return reply(admitted);
  auto set = [scope, wanted = std::move(wanted), validate_only = request.validate_only](
                 const queues::PolicySet& policies, QueueReply<bool> end) {
    pb::RouteRequest change;
    for (const pb::QueuePolicy& policy : wanted) {
      pb::RouteRequest& part = change.has_set_policy() ? *change.add_together() : change;
      *part.mutable_set_policy() = policy;
      const queues::PolicyRef replaced = policies.Find(policy.name());
      if (replaced == nullptr) continue;
      if (absl::Status right = AuthorizeCoverage(*scope, replaced->stored()); !right.ok())
        return end(right);
      *part.mutable_replaced_policy() = replaced->stored();
    }
    const bool creates = !change.has_replaced_policy();
    if (validate_only) return end(creates);
    SubmitPolicyChange(scope, std::move(change), creates, std::move(end));
  };
  WithPolicies<bool>(scope, std::move(reply), std::move(set));
}

void DeletePolicy(const ScopeRef& scope, std::string name, QueueReply<bool> reply) {
  if (absl::Status right = AuthorizePolicyChange(*scope, name); !right.ok()) return reply(right);
  auto remove = [scope, name = scope->virtual_host().Qualify(name)](
                    const queues::PolicySet& policies, QueueReply<bool> end) {
    const absl::StatusOr<queues::PolicyRef> policy = PolicyToDelete(*scope, policies, name);
    if (!policy.ok()) return end(policy.status());
    pb::RouteRequest change;
    change.set_delete_policy(name);
    *change.mutable_replaced_policy() = (*policy)->stored();
    SubmitPolicyChange(scope, std::move(change), true, std::move(end));
  };
  WithPolicies<bool>(scope, std::move(reply), std::move(remove));
}

void PreviewPolicies(const ScopeRef& scope, PreviewPoliciesRequest request,
                     QueueReply<v1::PreviewPoliciesReply> reply) {
  if (absl::Status admitted = AdmitPolicies(*scope, request.set, request.keep_unknown_keys);
      !admitted.ok())
    return reply(admitted);
  for (std::string& name : request.deleted) {
    if (absl::Status right = AuthorizePolicyChange(*scope, name); !right.ok()) return reply(right);
    name = scope->virtual_host().Qualify(name);
  }
  auto preview = [scope, change = std::move(request)](const queues::PolicySet& policies,
                                                      QueueReply<v1::PreviewPoliciesReply> end) {
    if (absl::Status right = AuthorizeRemovals(*scope, policies, change); !right.ok())
      return end(right);
    scope->backend.procedures().Start(PreviewPolicyChange(scope, policies, change), std::move(end));
  };
  WithPolicies<v1::PreviewPoliciesReply>(scope, std::move(reply), std::move(preview));
}

void ListPolicies(const ScopeRef& scope, ListPoliciesRequest request,
                  QueueReply<std::vector<pb::QueuePolicy>> reply) {
  using Policies = std::vector<pb::QueuePolicy>;
  const bool sees_all = AclsAllowListing(*scope);
  auto list = [scope, request, sees_all](const queues::PolicySet& policies,
                                         QueueReply<Policies> end) {
    Policies listed;
    const Security* const security = scope->backend.parts().gate.security();
    const auto is_listed = [&](const queues::VirtualHost& host) {
      if (!sees_all && RightByTags(*scope, host.name()) == PolicyRight::kNone) return false;
      if (!request.all_virtual_hosts) return host == scope->virtual_host();
      return security == nullptr || !security->WasDeleted(host);
    };
    for (const auto& [name, policy] : policies.by_name())
      if (is_listed(policy->host())) listed.push_back(policy->stored());
    end(std::move(listed));
  };
  WithPolicies<Policies>(scope, std::move(reply), std::move(list));
}

}  // namespace varve::server::queueing
