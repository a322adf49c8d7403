#include "server/object_storage/s3/s3_responses.h"

#include <algorithm>
#include <pugixml.hpp>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr std::pair<std::string_view, StoreFault> kFaultsByCode[] = {
    {"NoSuchBucket", StoreFault::kBucket},
    {"InvalidBucketName", StoreFault::kBucket},
    {"InvalidAccessKeyId", StoreFault::kCredentials},
    {"SignatureDoesNotMatch", StoreFault::kCredentials},
    {"ExpiredToken", StoreFault::kCredentials},
    {"InvalidToken", StoreFault::kCredentials},
    {"InvalidTokenId", StoreFault::kCredentials},
    {"TokenRefreshRequired", StoreFault::kCredentials},
    {"PermanentRedirect", StoreFault::kRegion},
    {"IllegalLocationConstraintException", StoreFault::kRegion},
    {"InvalidRegion", StoreFault::kRegion},
    {"RequestTimeTooSkewed", StoreFault::kClock},
    {"RequestExpired", StoreFault::kClock},
    {"SlowDown", StoreFault::kThrottled},
    {"Throttling", StoreFault::kThrottled},
    {"ThrottlingException", StoreFault::kThrottled},
    {"KMS.ThrottlingException", StoreFault::kThrottled},
    {"RequestLimitExceeded", StoreFault::kThrottled},
    {"QuotaExceeded", StoreFault::kFull},
    {"XMinioAdminBucketQuotaExceeded", StoreFault::kFull},
    {"InvalidObjectState", StoreFault::kFrozen},  // Its status 403 is no lack of a permission.
    {"RequestTimeout", StoreFault::kUnreachable},
    {"OperationAborted", StoreFault::kUnreachable},
    {"IDPCommunicationError", StoreFault::kUnreachable},
    // The body changed on its way.
    {"BadDigest", StoreFault::kUnreachable},
    {"IncompleteBody", StoreFault::kUnreachable},
    {"XAmzContentSHA256Mismatch", StoreFault::kUnreachable},
};

std::optional<WallTime> ParseWallTime(const char* format, const std::string& text) {
  absl::Time time;
  if (!absl::ParseTime(format, text, &time, nullptr) || time < absl::UnixEpoch() ||
      time > absl::FromUnixSeconds(int64_t{1} << 40))
    return std::nullopt;
  return WallTime(absl::ToUnixMillis(time));
}

}  // namespace

