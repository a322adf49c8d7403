// PartitionPolicies: the copy of the policies that one partition of @queues stores.
#ifndef VARVE_SERVER_QUEUES_CORE_PARTITION_POLICIES_H_
#define VARVE_SERVER_QUEUES_CORE_PARTITION_POLICIES_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/queues/core/policy_set.h"
#include "server/queues/core/step.h"

namespace varve::server::queues {

// The copy lets a new leader apply the policies before its first delivery, whatever the state of
// @routes. It never returns to an older version. Every change goes into the step.
class PartitionPolicies {
 public:
  explicit PartitionPolicies(Step& step) : step_(step) {}
  absl::Status Restore(const Row& row);

  // Returns the policies that are new or have changed.
  absl::StatusOr<std::vector<PolicyRef>> Apply(const pb::QueueSetPolicies& update);
  [[nodiscard]] const PolicySet& set() const { return set_; }
  [[nodiscard]] uint64_t version() const { return version_; }

 private:
  void Remove(std::string_view name);
  void RemoveAllBut(const pb::QueueSetPolicies& update);

  Step& step_;
  PolicySet set_;
  uint64_t version_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_PARTITION_POLICIES_H_
