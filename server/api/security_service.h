// SecurityService: the operations on users and ACLs that Kafka's requests need beyond the public
// messages. The other operations of security are AdminMethods.
#ifndef VARVE_SERVER_API_SECURITY_SERVICE_H_
#define VARVE_SERVER_API_SECURITY_SERVICE_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/api/access.h"
#include "server/api/connection_info.h"
#include "server/api/permission_messages.h"
#include "server/api/request_context.h"
#include "server/api/security.h"
#include "server/api/virtual_hosts.h"

namespace varve::v1 {
class AlterUserReply;
class ListUsersRequest;
}  // namespace varve::v1

namespace varve::server {

inline constexpr size_t kMaxUsers = 10'000;
inline constexpr size_t kMaxAcls = 100'000;
inline constexpr size_t kMaxQuotas = 10'000;
// ACLs or filters in one request.
inline constexpr size_t kMaxAclsPerRequest = 1'000;
inline constexpr size_t kMaxAclNameBytes = 255;
// Of one user, for each mechanism.
inline constexpr size_t kMaxCredentials = 2;
inline constexpr uint32_t kMinScramIterations = 4'096;
inline constexpr uint32_t kMaxScramIterations = 16'384;
inline constexpr size_t kMaxScramSaltBytes = 128;
// As the user, host or literal name of an ACL it matches everything. As the user of a quota it
// names the default for users without a value of their own.
inline constexpr std::string_view kWildcard = "*";

struct CredentialInfo {
  struct Scram {
    ScramMechanism mechanism = ScramMechanism::kSha256;
    uint32_t iterations = 0;
  };
  uint64_t id = 0;  // below 2^48
  WallTime created;
  std::vector<Scram> mechanisms;  // none: it is a PasswordHash that no login has used yet
};
struct UserInfo {
  std::string name;
  bool super_user = false;  // has every right, whatever the ACLs say
  WallTime created;
  std::vector<CredentialInfo> credentials;  // oldest first
  std::vector<std::string> tags = {};
};

// RabbitMQ stores a password as a salt, and the digest of the salt and the password.
inline constexpr size_t kPasswordHashSaltBytes = 4;

// Kafka's upsertion: the client has salted the password for one mechanism.
struct SaltedPassword {
  ScramMechanism mechanism = ScramMechanism::kSha256;
  uint32_t iterations = 0;
  std::string salt;
  std::string salted_password;
};
// What Kafka's requests add to an AlterUserRequest. Removals come first.
struct ScramChanges {
  // Each replaces the user's credentials for its mechanism. Creates the user if there is none.
  std::vector<SaltedPassword> set = {};
  // UNKNOWN_CREDENTIAL if the user has none for the mechanism. As in Kafka, a user that is no super
  // user is deleted with its last credential; its ACLs and quotas stay, but CreateUser deletes the
  // ACLs that allow.
  std::vector<ScramMechanism> remove = {};
};

struct ListUsersReply {
  std::vector<UserInfo> users;  // in order of name
};

enum class PatternType : uint8_t { kLiteral = 3, kPrefixed = 4 };  // Kafka's numbers

struct Acl {
  Resource::Kind kind = Resource::Kind::kTopic;
  PatternType pattern = PatternType::kLiteral;
  std::string name;  // of the cluster: kClusterResource.name, or empty for the same
  std::string user;  // without Kafka's "User:"; the user need not exist
  std::string host = std::string(kWildcard);  // an IP address
  Operation operation = Operation::kNone;
  bool allow = true;
  // Only for queues and exchanges. Empty is "/", and kWildcard is every virtual host. CreateAcls
  // also takes "/".
  std::string virtual_host = {};
  auto operator<=>(const Acl&) const = default;
};

// An absent field matches every ACL.
struct AclFilter {
  std::optional<Resource::Kind> kind = {};
  std::optional<PatternType> pattern = {};
  std::optional<std::string> name = {};
  // Kafka's MATCH: selects the ACLs that apply to the resource `name`, not those with that name.
  bool match = false;
  std::optional<std::string> user = {};
  std::optional<std::string> host = {};
  std::optional<Operation> operation = {};
  std::optional<bool> allow = {};
  // Selects ACLs of queues and exchanges. If it is absent and `name` is set, it is "/".
  std::optional<std::string> virtual_host = {};
};

// INVALID_REQUEST for an ACL that cannot be stored.
absl::Status CheckAcl(const Acl& acl);
// INVALID_REQUEST with the cause for a well-formed ACL that applies to no request. Only new ACLs
// must pass it, because earlier releases have stored such ACLs.
absl::Status CheckAclCanMatch(const Acl& acl);

// All or none. An ACL that exists already is no error.
struct CreateAclsRequest {
  std::vector<Acl> acls;
  std::vector<std::string> required_features = {};
};
struct CreateAclsReply {};

struct DeleteAclsRequest {
  std::vector<AclFilter> filters;
  std::vector<std::string> required_features = {};
};
struct DeleteAclsReply {
  std::vector<std::vector<Acl>> deleted;  // for each filter
};

struct ListAclsRequest {
  AclFilter filter = {};
  std::vector<std::string> required_features = {};
};
struct ListAclsReply {
  std::vector<Acl> acls;  // sorted
};

// Limits on each broker. 0: not set, so a less specific quota's value applies, or no limit.
struct Quota {
  std::string user;  // or kWildcard, or empty for all users together; the user need not exist
  uint64_t produce_bytes_per_second = 0;
  uint64_t consume_bytes_per_second = 0;
  uint64_t connections = 0;
  std::string client_id = {};  // or kWildcard, or empty for all client ids together
  bool operator==(const Quota&) const = default;
};

inline constexpr int kConnectionsPerPage = 2'000;

// Thread-safe, with BrokerService's rules for admission and replies. Any broker takes any request.
// A change is forwarded to the controller, and answered when it is committed and this broker has
// applied it. Listings read this broker's copy.
//
// Changes of users and ACLs need Alter on the cluster and their listings Describe; quotas need
// AlterConfigs and DescribeConfigs. Only a super user may create, change or delete a super user.
// A user may change its own passwords without any right. Errors: UNKNOWN_USER, USER_EXISTS,
// INVALID_CREDENTIAL, UNKNOWN_CREDENTIAL, LAST_SUPER_USER, INVALID_REQUEST, TLS_REQUIRED for a
// password on a connection that is neither TLS nor loopback, and UNSUPPORTED_FEATURE below
// kSecurityFeatureLevel.
class SecurityService {
 public:
  template <class T>
  using Done = absl::AnyInvocable<void(absl::StatusOr<T>)>;  // the same type as Reply<T>

  virtual ~SecurityService() = default;
  virtual void AlterScram(RequestContext context, const std::string& user, ScramChanges changes,
                          Done<v1::AlterUserReply> reply) = 0;
  virtual void ListUsers(RequestContext context, v1::ListUsersRequest request,
                         Done<ListUsersReply> reply) = 0;
  virtual void CreateAcls(RequestContext context, CreateAclsRequest request,
                          Done<CreateAclsReply> reply) = 0;
  virtual void DeleteAcls(RequestContext context, DeleteAclsRequest request,
                          Done<DeleteAclsReply> reply) = 0;
  virtual void ListAcls(RequestContext context, ListAclsRequest request,
                        Done<ListAclsReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SECURITY_SERVICE_H_
