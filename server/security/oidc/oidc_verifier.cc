#include "server/security/oidc/oidc_verifier.h"

#include <algorithm>
#include <utility>
#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/env/read_text_file.h"
#include "common/http/oidc_discovery.h"
#include "server/security/crypto.h"

namespace varve::server {

namespace {

// libcurl's errors state how many milliseconds have passed.
std::string CauseWithoutTimes(const absl::Status& status) {
  return FactOf(status, Fact::kCurlCode).value_or(std::string(MessageOf(status)));
}

// The cause names hosts and files, and the caller has not logged in.
absl::Status KeysUnavailable() {
  absl::Status status = MakeError(Reason::UNAVAILABLE, "the broker cannot fetch the token's key");
  SetErrorDetail(
      "advice", "Retry later. The broker's log says why the provider's keys are missing.", &status);
  return status;
}

}  // namespace

absl::StatusOr<std::string> ReadProviderToken(FileSystem& files, const std::string& path) {
  if (path.find("eyJ") != std::string::npos && path.size() > 255)  // The next error would quote it.
    return MakeError(Reason::UNAVAILABLE,
                     "security.oidc.token_file must be a file name, not the token itself");
  absl::StatusOr<std::string> token = ReadTextFile(files, path, kMaxTokenBytes);
  if (!token.ok())
    return MakeError(Reason::UNAVAILABLE,
                     "security.oidc.token_file cannot be read: ", MessageOf(token.status()));
  absl::StripAsciiWhitespace(&*token);
  if (token->empty() || !std::ranges::all_of(*token, [](char c) { return c > ' ' && c <= '~'; }))
    return MakeError(Reason::UNAVAILABLE,
                     "security.oidc.token_file must hold one token, and nothing else");
  return token;
}

OidcVerifier::OidcVerifier(OidcOptions options, const Clock& clock, FileSystem& files,
                           std::unique_ptr<HttpClient> http, std::unique_ptr<Executor> executor)
    : options_(std::move(options)),
      clock_(clock),
      files_(files),
      http_(std::move(http)),
      last_fetch_at_(clock.Now()),
      executor_(std::move(executor)) {
  const std::lock_guard lock(mutex_);
  ScheduleFetch(last_fetch_at_);
}

void OidcVerifier::Stop() {
  http_->Cancel();
  std::unique_lock lock(mutex_);
  std::unique_ptr<Executor> executor = std::move(executor_);
  const std::vector<Waiting> dropped = std::exchange(waiting_, {});
  lock.unlock();
  executor.reset();
}

void OidcVerifier::Verify(std::string_view token, Done done) {
  Check(token, std::move(done), /*may_wait=*/true);
}

void OidcVerifier::Check(std::string_view token, Done done, bool may_wait) {
  std::string digest = Digest(ScramMechanism::kSha256, token);
  const WallTime now = clock_.Wall();
  std::unique_lock lock(mutex_);
  const auto cached = verified_.find(digest);
  TokenClaimsRef claims = cached == verified_.end() ? nullptr : cached->second;
  const std::shared_ptr<const KeySet> keys = keys_;
  lock.unlock();
  if (claims != nullptr && now < claims->valid_until) return done(claims);

  absl::StatusOr<UnverifiedToken> read = ReadToken(token, options_.rules, now);
  if (!read.ok()) return done(read.status());
  absl::Status status = keys->CheckSignature(token, *read);
  lock.lock();
  if (status.ok()) {
    claims = std::make_shared<const TokenClaims>(std::move(read->claims));
    if (keys == keys_) Remember(std::move(digest), claims);
    lock.unlock();
    return done(claims);
  }
  const MonoTime soonest = last_fetch_at_ + kMinFetchPause;
  if (may_wait && executor_ != nullptr && next_fetch_at_ > soonest && executor_->Cancel(timer_))
    ScheduleFetch(soonest);
  if (!last_fetch_.ok()) {
    if (!keys->Contains(read->key_id)) status = KeysUnavailable();
  } else if (may_wait) {
    if (waiting_.size() < kMaxWaitingTokens)
      return waiting_.push_back({std::string(token), std::move(done)});
    status =
        MakeError(Reason::OVERLOADED, kMaxWaitingTokens, " tokens wait for the provider's keys");
  }
  lock.unlock();
  done(status);
}

void OidcVerifier::Remember(std::string digest, const TokenClaimsRef& claims) {
  constexpr size_t kBytesPerToken = 256, kBytesPerGroup = 48;
  if (verified_bytes_ >= kMaxCacheBytes) verified_.clear();
  if (verified_.empty()) verified_bytes_ = 0;
  verified_bytes_ += kBytesPerToken + claims->user.size();
  for (const std::string& group : claims->groups) verified_bytes_ += kBytesPerGroup + group.size();
  verified_[std::move(digest)] = claims;
}

void OidcVerifier::ScheduleFetch(MonoTime when) {
  next_fetch_at_ = when;
  timer_ = executor_->RunAt(when, [this] { Refresh(); });
}

// A token that arrives during a fetch may be newer than its result, so it waits for the next one,
// unless the new keys have signed it.
void OidcVerifier::Refresh() {
  std::unique_lock lock(mutex_);
  timer_ = TimerId();
  const size_t earlier = waiting_.size();
  lock.unlock();
  const absl::Status fetched = FetchKeys();
  if (!fetched.ok()) document_.clear();
  lock.lock();
  if (executor_ == nullptr) return;
  const absl::Status before = std::exchange(last_fetch_, fetched);
  const bool fails_anew = !fetched.ok() && CauseWithoutTimes(fetched) != CauseWithoutTimes(before);
  last_fetch_at_ = clock_.Now();
  const Nanos interval = options_.refresh_interval;
  ScheduleFetch(last_fetch_at_ + (fetched.ok() ? interval : std::min(interval, kRetryPause)));
  std::vector<Waiting> waiting = std::exchange(waiting_, {});
  lock.unlock();
  if (fails_anew && options_.report) options_.report(fetched);
  for (size_t i = 0; i < waiting.size(); ++i)
    Check(waiting[i].token, std::move(waiting[i].done), /*may_wait=*/i >= earlier);
}

absl::StatusOr<std::string> OidcVerifier::ReadKeyDocument() {
  std::string url = options_.jwks_url;
  if (url.starts_with(kKeyFileScheme))
    return ReadTextFile(files_, url.substr(kKeyFileScheme.size()), size_t{1} << 20);
  std::string bearer;  // Kubernetes replaces the file, so each fetch reads it again.
  if (!options_.token_file.empty()) {
    VARVE_ASSIGN_OR_RETURN(bearer, ReadProviderToken(files_, options_.token_file));
  }
  if (url.empty()) {
    VARVE_ASSIGN_OR_RETURN(url,
                           DiscoverEndpoint(*http_, options_.rules.issuer, "jwks_uri", bearer));
  }
  return FetchDocument(*http_, url, bearer);
}

absl::Status OidcVerifier::FetchKeys() {
  VARVE_ASSIGN_OR_RETURN(std::string document, ReadKeyDocument());
  if (!document.empty() && document == document_) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(KeySet keys, KeySet::Parse(document));
  document_ = std::move(document);
  if (options_.report) options_.report(keys);
  const std::lock_guard lock(mutex_);
  keys_ = std::make_shared<const KeySet>(std::move(keys));
  verified_.clear();
  return absl::OkStatus();
}

}  // namespace varve::server
