// StoreAuthenticator: checks logins against the users in a SecurityStore.
#ifndef VARVE_SERVER_SECURITY_AUTHENTICATOR_H_
#define VARVE_SERVER_SECURITY_AUTHENTICATOR_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "server/api/security.h"
#include "server/api/token_login.h"
#include "server/api/work_pool.h"
#include "server/security/audit_log.h"
#include "server/security/login_limiter.h"
#include "server/security/security_store.h"

namespace varve::server {

// The refusal for a connection for which Authenticator::AcceptsPasswords is false.
absl::Status PasswordNeedsTls(const RequestContext& connection);

// gRPC and HTTP send the password with every request, so the outcome of each key derivation is
// cached under a keyed hash of name and password. Derivations run in two queues, in turn with the
// work of clients. Thread-safe; all references must outlive it, and it must outlive the tasks of
// the WorkPool.
class StoreAuthenticator final : public Authenticator {
 public:
  static constexpr size_t kMaxWaitingChecks = 4'096;
  static constexpr size_t kMaxCachedPasswords = 50'000;

  StoreAuthenticator(const Clock& clock, const SecurityStore& store, WorkPool& workers,
                     AuditLog& audit, SecurityMetrics& metrics,
                     std::shared_ptr<TokenVerifier> tokens);
  ~StoreAuthenticator() override;

  // Runs on a worker when a login has matched the password hash of `user`. If the converter cannot
  // store verifiers for it, it must run `failed`, so that the next login tries again.
  using HashConverter =
      std::function<void(const PasswordLogin& login, const UserValue& user, Task failed)>;
  // Call it before any login.
  void SetHashConverter(HashConverter converter) { convert_hash_ = std::move(converter); }

  [[nodiscard]] bool ready() const override { return store_.open(); }
  [[nodiscard]] bool AcceptsPasswords(const RequestContext& connection) const override;

  std::optional<absl::StatusOr<Identity>> TryPassword(const RequestContext& connection,
                                                      const PasswordLogin& login) override;
  void CheckPassword(const RequestContext& connection, PasswordLogin login, Done done) override;
  [[nodiscard]] bool accepts_tokens() const override { return tokens_ != nullptr; }
  void CheckToken(const RequestContext& connection, std::string_view token, Done done) override;
  std::unique_ptr<ScramExchange> StartScram(const RequestContext& connection,
                                            ScramMechanism mechanism) override;
  absl::StatusOr<Identity> CheckCertificate(const RequestContext& connection,
                                            std::string_view claim) override;
  [[nodiscard]] bool KnowsCertificate(std::string_view claim) const override;

 private:
  class Exchange;
  struct CheckQueue {
    const ClientRef client = std::make_shared<ClientShare>();
    std::atomic<size_t> waiting{0};
  };

  struct AcceptedPassword {
    uint64_t credential = 0;
    uint64_t hash_changes = 0;  // as in UserValue
  };

  [[nodiscard]] absl::Status CheckOpen() const;
  [[nodiscard]] std::string CacheKey(const PasswordLogin& login) const;
  absl::StatusOr<Identity> Derive(const RequestContext& connection, const PasswordLogin& login);
  CheckQueue& QueueOf(const RequestContext& connection);
  // Passes an attempt through the limiter. Credential 0 means that the password was wrong.
  absl::StatusOr<Identity> Conclude(const RequestContext& connection, Identity attempt);
  // Audits the failure and returns it.
  absl::Status Fail(const RequestContext& connection, const Identity& attempt, absl::Status why);

  const SecurityStore& store_;
  WorkPool& workers_;
  AuditLog& audit_;
  SecurityMetrics& metrics_;
  LoginLimiter limiter_;
  const std::string cache_key_;
  const std::shared_ptr<TokenVerifier> tokens_;
  HashConverter convert_hash_;
  CheckQueue checks_;
  CheckQueue suspect_checks_;  // of addresses at their limit, which must not delay the others

  std::mutex mutex_;  // guards the caches
  std::map<std::string, AcceptedPassword> accepted_;
  std::map<std::string, uint64_t> rejected_;  // to the revision of the store at that time
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_AUTHENTICATOR_H_
