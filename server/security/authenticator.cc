#include "server/security/authenticator.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/certificate_user.h"
#include "server/security/crypto.h"
#include "server/security/revocations.h"
#include "server/security/scram.h"

namespace varve::server {
namespace {

constexpr size_t kServerNonceBytes = 24;

absl::Status WrongPassword(const SecurityStore& store) {
  if (store.Read([](const SecurityData& data) { return data.users.empty(); }))
    return MakeError(Reason::UNAUTHENTICATED,
                     "the cluster has no users yet: create the first with 'varve user create admin "
                     "--super-user', or start a broker with security.admin_password_file");
  return MakeError(Reason::UNAUTHENTICATED, "the user name or the password is wrong");
}

absl::Status LoginThrottled() {
  return MakeError(Reason::LOGIN_THROTTLED, "too many logins from this address have failed");
}

// What a login keeps of its connection: enough for the limiter and the audit log.
RequestContext OriginOnly(const RequestContext& connection) {
  RequestContext kept;
  kept.identity = connection.identity;
  kept.origin = connection.origin;
  kept.listener = connection.listener;
  return kept;
}

absl::StatusOr<uint64_t> UserOfClaim(const SecurityStore& store, std::string_view encoded) {
  const CertificateClaim claim = CertificateClaim::Decode(encoded);
  return store.Read([&claim](const SecurityData& data) {
    return UserOfCertificate(data, claim.user, WallTime(claim.issued_ms));
  });
}

// Whether the connection has logged in with a password of this user.
bool HasProved(const RequestContext& connection, const std::string& user) {
  const Identity& known = connection.identity;
  return known.user == user && known.credential != 0 && known.method != LoginMethod::kCertificate;
}

}  // namespace

absl::Status PasswordNeedsTls(const RequestContext& connection) {
  return MakeError(
      Reason::TLS_REQUIRED, "a password is accepted only over TLS or loopback",
      connection.listener == "grpc" ? "" : ", unless security.allow_plaintext_passwords is set");
}

class StoreAuthenticator::Exchange final : public ScramExchange {
 public:
  Exchange(StoreAuthenticator& owner, const RequestContext& connection, ScramMechanism mechanism)
      : owner_(owner), connection_(OriginOnly(connection)), mechanism_(mechanism) {}

  absl::StatusOr<std::string> Step(std::string_view message) override {
    if (ended_) return MakeError(Reason::UNAUTHENTICATED, "the SCRAM exchange has ended");
    absl::StatusOr<std::string> answer = conversation_ ? Finish(message) : Begin(message);
    ended_ = !answer.ok() || identity_.has_value();
    return answer;
  }
  [[nodiscard]] const std::optional<Identity>& identity() const override { return identity_; }
  [[nodiscard]] Nanos failure_delay() const override {
    const Identity attempt = Attempt(0);
    LoginLimiter& limiter = owner_.limiter_;
    return limiter.FailureDelay(
        limiter.SourceOf(connection_.origin.address, attempt.user, attempt.method));
  }

 private:
  [[nodiscard]] Identity Attempt(uint64_t credential) const {
    const bool sha256 = mechanism_ == ScramMechanism::kSha256;
    return {conversation_ ? conversation_->user : "",
            sha256 ? LoginMethod::kScramSha256 : LoginMethod::kScramSha512, credential};
  }
  [[nodiscard]] std::vector<ScramVerifier> Verifiers() const {
    return owner_.store_.Read([this](const SecurityData& data) {
      return VerifiersToTry(data, conversation_->user, mechanism_);
    });
  }

  absl::StatusOr<std::string> Begin(std::string_view message) {
    VARVE_RETURN_IF_ERROR(owner_.CheckOpen());
    absl::StatusOr<ScramConversation> first = ReadClientFirst(message);
    if (!first.ok()) return owner_.Fail(connection_, Attempt(0), first.status());
    conversation_ = *std::move(first);
    WriteServerFirst(Verifiers().front(), ToBase64(SecretRandomBytes(kServerNonceBytes)),
                     &*conversation_);
    return conversation_->server_first;
  }

  // The verifiers are read again, because a credential may have been removed meanwhile.
  absl::StatusOr<std::string> Finish(std::string_view message) {
    absl::StatusOr<ScramOutcome> outcome = CheckClientFinal(*conversation_, Verifiers(), message);
    if (!outcome.ok()) return owner_.Fail(connection_, Attempt(0), outcome.status());
    VARVE_ASSIGN_OR_RETURN(identity_, owner_.Conclude(connection_, Attempt(outcome->credential)));
    owner_.metrics_.logins.Add();
    return std::move(outcome->server_final);
  }

