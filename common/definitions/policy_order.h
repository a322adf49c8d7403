// Orders the policy changes of an import, which the cluster takes one at a time.
#ifndef VARVE_COMMON_DEFINITIONS_POLICY_ORDER_H_
#define VARVE_COMMON_DEFINITIONS_POLICY_ORDER_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/entities.h"

namespace varve::definitions {

// Creates a policy if it has no `before`, and deletes one if it has no `after`.
struct PolicyStep {
  std::optional<v1::SetPolicyRequest> before, after;
};

// After each step, every queue has either the policy that it had or the one that it ends with. Any
// other one could drop its messages. The steps also delete the temporary policies that an
// interrupted import has left in `virtual_hosts`, which are those of all policies in the file.
absl::StatusOr<std::vector<PolicyStep>> OrderPolicyChanges(
    ClusterCalls& calls, const std::vector<v1::SetPolicyRequest>& changes,
    const std::set<std::string>& virtual_hosts);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_POLICY_ORDER_H_
