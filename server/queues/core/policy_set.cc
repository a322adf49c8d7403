#include "server/queues/core/policy_set.h"

#include <algorithm>
#include <utility>

#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/policy_keys.h"

namespace varve::server::queues {

PolicySubject PolicySubject::OfQueue(const pb::QueueDefinition& queue) {
  PolicySubject subject{Kind::kQueue, VirtualHost::Of(queue.name()), PlainName(queue.name())};
  const pb::QueueType type = TypeOf(queue);
  if (type == pb::QUEUE_TYPE_QUORUM) subject.kind = Kind::kQuorumQueue;
  if (type == pb::QUEUE_TYPE_CLASSIC)
    subject.kind = DeclaredTypeOf(queue) == type ? Kind::kClassicQueue : Kind::kClassicByDefault;
  if (subject.name.starts_with("amq.rabbitmq.reply-to") || IsDelayQueue(queue.name()))
    subject.kind = Kind::kBuiltInQueue;
  return subject;
}

PolicySubject PolicySubject::OfExchange(std::string_view stored_name) {
  return {Kind::kExchange, VirtualHost::Of(stored_name), PlainName(stored_name)};
}

Policy::Policy(pb::QueuePolicy stored)
    : stored_(std::move(stored)),
      host_(VirtualHost::Of(stored_.name())),
      pattern_(stored_),
      is_operator_policy_(IsOperatorPolicy(stored_.name())),
      reaches_untyped_(!HasKeyUnsupportedBy(pb::QUEUE_TYPE_NONE, stored_.definition())),
      reaches_classic_(!HasKeyUnsupportedBy(pb::QUEUE_TYPE_CLASSIC, stored_.definition())),
      reaches_quorum_(!HasKeyUnsupportedBy(pb::QUEUE_TYPE_QUORUM, stored_.definition())) {}

// A policy from before feature level 9 goes on reaching the queues that are declared without
// x-queue-type.
bool Policy::Targets(PolicySubject::Kind kind) const {
  using Kind = PolicySubject::Kind;
  if (kind == Kind::kClassicByDefault)
    kind = stored_.rabbitmq_rules() ? Kind::kClassicQueue : Kind::kQueue;
  if (kind == Kind::kBuiltInQueue || (kind == Kind::kQueue && !reaches_untyped_) ||
      (kind == Kind::kClassicQueue && !reaches_classic_) ||
      (kind == Kind::kQuorumQueue && !reaches_quorum_))
    return false;
  switch (stored_.apply_to()) {
    case pb::QueuePolicy::ALL:
      return true;
    case pb::QueuePolicy::QUEUES:
      return kind != Kind::kExchange;
    case pb::QueuePolicy::CLASSIC_QUEUES:
      return kind == Kind::kQueue || kind == Kind::kClassicQueue;
    case pb::QueuePolicy::QUORUM_QUEUES:
      return kind == Kind::kQuorumQueue;
    case pb::QueuePolicy::EXCHANGES:
      return kind == Kind::kExchange;
    default:
      return false;
  }
}

bool Policy::AppliesTo(const PolicySubject& subject) const {
  return is_operator_policy_ == subject.for_operator_policies && Targets(subject.kind) &&
         host_ == subject.host && pattern_.Matches(subject.name);
}

bool Policy::Outranks(const Policy& other) const {
  if (stored_.priority() != other.stored_.priority())
    return stored_.priority() > other.stored_.priority();
  return name() < other.name();
}

pb::FieldTable QueuePolicies::Definition() const {
  pb::FieldTable definition = policy == nullptr ? pb::FieldTable() : policy->stored().definition();
  if (operator_policy == nullptr) return definition;
  return MergeOperatorPolicy(std::move(definition), operator_policy->stored().definition());
}

void QueuePolicies::Describe(pb::QueueInfo* info) const {
  if (policy == nullptr && operator_policy == nullptr) return;
  *info->mutable_policy()->mutable_definition() = Definition();
  if (policy != nullptr) info->mutable_policy()->set_name(policy->name());
  if (operator_policy != nullptr) info->set_operator_policy(operator_policy->name());
}

PolicyRef PolicySet::Put(pb::QueuePolicy stored) {
  Erase(stored.name());
  bytes_ += stored.ByteSizeLong();
  auto policy = std::make_shared<const Policy>(std::move(stored));
  by_name_[policy->name()] = policy;
  std::vector<PolicyRef>& ranked = ranked_[policy->host()];
  const auto is_higher = [&policy](const PolicyRef& each) { return each->Outranks(*policy); };
  ranked.insert(std::ranges::partition_point(ranked, is_higher), policy);
  return policy;
}

void PolicySet::Erase(std::string_view name) {
  const auto found = by_name_.find(name);
  if (found == by_name_.end()) return;
  const auto ranked = ranked_.find(found->second->host());
  std::erase(ranked->second, found->second);
  if (ranked->second.empty()) ranked_.erase(ranked);
  bytes_ -= found->second->stored().ByteSizeLong();
  by_name_.erase(found);
}

PolicyRef PolicySet::Find(std::string_view name) const {
  const auto found = by_name_.find(name);
  return found == by_name_.end() ? nullptr : found->second;
}

bool PolicySet::Contains(const pb::QueuePolicy& stored) const {
  const PolicyRef known = Find(stored.name());
  return known != nullptr && known->stored().SerializeAsString() == stored.SerializeAsString();
}

PolicyRef PolicySet::Match(const PolicySubject& subject) const {
  const auto ranked = ranked_.find(subject.host);
  if (ranked == ranked_.end()) return nullptr;
  for (const PolicyRef& policy : ranked->second)
    if (policy->AppliesTo(subject)) return policy;
  return nullptr;
}

PolicyRef PolicySet::MatchAgain(const PolicySubject& subject, const PolicyRef& former,
                                std::span<const PolicyRef> added) const {
  if (former != nullptr && Find(former->name()) != former) return Match(subject);
  PolicyRef best = former;
  for (const PolicyRef& policy : added)
    if ((best == nullptr || policy->Outranks(*best)) && policy->AppliesTo(subject)) best = policy;
  return best;
}

QueuePolicies PolicySet::MatchQueue(PolicySubject queue) const {
  PolicyRef policy = Match(queue);
  queue.for_operator_policies = true;
  return {std::move(policy), Match(queue)};
}

QueuePolicies PolicySet::MatchQueueAgain(PolicySubject queue, const QueuePolicies& former,
                                         std::span<const PolicyRef> added) const {
  PolicyRef policy = MatchAgain(queue, former.policy, added);
  queue.for_operator_policies = true;
  return {std::move(policy), MatchAgain(queue, former.operator_policy, added)};
}

}  // namespace varve::server::queues
