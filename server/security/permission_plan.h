// Changes of RabbitMQ's permissions and limits, from the request to the records of the metadata
// log.
#ifndef VARVE_SERVER_SECURITY_PERMISSION_PLAN_H_
#define VARVE_SERVER_SECURITY_PERMISSION_PLAN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/security/security_plan.h"

namespace varve::server {

// These validate the request.
absl::StatusOr<SecurityChange> ChangeOf(const AlterPermissionRequest& request);
absl::StatusOr<SecurityChange> ChangeOf(const AlterLimitRequest& request);

// Parts of PlanSecurityChange.
absl::StatusOr<SecurityPlan> PlanAlterPermission(const SecurityData& data,
                                                 const SecurityChange& change);
absl::StatusOr<SecurityPlan> PlanAlterLimit(const SecurityData& data, const SecurityChange& change);
// Adds the tombstones for the permissions and limits of a user, or else of a virtual host.
absl::Status PlanRemovalOfPermissions(const SecurityData& data, bool of_user,
                                      const std::string& owner,
                                      std::vector<SecurityRecord>* records);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_PERMISSION_PLAN_H_
