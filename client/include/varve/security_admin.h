// SecurityAdmin: users, their passwords, ACLs, quotas and connections.
#ifndef VARVE_SECURITY_ADMIN_H_
#define VARVE_SECURITY_ADMIN_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/cluster_status.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

struct NewUser {
  std::string name;
  std::optional<std::string> password = {};  // absent: the user logs in with a certificate
  bool super_user = false;                   // has every right, whatever the ACLs say
};

// All parts take effect together or not at all; removals come first.
struct UserChange {
  std::optional<std::string> set_password = {};    // replaces every credential
  std::optional<std::string> add_password = {};    // adds a credential; a user can have two
  std::optional<uint64_t> remove_credential = {};  // the id of a credential
  bool remove_old_credentials = false;             // keeps only the newest
  std::optional<bool> super_user = {};
};

struct UserDescription {
  // One password. The cluster stores only salted verifiers of it.
  struct Credential {
    uint64_t id = 0;
    int64_t created_ms = 0;
    std::vector<std::string> mechanisms = {};  // "SCRAM-SHA-256", "SCRAM-SHA-512"
  };
  std::string name;
  bool super_user = false;
  int64_t created_ms = 0;
  std::vector<Credential> credentials = {};  // oldest first
};

enum class AclResource { kTopic = 1, kGroup, kTransactionalId, kCluster, kQueue, kExchange };

// Kafka's operations, with Kafka's numbers.
enum class AclOperation {
  kAll = 2,
  kRead,
  kWrite,
  kCreate,
  kDelete,
  kAlter,
  kDescribe,
  kClusterAction,
  kDescribeConfigs,
  kAlterConfigs,
  kIdempotentWrite,
};

// An operation is permitted if an ACL allows it and none denies it.
struct AclEntry {
  std::string user;  // "*" for every user; the user need not exist
  AclResource resource = AclResource::kTopic;
  std::string name = {};  // "*" for every resource of the kind; may be empty for the cluster
  bool prefixed = false;  // applies to every name that begins with `name`
  AclOperation operation = AclOperation::kDescribe;
  bool deny = false;
  std::string host = "*";  // the client's IP address
  // Only for queues and exchanges. Empty is "/", and "*" is every virtual host.
  std::string virtual_host = {};
  bool operator==(const AclEntry&) const = default;
};

// An absent field matches every ACL.
struct AclSelector {
  std::optional<std::string> user = {};
  std::optional<AclResource> resource = {};
  std::optional<std::string> name = {};
  std::optional<bool> prefixed = {};
  std::optional<AclOperation> operation = {};
  std::optional<bool> deny = {};
  std::optional<std::string> host = {};
  bool match = false;  // selects the ACLs that apply to `name`, including prefixes and "*"
  // Selects ACLs of queues and exchanges. If it is absent and `name` is set, it is "/".
  std::optional<std::string> virtual_host = {};
};

// Limits of a user, a client id or both on each broker. Each of the two is a name, "*" for the
// default, or empty. For a value of 0, that of the default applies, or no limit.
struct UserQuota {
  std::string user;
  uint64_t produce_bytes_per_second = 0;
  uint64_t consume_bytes_per_second = 0;
  uint64_t connections = 0;
  std::string client_id = {};
};

// An absent value stays as it is, and 0 removes it.
struct QuotaChange {
  std::optional<uint64_t> produce_bytes_per_second = {};
  std::optional<uint64_t> consume_bytes_per_second = {};
  std::optional<uint64_t> connections = {};
  bool validate_only = false;
};

struct ConnectionDescription {
  uint32_t node = 0;
  uint64_t id = 0;          // unique on its broker
  std::string listener;     // "grpc", "kafka", "amqp", "http", "external_grpc" or "external_kafka"
  std::string address;      // the client's host:port
  std::string user;         // empty until the client has logged in or made a request
  std::string client_name;  // chosen by the client: escape it before you display it
  bool tls = false;
  uint64_t age_ms = 0;
  // As the broker sees them. The rates are averages over the last 5 to 10 seconds.
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  uint64_t received_bytes_per_second = 0;
  uint64_t sent_bytes_per_second = 0;
  uint64_t memory_bytes = 0;      // that the broker holds for it
  std::string virtual_host = {};  // of an open AMQP connection
};

// A client that a byte quota delays on one broker, or has delayed in the last 10 seconds.
struct ThrottledClient {
  uint32_t node = 0;
  std::string protocol;  // "grpc", "kafka", "amqp" or "http"
  std::string address;   // its IP address
  std::string user;
  std::string client_id;  // chosen by the client: escape it before you display it
  std::string quota;      // "produce" or "consume"
  uint64_t quota_bytes_per_second = 0;
  uint64_t delay_ms = 0;  // the sum of its delays since it became throttled
  // Its connections to any broker, as indexes into ConnectionSurvey::connections.
  std::vector<size_t> connections = {};
};

struct ConnectionSurvey {
  std::vector<ConnectionDescription> connections;  // in order of node and id
  std::vector<BrokerStatus> unanswered;
  std::vector<ThrottledClient> throttled = {};
};

struct LoginDescription {
  std::string user;            // "anonymous" without a login
  std::string method;          // "anonymous", "password" or "certificate"
  uint64_t credential_id = 0;  // of the password; otherwise 0
  bool super_user = false;
  std::string authentication;  // the answering broker's mode: "off", "optional" or "required"
};

// Thread-safe. Each call blocks for at most ClientOptions::request_timeout, and fails with
// INVALID_REQUEST in a callback of its Client. A change is not repeated when its outcome is
// unknown. It returns when the answering broker has applied it; the others follow within moments.
//
// Changing users and ACLs requires kAlter on the cluster, and listing them kDescribe. Quotas
// require kAlterConfigs and kDescribeConfigs. Only a super user may create, change or delete a
// super user. Every user may change its own passwords.
class VARVE_API SecurityAdmin {
 public:
  explicit SecurityAdmin(const Client& client);

  // USER_EXISTS, INVALID_CREDENTIAL.
  Result<UserDescription> CreateUser(const NewUser& user);
  // UNKNOWN_USER, UNKNOWN_CREDENTIAL, INVALID_CREDENTIAL, LAST_SUPER_USER.
  Result<UserDescription> AlterUser(std::string_view name, const UserChange& change);
  // Also deletes the user's ACLs and quota. UNKNOWN_USER, LAST_SUPER_USER.
  Status DeleteUser(std::string_view name);
  // UNKNOWN_USER.
  Result<UserDescription> GetUser(std::string_view name);
  // In order of name.
  Result<std::vector<UserDescription>> ListUsers();

  // Creates all or none. An ACL that exists already is no error.
  Status CreateAcls(const std::vector<AclEntry>& acls);
  // Returns the ACLs that were deleted.
  Result<std::vector<AclEntry>> DeleteAcls(const std::vector<AclSelector>& selectors);
  Result<std::vector<AclEntry>> ListAcls(const AclSelector& selector = {});

  // Returns the quota after the change. A quota with a client id has no limit of connections.
  Result<UserQuota> AlterQuota(std::string_view user, const QuotaChange& change,
                               std::string_view client_id = {});
  Result<std::vector<UserQuota>> ListQuotas();

  // The client connections of all brokers. Requires kDescribe on the cluster.
  Result<ConnectionSurvey> ListConnections();
  // Resets a connection and returns it, or nothing if there is none. Requires kAlter.
  Result<std::optional<ConnectionDescription>> CloseConnection(uint32_t node, uint64_t id);

  // How the cluster sees this client. It requires no right.
  Result<LoginDescription> WhoAmI();

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_SECURITY_ADMIN_H_
