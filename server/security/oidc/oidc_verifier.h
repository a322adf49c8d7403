// OidcVerifier: verifies tokens with the keys of an OpenID Connect provider.
#ifndef VARVE_SERVER_SECURITY_OIDC_OIDC_VERIFIER_H_
#define VARVE_SERVER_SECURITY_OIDC_OIDC_VERIFIER_H_

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>
#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "common/http/http_client.h"
#include "server/security/oidc/key_set.h"

namespace varve::server {

inline constexpr std::string_view kKeyFileScheme = "file://";

// The token in the file of security.oidc.token_file. UNAVAILABLE names the cause.
absl::StatusOr<std::string> ReadProviderToken(FileSystem& files, const std::string& path);

struct OidcOptions {
  TokenRules rules = {};
  std::string jwks_url = {};  // empty: found by discovery; may be file:///PATH
  Nanos refresh_interval = 300 * kSecond;
  // Gets the keys when they change, and the error when fetching begins to fail,
  // or fails in another way.
  std::function<void(const absl::StatusOr<KeySet>&)> report = {};
  std::string token_file = {};  // the broker's own token for the provider, if that wants one
};

// It fetches the keys at its start, at each interval, and when none of them has signed a token;
// such a token waits for the fetch. While the provider is down, the last keys stay in use. Nothing
// is durable. Thread-safe. The clock and the file system must outlive it.
class OidcVerifier final : public TokenVerifier {
 public:
  // Anybody can send a token with an unknown key, so fetches are spaced and the queue is bounded.
  static constexpr Nanos kMinFetchPause = kSecond;
  static constexpr Nanos kRetryPause = 10 * kSecond;
  static constexpr size_t kMaxWaitingTokens = 256;
  static constexpr size_t kMaxCacheBytes = 4 << 20;

  // Fetches block `executor`.
  OidcVerifier(OidcOptions options, const Clock& clock, FileSystem& files,
               std::unique_ptr<HttpClient> http, std::unique_ptr<Executor> executor);
  ~OidcVerifier() override { Stop(); }

  void Verify(std::string_view token, Done done) override;
  void Stop() override;

 private:
  struct Waiting {
    std::string token;
    Done done;
  };

  void Check(std::string_view token, Done done, bool may_wait);
  void Remember(std::string digest, const TokenClaimsRef& claims);  // mutex_ held
  void ScheduleFetch(MonoTime when);                                // mutex_ held
  void Refresh();
  absl::StatusOr<std::string> ReadKeyDocument();
  absl::Status FetchKeys();

  const OidcOptions options_;
  const Clock& clock_;
  FileSystem& files_;
  const std::unique_ptr<HttpClient> http_;
  std::string document_;  // of the last fetch, if it succeeded; used on the executor only

  std::mutex mutex_;  // guards the rest
  std::shared_ptr<const KeySet> keys_ = std::make_shared<KeySet>();
  absl::Status last_fetch_;
  MonoTime last_fetch_at_;
  TimerId timer_;  // 0 while a fetch runs
  MonoTime next_fetch_at_;
  std::vector<Waiting> waiting_;
  // gRPC and HTTP send the token with every request. The key is its digest.
  std::map<std::string, TokenClaimsRef> verified_;
  size_t verified_bytes_ = 0;
  std::unique_ptr<Executor> executor_;  // null once stopped
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_OIDC_OIDC_VERIFIER_H_
