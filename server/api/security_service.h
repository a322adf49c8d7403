// SecurityService: the administration of users, credentials, ACLs, quotas and virtual hosts.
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

inline constexpr size_t kPasswordHashSaltBytes = 4;
// A password as RabbitMQ stores it: a salt, and the digest of the salt and the password.
struct PasswordHash {
  ScramMechanism digest = ScramMechanism::kSha256;
  std::string bytes;
};

// A user name is 1 to kMaxUserNameBytes of UTF-8 without control characters or ':', and is neither
// "*" nor "anonymous". A password is 1 to kMaxPasswordBytes without NUL.
struct CreateUserRequest {
  std::string name;
  std::optional<std::string> password = {};  // absent: the user logs in with a certificate
  bool super_user = false;
  std::vector<std::string> required_features = {};
  std::optional<PasswordHash> password_hash = {};
  std::vector<std::string> tags = {};
};

// Kafka's upsertion: the client has salted the password for one mechanism.
struct SaltedPassword {
  ScramMechanism mechanism = ScramMechanism::kSha256;
  uint32_t iterations = 0;
  std::string salt;
  std::string salted_password;
};
// All parts take effect together or not at all; removals come first.
struct AlterUserRequest {
  std::string name;
  std::optional<std::string> set_password = {};  // replaces every credential
  std::optional<std::string> add_password = {};  // a second credential; INVALID_CREDENTIAL if third
  std::optional<uint64_t> remove_credential = {};  // UNKNOWN_CREDENTIAL
  bool remove_old_credentials = false;             // keeps only the newest
  std::optional<bool> super_user = {};
  // Each replaces the user's credentials for its mechanism. Creates the user if there is none.
  std::vector<SaltedPassword> set_scram = {};
  // UNKNOWN_CREDENTIAL if the user has none for the mechanism. As in Kafka, a user that is no super
  // user is deleted with its last credential; its ACLs and quotas stay.
  std::vector<ScramMechanism> remove_scram = {};
  std::vector<std::string> required_features = {};
  // If the user has `set_password` already, that credential and its connections stay.
  bool keep_same_password = false;
  bool remove_all_credentials = false;
  // A hash replaces every credential, and takes over the connections of
  // the newest one, because nobody can tell whether the password is another.
  std::optional<PasswordHash> set_password_hash = {};
  std::optional<std::vector<std::string>> set_tags = {};
};

// Also deletes the user's rights and limits, so that a later user of that name inherits nothing.
struct DeleteUserRequest {
  std::string name;
  std::vector<std::string> required_features = {};
};
struct DeleteUserReply {};

struct ListUsersRequest {
  std::vector<std::string> names = {};  // empty: all; unknown names are left out
  std::vector<std::string> required_features = {};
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

// INVALID_REQUEST for an ACL that CreateAcls would refuse.
absl::Status CheckAcl(const Acl& acl);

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

struct ListPermissionsReply {
  std::vector<Permission> permissions;  // sorted
  std::vector<Acl> older_acls;          // as SecurityData::older_acls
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
// An absent value stays as it is, and 0 removes it.
struct AlterQuotaRequest {
  std::string user;
  std::optional<uint64_t> produce_bytes_per_second = {};
  std::optional<uint64_t> consume_bytes_per_second = {};
  std::optional<uint64_t> connections = {};
  bool validate_only = false;
  std::vector<std::string> required_features = {};
  std::string client_id = {};
};

struct ListQuotasRequest {
  std::vector<std::string> required_features = {};
  bool with_client_ids = true;
};
struct ListQuotasReply {
  std::vector<Quota> quotas;  // in order of user
};

inline constexpr size_t kConnectionsPerPage = 2'000;
struct ListConnectionsRequest {
  uint64_t first_id = 0;
  std::vector<std::string> required_features = {};
};
struct ListConnectionsReply {
  std::vector<ConnectionInfo> connections;          // of this broker, in order of id
  uint64_t next_id = 0;                             // 0 on the last page
  std::vector<ThrottledClientInfo> throttled = {};  // on the first page
};

struct CloseConnectionRequest {
  NodeId node;
  uint64_t id = 0;
  std::vector<std::string> required_features = {};
};
struct CloseConnectionReply {
  std::optional<ConnectionInfo> connection;  // absent if there is no such connection
};

struct WhoAmIRequest {
  std::vector<std::string> required_features = {};
};
struct WhoAmIReply {
  Identity identity;
  bool super_user = false;
  AuthenticationMode mode = AuthenticationMode::kOff;
  std::vector<std::string> tags = {};
  AnonymousRights anonymous_rights = AnonymousRights::kAll;
};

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
  virtual void CreateUser(RequestContext context, CreateUserRequest request,
                          Done<UserInfo> reply) = 0;
  virtual void AlterUser(RequestContext context, AlterUserRequest request,
                         Done<UserInfo> reply) = 0;
  virtual void DeleteUser(RequestContext context, DeleteUserRequest request,
                          Done<DeleteUserReply> reply) = 0;
  virtual void ListUsers(RequestContext context, ListUsersRequest request,
                         Done<ListUsersReply> reply) = 0;
  virtual void CreateAcls(RequestContext context, CreateAclsRequest request,
                          Done<CreateAclsReply> reply) = 0;
  virtual void DeleteAcls(RequestContext context, DeleteAclsRequest request,
                          Done<DeleteAclsReply> reply) = 0;
  virtual void ListAcls(RequestContext context, ListAclsRequest request,
                        Done<ListAclsReply> reply) = 0;
  virtual void AlterQuota(RequestContext context, AlterQuotaRequest request, Done<Quota> reply) = 0;
  virtual void ListQuotas(RequestContext context, ListQuotasRequest request,
                          Done<ListQuotasReply> reply) = 0;
  virtual void AlterPermission(RequestContext context, AlterPermissionRequest request,
                               Done<AlterPermissionReply> reply) = 0;
  virtual void ListPermissions(RequestContext context, ListPermissionsRequest request,
                               Done<ListPermissionsReply> reply) = 0;
  virtual void AlterLimit(RequestContext context, AlterLimitRequest request,
                          Done<AlterLimitReply> reply) = 0;
  virtual void ListLimits(RequestContext context, ListLimitsRequest request,
                          Done<ListLimitsReply> reply) = 0;
  virtual void WhoAmI(RequestContext context, WhoAmIRequest request, Done<WhoAmIReply> reply) = 0;
  virtual void ListConnections(RequestContext context, ListConnectionsRequest request,
                               Done<ListConnectionsReply> reply) = 0;
  // INVALID_REQUEST if the request names another broker.
  virtual void CloseConnection(RequestContext context, CloseConnectionRequest request,
                               Done<CloseConnectionReply> reply) = 0;

  // Changes need Alter on the cluster. Creating an existing one succeeds.
  virtual void CreateVirtualHost(RequestContext context, CreateVirtualHostRequest request,
                                 Done<CreateVirtualHostReply> reply) = 0;
  // Without Describe on the cluster, it lists "/" and those in which the user has a right.
  virtual void ListVirtualHosts(RequestContext context, ListVirtualHostsRequest request,
                                Done<ListVirtualHostsReply> reply) = 0;
  // Deletes it and its ACLs in one step, and answers once its queues and routes are removed.
  virtual void DeleteVirtualHost(RequestContext context, DeleteVirtualHostRequest request,
                                 Done<DeleteVirtualHostReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SECURITY_SERVICE_H_
