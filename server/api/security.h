// Security: logins, rights, quotas and the audit log, as every listener uses them.
// docs/internals/security.md describes the model.
#ifndef VARVE_SERVER_API_SECURITY_H_
#define VARVE_SERVER_API_SECURITY_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/metric_cells.h"
#include "server/api/access.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/request_context.h"

namespace varve::server {

enum class ScramMechanism : uint8_t { kSha256 = 1, kSha512 = 2 };  // Kafka's numbers

inline constexpr size_t kMaxUserNameBytes = 128;
inline constexpr size_t kMaxPasswordBytes = 1024;
// Of one SASL message or `authorization` header.
inline constexpr size_t kMaxLoginMessageBytes = 4096;

struct PasswordLogin {
  std::string user;
  std::string password;
};
// RFC 4616. UNAUTHENTICATED if it is malformed, or if its authorization id names another user.
absl::StatusOr<PasswordLogin> ParseSaslPlain(std::string_view message);
// The value of an `authorization` header: "Basic " and base64 of "user:password". UNAUTHENTICATED.
absl::StatusOr<PasswordLogin> ParseBasicAuthorization(std::string_view header);

// The server's side of one SCRAM login (RFC 5802). Thread-compatible. Its steps are cheap.
class ScramExchange {
 public:
  virtual ~ScramExchange() = default;
  // Takes the client's first or final message and returns the server's. An error ends the exchange.
  virtual absl::StatusOr<std::string> Step(std::string_view message) = 0;
  // Set once the second Step has succeeded.
  [[nodiscard]] virtual const std::optional<Identity>& identity() const = 0;
  // How long the listener should hold back the error of the last Step. That slows a client with an
  // outdated password down, so that it does not use up the attempts of its neighbours.
  [[nodiscard]] virtual Nanos failure_delay() const = 0;
};

// Turns credentials into an Identity. Of `connection` it reads `listener`, `origin` and
// `identity`: a connection that has proved a user's password may do so again without a limit. It
// counts, rate-limits and audits failures itself. The text of an error may be sent to the client:
//   UNAUTHENTICATED   the same text for a wrong password and an unknown user
//   LOGIN_THROTTLED   too many failures from this address; the credential was not looked at
//   TLS_REQUIRED      a password on a connection for which AcceptsPasswords is false
//   STARTING          the broker has not read its users yet; OVERLOADED: too many checks wait
// Thread-safe.
class Authenticator {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<Identity>)>;
  virtual ~Authenticator() = default;

  // False while every login fails with STARTING.
  [[nodiscard]] virtual bool ready() const = 0;
  // Whether the connection has TLS, is on loopback, or may do without both by a setting.
  [[nodiscard]] virtual bool AcceptsPasswords(const RequestContext& connection) const = 0;
  // The outcome, if it is known without key derivation: after the first use of a password it is.
  // Takes a few microseconds. Otherwise call CheckPassword.
  virtual std::optional<absl::StatusOr<Identity>> TryPassword(const RequestContext& connection,
                                                              const PasswordLogin& login) = 0;
  // Derives the key on a worker thread, and never blocks. `done` runs once, on a worker or within
  // the call; it is dropped if the broker is destroyed first. It calls TryPassword itself.
  virtual void CheckPassword(const RequestContext& connection, PasswordLogin login, Done done) = 0;
  // Whether the broker has an OpenID Connect provider.
  [[nodiscard]] virtual bool accepts_tokens() const = 0;
  // Checks a JWT. The error names the cause; it is UNAVAILABLE if the provider's keys are needed
  // and cannot be fetched. `done` runs as for CheckPassword. The listener must call
  // Security::CheckIdentity at least once a second, and end the session when that fails.
  virtual void CheckToken(const RequestContext& connection, std::string_view token, Done done) = 0;
  // Allowed on any transport. The exchange must not outlive the broker.
  virtual std::unique_ptr<ScramExchange> StartScram(const RequestContext& connection,
                                                    ScramMechanism mechanism) = 0;
  // `claim` is what the TLS layer says of a verified client certificate. Its user must exist, and
  // no user of that name may have been deleted since the certificate was issued.
  virtual absl::StatusOr<Identity> CheckCertificate(const RequestContext& connection,
                                                    std::string_view claim) = 0;
  // Whether CheckCertificate would succeed. It counts and audits nothing.
  [[nodiscard]] virtual bool KnowsCertificate(std::string_view claim) const = 0;
};

// Undoes a registration when it is destroyed. It must not outlive the broker.
class Registration {
 public:
  virtual ~Registration() = default;
};

enum class Traffic : uint8_t {
  kProduce,
  kConsume,
  // Producers whose requests are stored even while their quota is in debt. They count against the
  // quota of kProduce. The other producers do not wait for all of the debt that these build: they
  // run at half the rate until it is paid.
  kProduceAhead,
};

