// PolicyDistributor: copies the policies from @routes into the partitions of @queues.
#ifndef VARVE_SERVER_QUEUES_SERVICE_POLICY_DISTRIBUTOR_H_
#define VARVE_SERVER_QUEUES_SERVICE_POLICY_DISTRIBUTOR_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "server/queues/core/policy_set.h"
#include "server/queues/service/dispatcher.h"

namespace varve::server::queueing {

// The committed policies at one version.
struct PolicySnapshot {
  uint64_t version = 0;
  queues::PolicySet::ByName policies;
};

// The leader of @routes uses it after each change of a policy, and when it begins to lead. One
// round is under way at a time, and it sends only what has changed since the last one that
// succeeded. It keeps nothing durable. Confined to its shard.
class PolicyDistributor {
 public:
  PolicyDistributor(const ServiceParts& parts, Sessions& sessions)
      : parts_(parts), sessions_(sessions) {}

  // `done` may be null. It succeeds when every partition has committed this version or a later one.
  // After a failure, which is retryable, the rounds go on until that holds.
  void Distribute(PolicySnapshot snapshot, StatusDone done);
  void Tick();
  // No further round begins.
  void Stop() { stopped_ = true; }

 private:
  [[nodiscard]] pb::QueueSetPolicies NextUpdate() const;
  void EndRound(PolicySnapshot sent, const absl::Status& status);

  const ServiceParts& parts_;
  Sessions& sessions_;
  PolicySnapshot wanted_;
  std::optional<PolicySnapshot> everywhere_;              // what the partitions are known to have
  std::vector<std::pair<uint64_t, StatusDone>> waiting_;  // with their versions
  MonoTime next_round_at_;
  bool busy_ = false;
  bool stopped_ = false;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_POLICY_DISTRIBUTOR_H_