  StoreAuthenticator& owner_;
  const RequestContext connection_;
  const ScramMechanism mechanism_;
  std::optional<ScramConversation> conversation_;
  std::optional<Identity> identity_;
  bool ended_ = false;
};

StoreAuthenticator::StoreAuthenticator(const Clock& clock, const SecurityStore& store,
                                       WorkPool& workers, AuditLog& audit, SecurityMetrics& metrics,
                                       std::shared_ptr<TokenVerifier> tokens)
    : store_(store),
      workers_(workers),
      audit_(audit),
      metrics_(metrics),
      limiter_(clock),
      cache_key_(SecretRandomBytes(16)),
      tokens_(std::move(tokens)) {}

StoreAuthenticator::~StoreAuthenticator() {
  if (tokens_ != nullptr) tokens_->Stop();
}

absl::Status StoreAuthenticator::CheckOpen() const {
  if (store_.open()) return absl::OkStatus();
  return MakeError(Reason::STARTING, "the broker is starting and does not know its users yet");
}

// The setting is for the clients of other brokers. varve's own never send a password that way.
bool StoreAuthenticator::AcceptsPasswords(const RequestContext& connection) const {
  const std::string& listener = connection.listener;
  return connection.origin.tls || connection.origin.loopback ||
         (store_.rules().plaintext_passwords &&
          (listener == "amqp" || listener == "http" || listener == "kafka"));
}

std::string StoreAuthenticator::CacheKey(const PasswordLogin& login) const {
  return Digest(ScramMechanism::kSha256,
                StrCat(cache_key_, login.user.size(), ":", login.user, login.password));
}

absl::Status StoreAuthenticator::Fail(const RequestContext& connection, const Identity& attempt,
                                      absl::Status why) {
  if (ReasonOf(why) == Reason::LOGIN_THROTTLED) metrics_.throttled_logins.Add();
  audit_.Write(AuditKind::kLoginFailed, connection, attempt.user, NameOf(attempt.method),
               MessageOf(why));
  return why;
}

absl::StatusOr<Identity> StoreAuthenticator::Conclude(const RequestContext& connection,
                                                      Identity attempt) {
  if (attempt.credential != 0 && HasProved(connection, attempt.user)) return attempt;
  const LoginLimiter::Verdict verdict =
      limiter_.Judge(limiter_.SourceOf(connection.origin.address, attempt.user, attempt.method),
                     attempt.credential != 0);
  if (verdict == LoginLimiter::Verdict::kAccepted) return attempt;
  return Fail(connection, attempt,
              verdict == LoginLimiter::Verdict::kWrong ? WrongPassword(store_) : LoginThrottled());
}

std::optional<absl::StatusOr<Identity>> StoreAuthenticator::TryPassword(
    const RequestContext& connection, const PasswordLogin& login) {
  using Outcome = absl::StatusOr<Identity>;
  Identity attempt{login.user, LoginMethod::kPassword, 0};
  if (!AcceptsPasswords(connection))
    return Outcome(Fail(connection, attempt, PasswordNeedsTls(connection)));
  if (absl::Status open = CheckOpen(); !open.ok()) return Outcome(std::move(open));
  // HMAC pads its key with NUL, so a password that ends with NUL would match one that does not.
  if (login.password.size() > kMaxPasswordBytes || login.password.find('\0') != std::string::npos)
    return Conclude(connection, std::move(attempt));

  const std::string key = CacheKey(login);
  bool rejected_before = false;
  AcceptedPassword known;
  {
    const std::lock_guard lock(mutex_);
    if (const auto at = accepted_.find(key); at != accepted_.end()) known = at->second;
    const auto at = rejected_.find(key);
    rejected_before = at != rejected_.end() && at->second == store_.revision();
  }
  attempt.credential = known.credential;
  const auto is_current = [&](const SecurityData& data) {
    const UserValue* user = data.FindLogin(attempt);
    return user != nullptr && user->hash_changes() == known.hash_changes;
  };
  if (attempt.credential != 0 && store_.Read(is_current))
    return Conclude(connection, std::move(attempt));
  attempt.credential = 0;
  // A repeated wrong password is no new guess. If it counted, one client with an old password would
  // lock out the other clients of that user on its host.
  if (rejected_before) return Outcome(Fail(connection, attempt, WrongPassword(store_)));
  if (HasProved(connection, login.user) ||
      !limiter_.Throttled(limiter_.SourceOf(connection.origin.address, login.user)))
    return std::nullopt;
  Conclude(connection, attempt).IgnoreError();
  return Outcome(LoginThrottled());
}

// A failure always derives a key for each mechanism, whether the user exists or not.
absl::StatusOr<Identity> StoreAuthenticator::Derive(const RequestContext& connection,
                                                    const PasswordLogin& login) {
  const uint64_t revision = store_.revision();
  // It is read first, so that the cache never pairs an old password with a newer count.
  const UserValue user = store_.Read([&](const SecurityData& data) {
    const UserValue* found = data.FindUser(login.user);
    return found == nullptr ? UserValue() : *found;
  });
  Identity attempt{login.user, LoginMethod::kPassword, 0};
  for (const ScramMechanism mechanism : kScramMechanisms) {
    const std::vector<ScramVerifier> verifiers = store_.Read(
        [&](const SecurityData& data) { return VerifiersToTry(data, login.user, mechanism); });
    attempt.credential = MatchPassword(verifiers, login.password);
    if (attempt.credential != 0) break;
  }
  const uint64_t by_hash = MatchPasswordHash(user, login.password);
  if (attempt.credential == 0) attempt.credential = by_hash;
  const bool correct = attempt.credential != 0;
  const std::string key = CacheKey(login);
  {
    const std::lock_guard lock(mutex_);
    if (accepted_.size() >= kMaxCachedPasswords) accepted_.clear();
    if (rejected_.size() >= kMaxCachedPasswords) rejected_.clear();
    if (correct) accepted_[key] = {attempt.credential, user.hash_changes()};
    if (!correct) rejected_[key] = revision;
  }
  if (correct) metrics_.logins.Add();
  if (by_hash != 0 && convert_hash_)
    convert_hash_(login, user, [this, key] {
      const std::lock_guard lock(mutex_);
      accepted_.erase(key);
    });
  return Conclude(connection, std::move(attempt));
}

StoreAuthenticator::CheckQueue& StoreAuthenticator::QueueOf(const RequestContext& connection) {
  const bool suspect = limiter_.AddressAtLimit(limiter_.SourceOf(connection.origin.address, ""));
  return suspect ? suspect_checks_ : checks_;
}

void StoreAuthenticator::CheckPassword(const RequestContext& connection, PasswordLogin login,
                                       Done done) {
  if (auto known = TryPassword(connection, login)) return done(*std::move(known));
  CheckQueue& queue = QueueOf(connection);
  if (queue.waiting.fetch_add(1) >= kMaxWaitingChecks) {
    queue.waiting.fetch_sub(1);
    return done(MakeError(Reason::OVERLOADED, kMaxWaitingChecks, " password checks are waiting"));
  }
  workers_.Post(queue.client, [this, &queue, kept = OriginOnly(connection),
                               login = std::move(login), done = std::move(done)]() mutable {
    queue.waiting.fetch_sub(1);
    if (&queue == &checks_ && &QueueOf(kept) != &checks_)
      return CheckPassword(kept, std::move(login), std::move(done));
    // The checks before this one may have filled the cache or reached the limit.
    auto cached = TryPassword(kept, login);
    done(cached ? *std::move(cached) : Derive(kept, login));
  });
}

// A signature cannot be guessed, so failures do not count against the address.
void StoreAuthenticator::CheckToken(const RequestContext& connection, std::string_view token,
                                    Done done) {
  auto conclude = [this, kept = OriginOnly(connection),
                   done = std::move(done)](absl::StatusOr<TokenClaimsRef> claims) mutable {
    if (claims.ok()) return done(TokenIdentity(*std::move(claims)));
    done(Fail(kept, {"", LoginMethod::kToken}, claims.status()));
  };
  if (tokens_ == nullptr)
    return conclude(
        MakeError(Reason::UNAUTHENTICATED,
                  "this broker accepts no tokens, because security.oidc.issuer is not set"));
  if (!connection.origin.tls && !connection.origin.loopback)
    return conclude(
        MakeError(Reason::TLS_REQUIRED, "a token is accepted only over TLS or loopback"));
  if (const absl::Status open = CheckOpen(); !open.ok()) return conclude(open);
  tokens_->Verify(token, std::move(conclude));
}

std::unique_ptr<ScramExchange> StoreAuthenticator::StartScram(const RequestContext& connection,
                                                              ScramMechanism mechanism) {
  return std::make_unique<Exchange>(*this, connection, mechanism);
}

absl::StatusOr<Identity> StoreAuthenticator::CheckCertificate(const RequestContext& connection,
                                                              std::string_view claim) {
  VARVE_RETURN_IF_ERROR(CheckOpen());
  if (claim.starts_with(kNoCertificateUser))
    return Fail(connection, {"", LoginMethod::kCertificate, 0},
                MakeError(Reason::UNAUTHENTICATED, claim.substr(kNoCertificateUser.size())));
  const absl::StatusOr<uint64_t> id = UserOfClaim(store_, claim);
  Identity identity{std::string(CertificateClaim::Decode(claim).user), LoginMethod::kCertificate,
                    id.value_or(0)};
  if (!id.ok()) return Fail(connection, identity, id.status());
  metrics_.logins.Add();
  return identity;
}

bool StoreAuthenticator::KnowsCertificate(std::string_view claim) const {
  return UserOfClaim(store_, claim).ok();
}

}  // namespace varve::server