// Quotas apply to users and client ids on each broker. Listeners and services use the byte quotas
// through Throttle. Thread-safe.
class Quotas {
 public:
  virtual ~Quotas() = default;
  // The quota in bytes per second; 0: none.
  [[nodiscard]] virtual uint64_t Rate(const Identity& identity, std::string_view client_id,
                                      Traffic traffic) const = 0;
  // Counts the bytes, and returns the debt: the time until all counted bytes are paid for. Zero
  // bytes only ask for the debt.
  virtual Nanos Charge(const Identity& identity, std::string_view client_id, Traffic traffic,
                       size_t bytes) = 0;
  // Lets the transfers that wait for a debt start one by one, in the order of `since`. Returns 0 to
  // the one that may start, and to the others how long to wait. They must ask again within
  // kQuotaRecheck to keep their place. A turn ends with the next charge, or times out.
  virtual Nanos TakeTurn(const Identity& identity, std::string_view client_id, Traffic traffic,
                         MonoTime since) = 0;
  // Call it after a login, and keep the result (which may be null) while the connection is open.
  // QUOTA_EXCEEDED, which is audited.
  virtual absl::StatusOr<std::unique_ptr<Registration>> OpenConnection(
      const RequestContext& connection) = 0;
};
inline constexpr Nanos kMaxThrottle = 10 * kSecond;
// How often a waiting transfer checks whether its quota was raised or the broker is stopping.
inline constexpr Nanos kQuotaRecheck = 500 * kMillisecond;
// The deadline of a gRPC call under a quota may be this long.
inline constexpr Nanos kLongestQuotaWait = 600 * kSecond;

enum class AuditKind : uint8_t {
  kLoginFailed,
  kDenied,
  kChange,
  // A change that tools make, and that applications also make all the time. It is written as
  // kChange, and equal events only once a minute.
  kRoutineChange,
};

struct SecurityMetrics {
  Counter logins;  // Password checks that derived a key, SCRAM exchanges and certificates.
  Counter failed_logins, throttled_logins, denials;
  Counter throttled_requests, throttle_milliseconds, refused_connections;
  Counter audit_events, audit_events_dropped;
};

// What a user's tags allow with the policies of a virtual host.
enum class PolicyRight : uint8_t { kNone, kList, kChange };

class ConnectionRegistry;

// Thread-safe. Listeners authorise requests through the Gate, which calls this.
class Security {
 public:
  virtual ~Security() = default;

  // Of the main listeners. If it is kOff, it is so on all listeners. It changes with the cluster's
  // setting and with its first super user, so ask at each login. Until the Authenticator is ready,
  // it may be weaker than the cluster's.
  [[nodiscard]] virtual AuthenticationMode mode() const = 0;
  // False while every client has every right, whatever its credentials.
  [[nodiscard]] virtual bool checks_rights() const = 0;
  // For a gRPC or HTTP client that sends credentials while the mode is kOff. It is anonymous,
  // unless the cluster checks rights and it proves to be a super user. `done` runs as for
  // CheckPassword, and gets STARTING until the broker knows the cluster's mode.
  virtual void LogInWhileOff(const RequestContext& connection, std::string_view authorization,
                             std::string_view certificate_name, Authenticator::Done done) = 0;
  // SECURITY_DISABLED, with the way to go on, while the cluster refuses ordinary users and ACLs.
  [[nodiscard]] virtual absl::Status CheckUsersAreEnforced() const = 0;
  // Whether the listener through which a client came refuses anonymous clients.
  [[nodiscard]] virtual bool RequiresLogin(const ClientOrigin& origin) const = 0;
  // Whether the identity is anonymous, and has only the rights that ACLs give it.
  [[nodiscard]] virtual bool RestrictsAnonymous(const Identity& identity) const = 0;
  [[nodiscard]] virtual MainPolicy main_policy() const = 0;
  // Absent if this broker has no external listener.
  [[nodiscard]] virtual std::optional<ExternalPolicy> external_policy() const = 0;
  virtual Authenticator& authenticator() = 0;
  virtual Quotas& quotas() = 0;
  virtual SecurityMetrics& metrics() = 0;

