// Compares definitions with a cluster, without changing it.
#ifndef VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
#define VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/definitions_file.h"

namespace varve::definitions {

struct ImportPlan {
  // What the cluster lacks, and everything that cannot be carried over.
  Definitions missing;
  std::vector<Omission> warnings;
  std::vector<Omission> lost_rights;  // that existing users have, and may not have afterwards
  // The virtual hosts of `missing` that exist with other settings: the requests that would bring
  // those back, by name.
  std::map<std::string, v1::CreateVirtualHostRequest> former_hosts;
  // The virtual hosts in which a policy of `missing` replaces another, once for each such policy.
  std::multiset<std::string> hosts_of_replaced_policies;
  // The temporary policies that an interrupted import of release 0.3.0 has left in the virtual
  // hosts for which the definitions have policies.
  std::vector<v1::SetPolicyRequest> leftover_policies;
  // How many entities the cluster has already, by the name of their member of Definitions.
  std::map<std::string, size_t> existing;
  std::set<std::string> new_hosts;
  size_t users_with_new_tags = 0;  // Nobody can tell whether a password hash is a change.
  size_t replaced_permissions = 0, replaced_limits = 0;  // of those in `missing`
};

// Fails for the first entity that is invalid or that the caller may not create. The error names the
// entity. As in RabbitMQ, a queue or an exchange that exists keeps its settings.
absl::StatusOr<ImportPlan> PlanImport(ClusterCalls& calls, Definitions definitions);

absl::Status NeitherDefinedNorPresent(std::string_view what);

// The entity that a request creates, in words.
std::string Describe(const v1::CreateVirtualHostRequest& request);
std::string Describe(const v1::CreateExchangeRequest& request);
std::string Describe(const v1::CreateQueueRequest& request);
std::string Describe(const v1::CreateBindingRequest& request);
std::string Describe(const v1::SetPolicyRequest& request);
std::string Describe(const v1::CreateUserRequest& request);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_IMPORT_PLAN_H_