bool IsHeaderWord(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

std::string HeaderOf(const HttpClientResponse& response, const std::string& name) {
  const auto found = response.headers.find(name);
  return found == response.headers.end() ? std::string() : found->second;
}

S3Refusal DecodeRefusal(const HttpClientResponse& response) {
  pugi::xml_document document;
  document.load_buffer(response.body.data(), response.body.size());
  pugi::xml_node error = document.child("Error");
  if (error.empty()) error = document.child("ErrorResponse").child("Error");
  const std::string region = HeaderOf(response, "x-amz-bucket-region");
  uint32_t seconds = 0;
  if (!absl::SimpleAtoi(HeaderOf(response, "retry-after"), &seconds)) seconds = 0;
  return {.status = response.status,
          .code = EscapeText(error.child_value("Code"), 64),
          .message = EscapeText(error.child_value("Message"), 300),
          .region = EscapeText(region.empty() ? error.child_value("Region") : region, 64),
          .server_time = ParseWallTime("%a, %d %b %Y %H:%M:%S GMT", HeaderOf(response, "date")),
          .retry_after = seconds * kSecond};
}

StoreFault FaultOfRefusal(const S3Refusal& refusal) {
  for (const auto& [code, fault] : kFaultsByCode)
    if (code == refusal.code) return fault;
  if (refusal.code == "AuthorizationHeaderMalformed")
    return refusal.region.empty() ? StoreFault::kCredentials : StoreFault::kRegion;
  switch (refusal.status) {
    case 301:
      return refusal.region.empty() ? StoreFault::kRefused : StoreFault::kRegion;
    case 401:
    case 403:
      return StoreFault::kAccess;
    case 429:
    case 503:
      return StoreFault::kThrottled;
    case 507:
      return StoreFault::kFull;
    case 307:  // S3 answers so for a while after a bucket was created
    case 408:
    case 500:
    case 502:
    case 504:
      return StoreFault::kUnreachable;
    default:
      return StoreFault::kRefused;
  }
}

std::string DescribeRefusal(const S3Refusal& refusal) {
  return StrCat("HTTP ", refusal.status, refusal.code.empty() ? "" : " ", refusal.code,
                refusal.message.empty() ? "" : ": ", refusal.message);
}

std::optional<S3Listing> DecodeListing(std::string_view xml) {
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size())) return std::nullopt;
  const pugi::xml_node result = document.child("ListBucketResult");
  if (result.empty()) return std::nullopt;
  S3Listing listing;
  for (const pugi::xml_node entry : result.children("Contents")) {
    ObjectInfo object{.key = entry.child_value("Key")};
    if (!absl::SimpleAtoi(entry.child_value("Size"), &object.size)) return std::nullopt;
    if (!listing.objects.empty() && object.key <= listing.objects.back().key) return std::nullopt;
    object.modified =
        ParseWallTime(absl::RFC3339_full, entry.child_value("LastModified")).value_or(WallTime(0));
    const std::string_view storage_class = entry.child_value("StorageClass");
    object.frozen = storage_class == "GLACIER" || storage_class == "DEEP_ARCHIVE";
    listing.objects.push_back(std::move(object));
  }
  if (result.child("IsTruncated").text().as_bool()) {
    listing.next_token = result.child_value("NextContinuationToken");
    if (listing.next_token.empty()) return std::nullopt;
  }
  return listing;
}

std::optional<ObjectPart> DecodeObjectPart(HttpClientResponse response, ObjectRange range) {
  const SharedBytes body = SharedBytes::Take(std::move(response.body));
  const std::string header = HeaderOf(response, "content-range");
  if (header.empty() || body.empty()) {  // A server may ignore the range and send everything.
    if (response.status != 200) return std::nullopt;
    const size_t start = std::min<uint64_t>(range.position, body.size());
    return ObjectPart{body.Slice(start, std::min(range.length, body.size() - start)), body.size()};
  }
  const std::vector<absl::string_view> words = absl::StrSplit(header, absl::ByAnyChar(" -/"));
  uint64_t first = 0;
  uint64_t size = 0;
  if (words.size() != 4 || words[0] != "bytes" || !absl::SimpleAtoi(words[1], &first) ||
      !absl::SimpleAtoi(words[3], &size) || first != range.position || first >= size ||
      body.size() != std::min<uint64_t>(range.length, size - first))
    return std::nullopt;
  return ObjectPart{body, size};
}

std::optional<RoleSession> DecodeRoleSession(std::string_view xml) {
  pugi::xml_document document;
  if (!document.load_buffer(xml.data(), xml.size(), pugi::parse_default | pugi::parse_trim_pcdata))
    return std::nullopt;
  const pugi::xml_node given = document.child("AssumeRoleWithWebIdentityResponse")
                                   .child("AssumeRoleWithWebIdentityResult")
                                   .child("Credentials");
  AwsCredentials credentials{.key_id = given.child_value("AccessKeyId"),
                             .secret = given.child_value("SecretAccessKey"),
                             .session_token = given.child_value("SessionToken")};
  const auto expiry = ParseWallTime(absl::RFC3339_full, given.child_value("Expiration"));
  if (!expiry.has_value() || credentials.key_id.empty() || credentials.secret.empty() ||
      !IsHeaderWord(credentials.key_id) || !IsHeaderWord(credentials.session_token))
    return std::nullopt;
  return RoleSession{std::move(credentials), *expiry};
}

}  // namespace varve::server
