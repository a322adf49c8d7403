// The terms of access control: who a client is, what it does, and to what.
#ifndef VARVE_SERVER_API_ACCESS_H_
#define VARVE_SERVER_API_ACCESS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace varve::server {

inline constexpr std::string_view kAnonymousUser = "anonymous";
// Kafka's name for that user, which ACLs and quotas use.
inline constexpr std::string_view kAnonymousPrincipal = "ANONYMOUS";
constexpr std::string_view PrincipalOfUser(std::string_view user) {
  return user == kAnonymousUser ? kAnonymousPrincipal : user;
}

enum class LoginMethod : uint8_t {
  kAnonymous,
  kPassword,  // SASL PLAIN, or HTTP Basic
  kScramSha256,
  kScramSha512,
  kCertificate,
  kInternal,  // The broker acts for itself and has every right. No listener may set this.
  kToken,     // A token of the OpenID Connect provider
};

class TokenSession;

// The result of a login. Only the Authenticator makes one for a user.
struct Identity {
  std::string user = std::string(kAnonymousUser);
  LoginMethod method = LoginMethod::kAnonymous;
  // The id of the credential that the client proved; for a certificate, the id of the user.
  uint64_t credential = 0;
  // Set for LoginMethod::kToken. The copies of an identity share it, so they all see a renewal.
  std::shared_ptr<TokenSession> token = {};
  // The broker that forwarded this anonymous client's call holds it to the ACLs of ANONYMOUS.
  bool held_to_acls = false;
  bool operator==(const Identity&) const = default;
};

// Where a connection comes from. The listener takes this from the socket, never from the client.
struct ClientOrigin {
  // The IP address as inet_ntop writes it, without port or brackets. An IPv4-mapped IPv6 address
  // is written as IPv4.
  std::string address = {};
  bool tls = false;
  bool loopback = false;
  bool external = false;  // The client came through an external listener.
};

// What a broker's external listeners demand of their clients.
struct ExternalPolicy {
  bool requires_login = false;
  bool requires_tls = false;
  bool requires_certificate = false;
};

// Ordered by strictness.
enum class AuthenticationMode : uint8_t {
  kOff,       // Every client is anonymous, with the exception in Security::LogInWhileOff.
  kOptional,  // A client may log in and is then held to its ACLs.
  kRequired,  // Anonymous clients are refused.
};

enum class AnonymousRights : uint8_t { kAll, kAcls, kNone };

// How a broker's main listeners can be reached. MainListenerPolicy in cluster.proto has the
// details.
struct TransportPolicy {
  bool requires_tls = false;
  bool requires_certificate = false;
  bool loopback_only = true;
  bool open_peer_port = false;
};

// What the main listeners demand of their clients.
struct MainPolicy {
  AuthenticationMode mode = AuthenticationMode::kOff;
  AnonymousRights anonymous_rights = AnonymousRights::kAll;
  TransportPolicy transport = {};
};

// Kafka's operations, with Kafka's numbers. The numbers are stored.
enum class Operation : uint8_t {
  kNone = 0,  // No right is needed. In a filter: any operation.
  kAll = 2,   // Only in an ACL.
  kRead = 3,
  kWrite = 4,
  kCreate = 5,
  kDelete = 6,
  kAlter = 7,
  kDescribe = 8,
  kClusterAction = 9,
  kDescribeConfigs = 10,
  kAlterConfigs = 11,
  kIdempotentWrite = 12,
  // No ACL has the next three. Each is one of the above that permissions or tags decide otherwise.
  kSendByName = 64,      // Write on a queue, through the default exchange
  kDescribeAccess = 65,  // Describe on the cluster, to list users and their rights
  kAlterPolicies = 66,   // AlterConfigs on the cluster, to change a policy
};

// The operation that an ACL must name.
constexpr Operation AclOperationOf(Operation operation) {
  if (operation == Operation::kSendByName) return Operation::kWrite;
  if (operation == Operation::kDescribeAccess) return Operation::kDescribe;
  return operation == Operation::kAlterPolicies ? Operation::kAlterConfigs : operation;
}

// A thing that access control grants rights on.
struct Resource {
  // The numbers are stored.
  enum class Kind : uint8_t { kTopic, kGroup, kTransactionalId, kCluster, kQueue, kExchange };
  Kind kind;
  std::string_view name;
  // Of a queue or an exchange. If it is empty, the Gate takes that of the RequestContext.
  std::string_view virtual_host = {};
  bool operator==(const Resource&) const = default;
};
inline constexpr size_t kResourceKindCount = 6;
// The one cluster resource has the name that Kafka's tools send.
inline constexpr Resource kClusterResource = {Resource::Kind::kCluster, "kafka-cluster"};

inline bool HasVirtualHost(Resource::Kind kind) {
  return kind == Resource::Kind::kQueue || kind == Resource::Kind::kExchange;
}
inline bool IsDefaultVirtualHost(std::string_view name) { return name.empty() || name == "/"; }
// As an ACL has it: empty for "/".
inline std::string_view AclVirtualHost(std::string_view name) {
  return IsDefaultVirtualHost(name) ? std::string_view() : name;
}

// For messages and the audit log: the cluster, or queue "jobs" in virtual host "shop".
std::string DescribeResource(const Resource& resource);
// For messages and the audit log: "describe_configs", "transactional_id", "scram-sha-256".
std::string_view NameOf(Operation operation);
std::string_view NameOf(Resource::Kind kind);
std::string_view NameOf(LoginMethod method);
std::string_view NameOf(AuthenticationMode mode);
std::string_view NameOf(AnonymousRights rights);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_ACCESS_H_
