// Compares definitions with a cluster, without changing it.
#ifndef VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
#define VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/definitions_file.h"

namespace varve::definitions {

struct ImportPlan {
  // What the cluster lacks, and everything that cannot be carried over.
  Definitions missing;
  // The virtual hosts and policies of `missing` that exist with other settings: the requests that
  // would bring those back, by name and by KeyOf.
  std::map<std::string, v1::CreateVirtualHostRequest> former_hosts;
  std::map<std::string, v1::SetPolicyRequest> former_policies;
  // How many entities the cluster has already, by the name of their member of Definitions.
  std::map<std::string, size_t> existing;
  std::set<std::string> new_hosts;
  std::set<std::string> policy_hosts;  // for which the definitions have policies
  size_t users_with_new_tags = 0;      // Nobody can tell whether a password hash is a change.
  size_t replaced_permissions = 0, replaced_limits = 0;  // of those in `missing`
};

// Fails for the first entity that is invalid or that the caller may not create. The error names the
// entity. As in RabbitMQ, a queue or an exchange that exists keeps its settings.
absl::StatusOr<ImportPlan> PlanImport(ClusterCalls& calls, Definitions definitions);

// Tells policies apart.
std::string KeyOf(const v1::SetPolicyRequest& request);

// The entity that a request creates, in words.
std::string Describe(const v1::CreateVirtualHostRequest& request);
std::string Describe(const v1::CreateExchangeRequest& request);
std::string Describe(const v1::CreateQueueRequest& request);
std::string Describe(const v1::CreateBindingRequest& request);
std::string Describe(const v1::SetPolicyRequest& request);
std::string Describe(const v1::CreateUserRequest& request);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
