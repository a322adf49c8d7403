// What the cluster remembers of the access that it has taken from a user name, so that neither a
// new user of that name nor an import of definitions gives it back. All functions are pure.
#ifndef VARVE_SERVER_SECURITY_REVOCATIONS_H_
#define VARVE_SERVER_SECURITY_REVOCATIONS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/security/security_plan.h"

namespace varve::v1 {
class Revocation;
}  // namespace varve::v1

namespace varve::server {

// Beyond this number of records, each deletion makes the cluster forget the oldest deleted name.
inline constexpr size_t kMaxRevocations = 100'000;

// Completes the plan of `change` by the records of what it revokes. They require feature level 13.
void PlanRevocations(const SecurityData& data, const SecurityChange& change, SecurityPlan* plan);

// Empty if nothing was revoked.
const RevocationValue& RevocationOf(const SecurityData& data, std::string_view user);
v1::Revocation DescribeRevocation(const SecurityData& data, const std::string& user);
// Whether the record says that the permission was removed or changed.
bool RevokesPermission(const RevocationValue& revocation, const PermissionKey& key);

// The id of the user whom a certificate of that name and time of issue logs in. The error is
// UNAUTHENTICATED, and may be sent to the client.
absl::StatusOr<uint64_t> UserOfCertificate(const SecurityData& data, std::string_view name,
                                           WallTime issued);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_REVOCATIONS_H_
