#include "server/object_storage/s3/s3_client.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <utility>

#include "absl/strings/str_replace.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/http/url.h"

namespace varve::server {
namespace {

constexpr size_t kResponseOverheadBytes = size_t{256} << 10;
constexpr Nanos kFirstPause = 50 * kMillisecond;
constexpr Nanos kFirstThrottledPause = 500 * kMillisecond;
constexpr Nanos kLongestPause = 20 * kSecond;

// AWS says which kind of policy has denied a request, and the remedy depends on it.
std::string ExplainDenial(const S3Refusal& refusal) {
  const auto says = [&](const char* words) {
    // check-allow(error-text): all denials have one code; this only chooses the advice
    return refusal.message.find(words) != std::string::npos;
  };
  if (says("explicit deny"))
    return " by an explicit deny, which no permission overrides; change the policy named below, or "
           "meet its condition, as with object_store.encryption";
  if (says("perform: kms:")) return " to the KMS key; it needs kms:GenerateDataKey and kms:Decrypt";
  if (says("because no ") && !says("because no identity-based policy"))
    return "; the policy named below must allow the action";
  if (!refusal.code.empty() && refusal.code != "AccessDenied") return "";
  return "; it needs s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket";
}

}  // namespace

S3Client::S3Client(S3Options options, std::unique_ptr<HttpClient> http, FileSystem& files,
                   const Clock& clock)
    : options_(std::move(options)),
      http_(std::move(http)),
      clock_(clock),
      credentials_(options_.credentials, files, *http_, clock) {}

absl::StatusOr<HttpClientResponse> S3Client::Send(const S3Request& request) {
  PayloadDigests digests;
  if (request.body != nullptr) {
    VARVE_ASSIGN_OR_RETURN(digests, DigestPayload(*request.body, [this] { return !Pause(0); }));
  }
  std::optional<MonoTime> deadline;
  bool reloaded = false;
  for (int failures = 0;; ++failures) {
    Nanos retry_after = 0;
    absl::StatusOr<HttpClientResponse> response = Attempt(request, digests, retry_after);
    const StoreFault fault = StoreFaultOf(response.status());
    if (fault == StoreFault::kCredentials && !std::exchange(reloaded, true)) continue;
    if (fault != StoreFault::kUnreachable && fault != StoreFault::kThrottled) return response;
    if (!deadline.has_value()) deadline = clock_.Now() + options_.timeout;
    const Nanos left = *deadline - clock_.Now();
    if (left <= retry_after) return response;
    if (!Pause(std::clamp(RandomPause(fault, failures), retry_after, left))) return response;
  }
}

HttpClientRequest S3Client::Prepare(const S3Request& request, const PayloadDigests& digests,
                                    const AwsCredentials& credentials) const {
  SignedRequest signing{request.method, options_.bucket_path, request.query, request.headers,
                        digests.sha256};
  if (!request.key.empty())
    signing.path +=
        "/" + absl::StrReplaceAll(PercentEncoded(options_.prefix + request.key), {{"%2F", "/"}});
  if (signing.path.empty()) signing.path = "/";
  signing.headers["host"] = options_.host;
  if (!digests.md5.empty()) signing.headers["content-md5"] = digests.md5;
  SignS3Request(credentials, options_.region, clock_.Wall(), signing);
  return {.method = request.method,
          .url = StrCat(options_.scheme, options_.host, signing.path,
                        request.query.empty() ? "" : "?", CanonicalQuery(request.query)),
          .headers = std::move(signing.headers),
          .timeout = options_.timeout,
          .max_response_bytes = request.max_response_bytes + kResponseOverheadBytes,
          .bulk = true};
}

absl::StatusOr<HttpClientResponse> S3Client::Attempt(const S3Request& request,
                                                     const PayloadDigests& digests,
                                                     Nanos& retry_after) {
  VARVE_ASSIGN_OR_RETURN(const AwsCredentials credentials, credentials_.Get());
  HttpClientRequest prepared = Prepare(request, digests, credentials);
  absl::Status source_status;
  if (request.body != nullptr) {
    prepared.upload_bytes = request.body->size();
    prepared.upload = [&](uint64_t position, size_t length, char* out) {
      source_status = ReadObjectSource(*request.body, position, length, out);
      return source_status.ok();
    };
  }
  absl::StatusOr<HttpClientResponse> response = http_->Send(prepared);
  VARVE_RETURN_IF_ERROR(source_status);
  if (IsCertificateFailure(response.status()))
    return Failure(request, StoreFault::kCertificate,
                   StrCat(MessageOf(response.status()), "; check object_store.ca"));
  if (!response.ok())
    return Failure(request, StoreFault::kUnreachable, MessageOf(response.status()));
  if (response->status / 100 == 2 || (response->status == 416 && request.headers.contains("range")))
    return response;
  const S3Refusal refusal = DecodeRefusal(*response, {credentials.session_token, credentials.secret,
                                                      prepared.headers["authorization"]});
  // Any web server can answer 404, so only S3's own code proves that an object is missing.
  if (refusal.code == "NoSuchKey" && !request.key.empty() && request.body == nullptr)
    return MissingObject(options_.url, request.key);
  const StoreFault fault = FaultOfRefusal(refusal);
  if (fault == StoreFault::kCredentials) credentials_.Refused(credentials);
  retry_after = refusal.retry_after;
  return Failure(request, fault,
                 StrCat(Explain(refusal, credentials), " (", DescribeRefusal(refusal), ")"));
}

std::string S3Client::Explain(const S3Refusal& refusal, const AwsCredentials& credentials) const {
  const std::string key =
      StrCat("the access key ", QuoteText(credentials.key_id), " from ", credentials.origin);
  const std::string server = options_.scheme + options_.host;
  switch (FaultOfRefusal(refusal)) {
    case StoreFault::kBucket:
      return StrCat("the bucket ", QuoteText(options_.bucket), " does not exist at ", server,
                    "; create it, or correct object_store.url");
    case StoreFault::kCredentials:
      return refusal.code == "SignatureDoesNotMatch" ? StrCat("the secret of ", key, " is wrong")
                                                     : StrCat(key, " is unknown or has expired");
    case StoreFault::kAccess:
      return StrCat(key, " is denied access", ExplainDenial(refusal));
    case StoreFault::kRegion:
      return StrCat("the bucket is not in region ", options_.region, "; set object_store.region",
                    refusal.region.empty() ? "" : " to ", refusal.region);
    case StoreFault::kClock: {
      if (!refusal.server_time.has_value()) return "this broker's clock differs from the store's";
      const int64_t ahead = (clock_.Wall() - *refusal.server_time) / 1000;
      return StrCat("this broker's clock is ", std::abs(ahead), " s ",
                    ahead > 0 ? "ahead of" : "behind", " the store's; correct the clock");
    }
    case StoreFault::kThrottled:
      return StrCat(server, " is overloaded or limits the rate of requests");
    case StoreFault::kFull:
      return "the store is full";
    case StoreFault::kFrozen:
      return "the object is in an archive storage class; restore it, and remove the lifecycle "
             "rule that moved it";
    default:
      if (refusal.code.starts_with("KMS."))
        return "the KMS key cannot be used; check object_store.kms_key or the bucket's own key";
      return StrCat(server, refusal.code.empty() ? " did not answer like S3" : " refused it");
  }
}

absl::Status S3Client::Failure(const S3Request& request, StoreFault fault,
                               std::string_view cause) const {
  if (request.key.empty())
    return StoreError(fault, StrCat("the listing of ", options_.url, " failed: ", cause));
  return StoreError(
      fault, StrCat(request.method, " of ", options_.url, "/", request.key, " failed: ", cause));
}

Nanos S3Client::RandomPause(StoreFault fault, int failures) {
  const Nanos first = fault == StoreFault::kThrottled ? kFirstThrottledPause : kFirstPause;
  const Nanos half = std::min(kLongestPause, first << std::min(failures, 16)) / 2;
  const std::lock_guard lock(mutex_);
  return half + static_cast<Nanos>(random_->Below(static_cast<uint64_t>(half)));
}

bool S3Client::Pause(Nanos span) {
  std::unique_lock lock(mutex_);
  return !wake_.wait_for(lock, std::chrono::nanoseconds(span), [this] { return cancelled_; });
}

void S3Client::Cancel() {
  http_->Cancel();
  const std::lock_guard lock(mutex_);
  cancelled_ = true;
  wake_.notify_all();
}

}  // namespace varve::server
