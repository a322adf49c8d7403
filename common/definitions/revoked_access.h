// Keeps an import from giving back the access that somebody has revoked by other means.
#ifndef VARVE_COMMON_DEFINITIONS_REVOKED_ACCESS_H_
#define VARVE_COMMON_DEFINITIONS_REVOKED_ACCESS_H_

#include "common/definitions/cluster_calls.h"
#include "common/definitions/definitions_file.h"

namespace varve::definitions {

// Takes the deleted users, the revoked tags and permissions, and the passwords of users that have
// been given another one out of `wanted`, and lists them in its omissions. With `regrant` it takes
// out only the passwords. It changes nothing in the cluster.
absl::Status LeaveOutRevokedAccess(ClusterCalls& calls, bool regrant, Definitions& wanted);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_REVOKED_ACCESS_H_
