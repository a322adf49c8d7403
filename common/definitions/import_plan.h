// Compares definitions with a cluster, without changing it.
#ifndef VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
#define VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_

#include <cstddef>
#include <map>
#include <string>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/definitions_file.h"

namespace varve::definitions {

struct ImportPlan {
  // What the cluster lacks, and everything that cannot be carried over.
  Definitions missing;
  // How many entities the cluster has already, by the name of their member of Definitions.
  std::map<std::string, size_t> existing;
};

// Fails for the first entity that is invalid, that the caller may not create, or that differs from
// an existing one of its name. The error names the entity.
absl::StatusOr<ImportPlan> PlanImport(ClusterCalls& calls, Definitions definitions);

// The entity that a request creates, in words.
std::string Describe(const v1::CreateVirtualHostRequest& request);
std::string Describe(const v1::CreateExchangeRequest& request);
std::string Describe(const v1::CreateQueueRequest& request);
std::string Describe(const v1::CreateBindingRequest& request);
std::string Describe(const v1::SetPolicyRequest& request);
std::string Describe(const v1::CreateUserRequest& request);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
