// The controller's rules for changes of users, ACLs and quotas, as a pure function.
#ifndef VARVE_SERVER_SECURITY_SECURITY_PLAN_H_
#define VARVE_SERVER_SECURITY_SECURITY_PLAN_H_

#include <vector>

#include "absl/status/statusor.h"
#include "server/security/security_changes.h"

namespace varve::server {

// One change is one batch of the metadata log, which bounds what it can delete.
inline constexpr size_t kMaxAclsDeletedAtOnce = 10'000;
absl::Status TooManyDeletedAcls();

struct SecurityPlan {
  std::vector<SecurityRecord> records;  // empty if the state is already as the change wants it
  SecurityResult result;
};

// The errors are those that SecurityService lists.
absl::StatusOr<SecurityPlan> PlanSecurityChange(const SecurityData& data,
                                                const SecurityChange& change);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SECURITY_PLAN_H_
