// The part of an import that concerns users, permissions and limits.
#ifndef VARVE_COMMON_DEFINITIONS_ACCESS_PLAN_H_
#define VARVE_COMMON_DEFINITIONS_ACCESS_PLAN_H_

#include <set>
#include <string>

#include "common/definitions/import_plan.h"

namespace varve::definitions {

// Moves what the cluster lacks, or has otherwise, from `wanted` to the plan. `virtual_hosts` are
// those that exist after the import. It changes nothing.
absl::Status PlanAccess(ClusterCalls& calls, const std::set<std::string>& virtual_hosts,
                        Definitions& wanted, ImportPlan& plan);

// Sets the permissions in the virtual hosts that the import creates.
absl::Status InstallPermissionsOfNewHosts(ClusterCalls& calls, const ImportPlan& plan);
// Sets the other permissions and the limits, and changes the existing users. This replaces what the
// cluster had, so it cannot be undone.
absl::Status InstallAccess(ClusterCalls& calls, const ImportPlan& plan);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_ACCESS_PLAN_H_