  // UNAUTHENTICATED if the user or its credential has been removed, if its token has expired, or if
  // the identity is anonymous and authentication is required. Audits nothing.
  [[nodiscard]] virtual absl::Status CheckIdentity(const Identity& identity) const = 0;
  // The same, by the rule of the caller's listener.
  [[nodiscard]] virtual absl::Status CheckCaller(const RequestContext& context) const = 0;
  // Whether the identity is valid and its ACLs, permissions or tags allow the operation. An ACL
  // that denies it wins. Audits nothing.
  [[nodiscard]] virtual bool Allows(const RequestContext& context, Operation operation,
                                    const Resource& resource) const = 0;
  // Whether they allow the operation on at least one resource of the kind.
  [[nodiscard]] virtual bool AllowsAny(const RequestContext& context, Operation operation,
                                       Resource::Kind kind) const = 0;
  // Whether they allow it on every resource whose name begins with that of `prefix`.
  [[nodiscard]] virtual bool AllowsEvery(const RequestContext& context, Operation operation,
                                         const Resource& prefix) const = 0;
  // Decides for work that the broker does on behalf of a user who need not be connected. `address`
  // is where the user asked for it. False if the user no longer exists. Audits nothing.
  [[nodiscard]] virtual bool AllowsUser(std::string_view user, std::string_view address,
                                        Operation operation, const Resource& resource) const = 0;
  // Whether the user has a permission in the virtual host, or ACLs allow it something there.
  [[nodiscard]] virtual bool AllowsVirtualHost(const RequestContext& context,
                                               std::string_view name) const = 0;
  // False if a topic permission keeps the user from publishing (Write) or binding (Read) with this
  // key. The exchange is a topic exchange in the context's virtual host. Audits nothing.
  [[nodiscard]] virtual bool AllowsRoutingKey(const RequestContext& context, Operation operation,
                                              std::string_view exchange,
                                              std::string_view key) const = 0;
  [[nodiscard]] virtual bool HasTag(const Identity& identity, std::string_view tag) const = 0;
  // It is at most kList for a user whom an ACL denies something that a policy could do there.
  [[nodiscard]] virtual PolicyRight RightOnPolicies(const RequestContext& context,
                                                    std::string_view virtual_host) const = 0;

  // Count an AMQP connection in the context's virtual host, and one of its channels, until the
  // result is destroyed. QUOTA_EXCEEDED at a limit of the user or the virtual host.
  virtual absl::StatusOr<std::unique_ptr<Registration>> OpenVirtualHost(
      const RequestContext& context) = 0;
  virtual absl::StatusOr<std::unique_ptr<Registration>> OpenChannel(const RequestContext& context,
                                                                    uint16_t number) = 0;
  // The limit max-queues of a virtual host, if it has one.
  [[nodiscard]] virtual std::optional<uint64_t> MaxQueues(std::string_view virtual_host) const = 0;
  // The setting security.allow_plaintext_passwords.
  [[nodiscard]] virtual bool allows_plaintext_passwords() const = 0;

  // The empty name is "/". UNKNOWN_VIRTUAL_HOST.
  [[nodiscard]] virtual absl::StatusOr<queues::VirtualHost> FindVirtualHost(
      std::string_view name) const = 0;
  // Whether the virtual host's default queue type is quorum.
  [[nodiscard]] virtual bool HasQuorumQueuesByDefault(std::string_view name) const = 0;
  // "/" first, then in order of name.
  [[nodiscard]] virtual std::vector<queues::VirtualHost> VirtualHosts() const = 0;
  // False for a virtual host whose creation has not reached this broker yet.
  [[nodiscard]] virtual bool WasDeleted(const queues::VirtualHost& host) const = 0;
  [[nodiscard]] virtual bool HasDeletedVirtualHosts() const = 0;

  // Grows whenever users, ACLs, quotas, virtual hosts or the mode change here. One atomic load.
  [[nodiscard]] virtual uint64_t revision() const = 0;
  // Runs `changed` after each such change, on a shard. It must be quick and must not call Watch or
  // destroy a Registration: post to your own thread, and there call CheckIdentity and
  // Gate::Authorize for what is open. The Registration's destructor waits for a running call.
  [[nodiscard]] virtual std::unique_ptr<Registration> Watch(Task changed) = 0;

  // Writes an event with the context's user, address and listener, unless it is one of too many
  // refusals. The Authenticator, the Gate and the services audit what they see, so a listener needs
  // this only for a failure of its own, such as a TLS handshake. The texts are escaped here.
  virtual void Audit(AuditKind kind, const RequestContext& context, std::string_view action,
                     std::string_view detail) = 0;

  // Whether an ACL denies the operation to a user as DelegatingUser stores it, or to one of its
  // groups. A missing right is no deny. For the user "*", any user's deny counts. Audits nothing.
  [[nodiscard]] virtual bool DeniesUser(std::string_view user, std::string_view address,
                                        Operation operation, const Resource& resource) const = 0;
  // Shortens such a user by the groups that no ACL names.
  [[nodiscard]] virtual std::string WithoutUnusedGroups(std::string_view user) const = 0;

  virtual ConnectionRegistry& connections() = 0;
};

// True for an anonymous client that has every right or is refused, whatever the ACLs say.
// `security` may be null.
inline bool IsExemptFromAcls(const Security* security, const Identity& identity) {
  return identity.method == LoginMethod::kAnonymous &&
         (security == nullptr || !security->RestrictsAnonymous(identity));
}

// For the refusal of a login while the mode is kOff. `security` may be null.
inline std::string_view HowToTurnLoginsOn(const Security* security) {
  return security != nullptr && !security->checks_rights() &&
                 !security->CheckUsersAreEnforced().ok()
             ? "logins begin with the first super user: 'varve user create admin --super-user'"
             : "set it to optional or required to let users log in";
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SECURITY_H_
