// Changes of RabbitMQ's permissions and limits, from the request to the records of the metadata
// log.
#ifndef VARVE_SERVER_SECURITY_PERMISSION_PLAN_H_
#define VARVE_SERVER_SECURITY_PERMISSION_PLAN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/security/security_plan.h"

namespace varve::v1 {
class AlterLimitRequest;
class AlterPermissionRequest;
class Limit;
class Permission;
}  // namespace varve::v1

namespace varve::server {

Permission PermissionOf(const v1::Permission& given);
// INVALID_REQUEST for an unknown name, or for two owners.
absl::StatusOr<Limit> ReadLimit(const v1::Limit& given);

// These validate the request.
absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterPermissionRequest& request);
absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterLimitRequest& request);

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
