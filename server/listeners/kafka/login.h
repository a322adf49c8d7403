// Login: the identity of one Kafka connection, and the SASL exchange that establishes it.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_LOGIN_H_
#define VARVE_SERVER_LISTENERS_KAFKA_LOGIN_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/request_context.h"
#include "server/api/security.h"
#include "server/api/services.h"

namespace varve::server::kafka {

// The largest request of a client that has yet to prove who it is.
inline constexpr size_t kMaxRequestBytesBeforeLogin = 16 * 1024;
// For the SASL exchange of a client that could be served without it, or that has logged in before.
inline constexpr Nanos kSaslExchangeTimeout = 10 * kSecond;

// What the transport knows of the client.
struct LoginPeer {
  ClientOrigin origin = {};
  std::string certificate_name = {};
  MonoTime deadline = {};  // For the login, if one is required.
};

// A client that begins with SASL is the user that it proves to be. Any other client is the user of
// its certificate, or anonymous. SASL may be repeated to re-authenticate the same user. Every error
// means that the connection must close. Use it on the connection's executor only.
class Login {
 public:
  using TokenDone = absl::AnyInvocable<void(absl::StatusOr<std::string> reply)>;

  // A SASL login must be repeated after `lifetime`, unless that is 0.
  Login(const Services& services, const Clock& clock, std::shared_ptr<Executor> executor,
        LoginPeer peer, Nanos lifetime);

  // Holds the listener, the origin and the identity.
  [[nodiscard]] const RequestContext& context() const { return context_; }
  // Whether the limits for unknown clients no longer apply.
  [[nodiscard]] bool trusted() const;
  // Empty while authentication is off.
  [[nodiscard]] std::vector<std::string> Mechanisms() const;
  [[nodiscard]] bool exchanging() const { return exchange_.has_value(); }
  // After SaslHandshake version 0, the frames are bare SASL tokens.
  [[nodiscard]] bool expects_raw_token() const { return exchange_ && exchange_->raw; }

  // The time within which the client must re-authenticate; 0: never.
  [[nodiscard]] int64_t SessionLifetimeMs() const;

  // Begins an exchange. Fails with UNSUPPORTED_FEATURE or TLS_REQUIRED for a mechanism that is not
  // offered, and with INVALID_REQUEST at the wrong time.
  absl::Status Begin(std::string_view mechanism, bool raw_tokens);
  // Takes the client's next token. `done` runs on the executor, possibly within the call, and must
  // keep this object alive. It is dropped if End is called first.
  void Step(std::string_view token, TokenDone done);

  // Call it before each request that needs a login.
  absl::Status AdmitRequest();
  // Call it every second. Fails if the login is overdue or has been revoked.
  absl::Status Check(MonoTime now);
  // Fails, once for each, if the user has lost a right that this connection has used.
  absl::Status CheckUsedRights() const;
  // Releases what must not outlive the broker.
  void End();

 private:
  struct Exchange {
    bool raw = false;
    std::unique_ptr<ScramExchange> scram;  // Null for PLAIN and OAUTHBEARER.
    bool bearer = false;
    std::string authorization_id = {};  // Of OAUTHBEARER.
  };

  void StepPlain(std::string_view token, TokenDone done);
  void StepWhenReady(std::string_view token, TokenDone done);
  void StepScram(std::string_view token, TokenDone done);
  void StepBearer(std::string_view message, TokenDone done);
  Authenticator::Done CompleteLater(TokenDone done);
  absl::StatusOr<std::string> Complete(const absl::StatusOr<Identity>& identity, std::string reply);
  absl::Status AcceptWithoutSasl();
  absl::Status Accept(Identity identity);
  absl::Status CheckRevocation();
  absl::Status Audited(absl::Status failure) const;

  Security* const security_;  // May be null.
  const Gate& gate_;
  const Clock& clock_;
  const std::shared_ptr<Executor> executor_;
  const std::string certificate_name_;
  const Nanos lifetime_;
  RequestContext context_;
  bool accepted_ = false;
  bool ended_ = false;
  std::optional<Exchange> exchange_;
  std::optional<MonoTime> deadline_;  // Of the login or the exchange.
  std::optional<MonoTime> expiry_;
  std::shared_ptr<Task> held_failure_;  // Sends the answer to a failed SCRAM login.
  std::shared_ptr<Task> held_step_;     // Continues a login that waits for the broker to start.
  std::optional<MonoTime> waiting_since_;
  std::optional<uint64_t> checked_revision_;
  std::unique_ptr<Registration> connection_permit_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_LOGIN_H_
