// PolicySet: policies, and which of them applies to a queue or an exchange.
#ifndef VARVE_SERVER_QUEUES_CORE_POLICY_SET_H_
#define VARVE_SERVER_QUEUES_CORE_POLICY_SET_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/message.h"
#include "server/queues/core/policy_pattern.h"

namespace varve::server::queues {

// A queue or an exchange. It points into the stored name from which it was made.
struct PolicySubject {
  // A kQueue has no type, and a kClassicByDefault has no x-queue-type. No policy applies to a
  // kBuiltInQueue, which is a reply queue or a delay queue.
  enum class Kind : uint8_t {
    kExchange,
    kQueue,
    kClassicByDefault,
    kClassicQueue,
    kQuorumQueue,
    kBuiltInQueue
  };
  static PolicySubject OfQueue(const pb::QueueDefinition& queue);
  static PolicySubject OfExchange(std::string_view stored_name);

  Kind kind;
  VirtualHost host;
  std::string_view name;
  bool for_operator_policies = false;  // They are matched apart from the others.
};

// One version of a policy. Only one thread may call AppliesTo, which uses its pattern.
class Policy {
 public:
  explicit Policy(pb::QueuePolicy stored);

  [[nodiscard]] const pb::QueuePolicy& stored() const { return stored_; }
  [[nodiscard]] const std::string& name() const { return stored_.name(); }
  [[nodiscard]] const VirtualHost& host() const { return host_; }
  [[nodiscard]] bool AppliesTo(const PolicySubject& subject) const;
  // By priority, and among equals the first in order of name.
  [[nodiscard]] bool Outranks(const Policy& other) const;

 private:
  [[nodiscard]] bool Targets(PolicySubject::Kind kind) const;

  const pb::QueuePolicy stored_;
  const VirtualHost host_;
  const PolicyPattern pattern_;
  const bool is_operator_policy_;
  const bool reaches_untyped_;
  const bool reaches_classic_;
  const bool reaches_quorum_;
};
using PolicyRef = std::shared_ptr<const Policy>;

// What applies to one queue. Either may be null.
struct QueuePolicies {
  PolicyRef policy;
  PolicyRef operator_policy;

  [[nodiscard]] pb::FieldTable Definition() const;
  void Describe(pb::QueueInfo* info) const;
  bool operator==(const QueuePolicies&) const = default;
};

// Only one thread may match, also with copies of its references.
class PolicySet {
 public:
  using ByName = std::map<std::string, PolicyRef, std::less<>>;

  // Replaces the policy of the same name.
  PolicyRef Put(pb::QueuePolicy stored);
  void Erase(std::string_view name);

  [[nodiscard]] PolicyRef Find(std::string_view name) const;
  // Whether the set has this policy, equal in every field.
  [[nodiscard]] bool Contains(const pb::QueuePolicy& stored) const;
  // Null if no policy applies.
  [[nodiscard]] PolicyRef Match(const PolicySubject& subject) const;
  // The same after a change that has put `added`, for a subject that had `former` before. Unless
  // `former` is gone, it looks only at `added`.
  [[nodiscard]] PolicyRef MatchAgain(const PolicySubject& subject, const PolicyRef& former,
                                     std::span<const PolicyRef> added) const;
  // The same two for both policies of a queue.
  [[nodiscard]] QueuePolicies MatchQueue(PolicySubject queue) const;
  [[nodiscard]] QueuePolicies MatchQueueAgain(PolicySubject queue, const QueuePolicies& former,
                                              std::span<const PolicyRef> added) const;

  [[nodiscard]] const ByName& by_name() const { return by_name_; }
  [[nodiscard]] size_t bytes() const { return bytes_; }  // serialized

 private:
  ByName by_name_;
  std::map<VirtualHost, std::vector<PolicyRef>> ranked_;  // the highest first
  size_t bytes_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_POLICY_SET_H_
