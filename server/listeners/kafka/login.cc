#include "server/listeners/kafka/login.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/api/used_rights.h"

namespace varve::server::kafka {
namespace {

constexpr char kPlainMechanism[] = "PLAIN";
constexpr char kBearerMechanism[] = "OAUTHBEARER";
constexpr char kScramSha256Mechanism[] = "SCRAM-SHA-256";
constexpr char kScramSha512Mechanism[] = "SCRAM-SHA-512";

// False while the broker is starting, because it may yet learn that the cluster checks logins.
bool LoginsAreOff(Security* security) {
  return security == nullptr ||
         (security->authenticator().ready() && security->mode() == AuthenticationMode::kOff);
}

}  // namespace

Login::Login(const Services& services, const Clock& clock, std::shared_ptr<Executor> executor,
             LoginPeer peer, Nanos lifetime)
    : security_(services.security),
      gate_(services.gate),
      clock_(clock),
      executor_(std::move(executor)),
      certificate_name_(std::move(peer.certificate_name)),
      lifetime_(lifetime) {
  context_.listener = "kafka";
  context_.origin = std::move(peer.origin);
  context_.listener_throttles = true;
  if (security_ != nullptr && security_->RequiresLogin(context_.origin)) deadline_ = peer.deadline;
}

bool Login::trusted() const {
  if (security_ == nullptr || accepted_ || !security_->RequiresLogin(context_.origin)) return true;
  // The certificate of a deleted user still passes the TLS handshake.
  return security_->authenticator().KnowsCertificate(certificate_name_);
}

std::vector<std::string> Login::Mechanisms() const {
  if (LoginsAreOff(security_)) return {};
  std::vector<std::string> offered = {kScramSha512Mechanism, kScramSha256Mechanism};
  if (security_->authenticator().AcceptsPasswords(context_)) offered.emplace_back(kPlainMechanism);
  if (!context_.origin.tls && !context_.origin.loopback) return offered;
  if (security_->authenticator().accepts_tokens()) offered.emplace_back(kBearerMechanism);
  return offered;
}

int64_t Login::SessionLifetimeMs() const {
  const int64_t configured = lifetime_ / kMillisecond;
  if (context_.identity.token == nullptr) return configured;
  const TokenClaimsRef claims = context_.identity.token->claims();
  const WallTime now = clock_.Wall();
  const WallTime end = claims->expires_at > now ? claims->expires_at : claims->valid_until;
  const int64_t left = std::max<int64_t>(end - now, 1);
  return configured > 0 ? std::min(configured, left) : left;
}

absl::Status Login::Audited(absl::Status failure) const {
  security_->Audit(AuditKind::kLoginFailed, context_, "sasl", MessageOf(failure));
  return failure;
}

absl::Status Login::Begin(std::string_view mechanism, bool raw_tokens) {
  if (LoginsAreOff(security_))
    return MakeError(Reason::UNSUPPORTED_FEATURE,
                     "the client asked for SASL, and security.authentication is off; ",
                     HowToTurnLoginsOn(security_));
  if (exchange_ || (accepted_ && context_.identity.method == LoginMethod::kAnonymous))
    return Audited(
        MakeError(Reason::INVALID_REQUEST, "SaslHandshake must come before any other request"));
  std::unique_ptr<ScramExchange> scram;
  const bool bearer = mechanism == kBearerMechanism;
  if (mechanism == kScramSha256Mechanism || mechanism == kScramSha512Mechanism) {
    scram = security_->authenticator().StartScram(context_, mechanism == kScramSha256Mechanism
                                                                ? ScramMechanism::kSha256
                                                                : ScramMechanism::kSha512);
  } else if (bearer && !security_->authenticator().accepts_tokens()) {
    return Audited(MakeError(Reason::UNSUPPORTED_FEATURE,
                             "SASL OAUTHBEARER requires the setting security.oidc.issuer"));
  } else if (!bearer && mechanism != kPlainMechanism) {
    return Audited(MakeError(Reason::UNSUPPORTED_FEATURE, "the SASL mechanism ",
                             QuoteText(mechanism, 32), " is not supported"));
  } else if (bearer ? !context_.origin.tls && !context_.origin.loopback
                    : !security_->authenticator().AcceptsPasswords(context_)) {
    // Refusing the mechanism keeps the client from sending its password.
    return Audited(MakeError(Reason::TLS_REQUIRED, "SASL ", mechanism,
                             " requires TLS: set the client's security.protocol to "
                             "SASL_SSL, or use SCRAM"));
  }
  exchange_ = Exchange{raw_tokens, std::move(scram), bearer};
  if (!deadline_) deadline_ = clock_.Now() + kSaslExchangeTimeout;
  return absl::OkStatus();
}

void Login::Step(std::string_view token, TokenDone done) {
  if (!exchange_)
    return done(MakeError(Reason::INVALID_REQUEST, "SaslAuthenticate must follow SaslHandshake"));
  if (!security_->authenticator().ready()) return StepWhenReady(token, std::move(done));
  if (exchange_->bearer) return StepBearer(token, std::move(done));
  if (token.size() > kMaxLoginMessageBytes)
    return done(Audited(MakeError(Reason::UNAUTHENTICATED, "the SASL message has ", token.size(),
                                  " bytes, more than ", kMaxLoginMessageBytes)));
  if (exchange_->scram == nullptr) return StepPlain(token, std::move(done));
  StepScram(token, std::move(done));
}

// librdkafka reports a connection that ends during SASL as a failed login, so the login waits.
void Login::StepWhenReady(std::string_view token, TokenDone done) {
  constexpr Nanos kReadinessInterval = 50 * kMillisecond;
  constexpr Nanos kLongestWaitForUsers = 60 * kSecond;
  const MonoTime now = clock_.Now();
  if (!waiting_since_) waiting_since_ = now;
  if (now - *waiting_since_ > kLongestWaitForUsers || token.size() > 2 * kMaxTokenBytes)
    return done(
        MakeError(Reason::STARTING, "the broker is starting and does not know its users yet"));
  deadline_ = now + kSaslExchangeTimeout;
  held_step_ =
      std::make_shared<Task>([this, kept = std::string(token), done = std::move(done)]() mutable {
        Step(kept, std::move(done));
      });
  executor_->RunAt(now + kReadinessInterval, [weak = std::weak_ptr(held_step_)] {
    if (const std::shared_ptr<Task> step = weak.lock()) std::exchange(*step, nullptr)();
  });
}

void Login::StepScram(std::string_view token, TokenDone done) {
  absl::StatusOr<std::string> reply = exchange_->scram->Step(token);
  if (const Nanos delay = reply.ok() ? 0 : exchange_->scram->failure_delay(); delay > 0) {
    held_failure_ = std::make_shared<Task>(
        [failure = reply.status(), done = std::move(done)]() mutable { done(failure); });
    executor_->RunAt(clock_.Now() + delay, [weak = std::weak_ptr(held_failure_)] {
      if (const std::shared_ptr<Task> answer = weak.lock()) std::exchange(*answer, nullptr)();
    });
    return;
  }
  const std::optional<Identity> identity = exchange_->scram->identity();
  if (!reply.ok() || !identity) return done(std::move(reply));
  done(Complete(*identity, *std::move(reply)));
}

void Login::StepPlain(std::string_view token, TokenDone done) {
  absl::StatusOr<PasswordLogin> password = ParseSaslPlain(token);
  if (!password.ok()) return done(Audited(password.status()));
  security_->authenticator().CheckPassword(context_, *std::move(password),
                                           CompleteLater(std::move(done)));
}

// A refusal is the error of this request, without the RFC's extra round: clients show its text.
void Login::StepBearer(std::string_view message, TokenDone done) {
  const absl::StatusOr<OauthBearerMessage> bearer = ParseOauthBearer(message);
  if (!bearer.ok()) return done(Audited(bearer.status()));
  exchange_->authorization_id = bearer->authorization_id;
  security_->authenticator().CheckToken(context_, bearer->token, CompleteLater(std::move(done)));
}

Authenticator::Done Login::CompleteLater(TokenDone done) {
  return [this, executor = executor_,
          done = std::move(done)](absl::StatusOr<Identity> identity) mutable {
    executor->Post([this, identity = std::move(identity), done = std::move(done)]() mutable {
      if (!ended_) done(Complete(identity, ""));
    });
  };
}

absl::StatusOr<std::string> Login::Complete(const absl::StatusOr<Identity>& identity,
                                            std::string reply) {
  if (!identity.ok()) return identity.status();
  if (const std::string& id = exchange_->authorization_id;
      !id.empty() && id != identity->user && StrCat(kTokenUserPrefix, id) != identity->user)
    return Audited(MakeError(Reason::UNAUTHENTICATED, "the authorization id names another user"));
  if (accepted_ && identity->user != context_.identity.user)
    return Audited(MakeError(Reason::UNAUTHENTICATED, "a connection of user ",
                             QuoteText(context_.identity.user), " cannot re-authenticate as ",
                             QuoteText(identity->user)));
  VARVE_RETURN_IF_ERROR(Accept(*identity));
  exchange_.reset();
  if (lifetime_ > 0) expiry_ = clock_.Now() + lifetime_;
  return reply;
}

absl::Status Login::Accept(Identity identity) {
  if (context_.identity.token != nullptr) {
    VARVE_RETURN_IF_ERROR(RenewToken(context_, identity));
  } else {
    context_.identity = std::move(identity);
  }
  UsedRights::Track(security_, &context_);
  checked_revision_.reset();
  if (!accepted_) {
    VARVE_ASSIGN_OR_RETURN(connection_permit_, security_->quotas().OpenConnection(context_));
  }
  accepted_ = true;
  deadline_.reset();
  return absl::OkStatus();
}

absl::Status Login::AcceptWithoutSasl() {
  if (!certificate_name_.empty() && !LoginsAreOff(security_)) {
    VARVE_ASSIGN_OR_RETURN(Identity identity, security_->authenticator().CheckCertificate(
                                                  context_, certificate_name_));
    return Accept(std::move(identity));
  }
  // A Kafka client gives up after a denial, but tries again after a disconnect.
  if (security_->RestrictsAnonymous(context_.identity) && !security_->authenticator().ready())
    return MakeError(Reason::STARTING, "the broker has not read its ACLs yet");
  if (!security_->RequiresLogin(context_.origin)) return Accept({});
  return Audited(MakeError(Reason::UNAUTHENTICATED,
                           "the client has not logged in: set its security.protocol to SASL_SSL or "
                           "SASL_PLAINTEXT, or give it a certificate"));
}

absl::Status Login::CheckRevocation() {
  // A token may expire during its renewal, which has a deadline of its own.
  if (context_.identity.token != nullptr)
    return exchange_ ? absl::OkStatus() : security_->CheckIdentity(context_.identity);
  const uint64_t revision = security_->revision();
  if (checked_revision_ == revision) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(security_->CheckIdentity(context_.identity));
  checked_revision_ = revision;
  return absl::OkStatus();
}

absl::Status Login::AdmitRequest() {
  if (security_ == nullptr) return absl::OkStatus();
  if (exchange_)
    return Audited(MakeError(Reason::UNAUTHENTICATED,
                             "the client sent another request during its SASL exchange"));
  if (!accepted_) VARVE_RETURN_IF_ERROR(AcceptWithoutSasl());
  if (expiry_ && clock_.Now() > *expiry_)
    return MakeError(Reason::UNAUTHENTICATED,
                     "the client did not re-authenticate within kafka.reauthenticate_after");
  return CheckRevocation();
}

absl::Status Login::Check(MonoTime now) {
  if (deadline_ && now > *deadline_) {
    // A client with a certificate may open a connection long before it has a request.
    if (!exchange_ && !certificate_name_.empty()) return AcceptWithoutSasl();
    return MakeError(Reason::DEADLINE_EXCEEDED, "the client did not log in within the time limit");
  }
  return accepted_ ? CheckRevocation() : absl::OkStatus();
}

absl::Status Login::CheckUsedRights() const { return UsedRights::Check(gate_, context_); }

void Login::End() {
  ended_ = true;
  held_failure_.reset();
  held_step_.reset();
  exchange_.reset();
  connection_permit_.reset();
}

}  // namespace varve::server::kafka
