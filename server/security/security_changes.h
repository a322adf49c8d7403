// Turns requests about security into the SecurityChange that the controller carries out.
// Passwords end here: a change holds only verifiers.
#ifndef VARVE_SERVER_SECURITY_SECURITY_CHANGES_H_
#define VARVE_SERVER_SECURITY_SECURITY_CHANGES_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/security_service.h"
#include "server/security/security_data.h"
#include "server/security/security_store.h"

namespace varve::v1 {
class AlterQuotaRequest;
class AlterUserRequest;
class CreateUserRequest;
class DeleteUserRequest;
class PasswordHash;
class Quota;
}  // namespace varve::v1

namespace varve::server {

using SecurityChange = ::varve::state::v1::SecurityChange;
using SecurityResult = ::varve::state::v1::SecurityResult;
using AclFields = ::varve::state::v1::AclFields;

// INVALID_CREDENTIAL for a password that no user can have. The error never repeats it.
absl::Status CheckNewPassword(std::string_view password);

// INVALID_CREDENTIAL for an unknown algorithm.
absl::StatusOr<ScramMechanism> DigestOf(const v1::PasswordHash& hash);

// These validate the request. Those of users derive keys, which takes milliseconds. A second
// password is salted like the first, which `store` has.
absl::StatusOr<SecurityChange> ChangeOf(const v1::CreateUserRequest& request, WallTime now);
absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterUserRequest& request,
                                        const ScramChanges& scram, WallTime now,
                                        const SecurityStore& store);
// Replaces the user's password hash by verifiers of `password`, which must match it.
absl::StatusOr<SecurityChange> ConversionOfHash(const PasswordLogin& login, const UserValue& user,
                                                WallTime now);
absl::StatusOr<SecurityChange> ChangeOf(const v1::DeleteUserRequest& request, WallTime now);
absl::StatusOr<SecurityChange> ChangeOf(const CreateAclsRequest& request, WallTime now);
absl::StatusOr<SecurityChange> ChangeOf(const DeleteAclsRequest& request);
absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterQuotaRequest& request);

AclFields FieldsOf(const Acl& acl);
Acl AclOf(const AclFields& fields);
AclFilter FilterOf(const AclFields& fields);
UserInfo DescribeUser(std::string name, const UserValue& user);
v1::Quota DescribeQuota(std::string_view key, const QuotaValue& value);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SECURITY_CHANGES_H_
