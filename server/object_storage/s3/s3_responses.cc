#include "server/object_storage/s3/s3_responses.h"

#include <algorithm>
#include <pugixml.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/http/json_fields.h"
#include "common/http/redaction.h"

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

// AWS names the cause of a denial last, after two ARNs of any length.
std::string ShortenMessage(std::string_view message) {
  constexpr size_t kHeadBytes = 160, kTailBytes = 240;
  std::string text = EscapeText(message);
  if (text.size() <= kHeadBytes + kTailBytes) return text;
  size_t tail = text.size() - kTailBytes;
  while (tail < text.size() && (text[tail] & 0xc0) == 0x80) ++tail;  // inside a character
  return EscapeText(text, kHeadBytes) + text.substr(tail);
}

std::optional<RoleSession> SessionOf(AwsCredentials credentials, const std::string& expiration) {
  const auto expiry = ParseWallTime(absl::RFC3339_full, expiration);
  if (!expiry.has_value() || credentials.key_id.empty() || credentials.secret.empty() ||
      !IsHeaderWord(credentials.key_id) || !IsHeaderWord(credentials.session_token))
    return std::nullopt;
  return RoleSession{std::move(credentials), *expiry};
}

}  // namespace

bool IsHeaderWord(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

std::string HeaderOf(const HttpClientResponse& response, const std::string& name) {
  const auto found = response.headers.find(name);
  return found == response.headers.end() ? std::string() : found->second;
}

S3Refusal DecodeRefusal(const HttpClientResponse& response,
                        std::initializer_list<std::string_view> secrets) {
  pugi::xml_document document;
  document.load_buffer(response.body.data(), response.body.size());
  pugi::xml_node error = document.child("Error");
  if (error.empty()) error = document.child("ErrorResponse").child("Error");
  const std::string region = HeaderOf(response, "x-amz-bucket-region");
  uint32_t seconds = 0;
  if (!absl::SimpleAtoi(HeaderOf(response, "retry-after"), &seconds)) seconds = 0;
  std::string code = error.child_value("Code"), message = error.child_value("Message");
  if (error.empty()) {  // The role services answer in JSON.
    const nlohmann::json object = ParseJsonObject(response.body);
    code = JsonText(object, "Code") + JsonText(object, "code");
    message = JsonText(object, "Message") + JsonText(object, "message");
  }
  return {.status = response.status,
          .code = EscapeText(HideSecrets(code, secrets), 64),
          .message = ShortenMessage(HideSecrets(message, secrets)),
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
      return StoreFault::kUnreachable;
    case 501:  // The server lacks the feature.
    case 505:
      return StoreFault::kRefused;
    default:  // Proxies have server errors of their own, such as 520 to 530.
      return refusal.status / 100 == 5 ? StoreFault::kUnreachable : StoreFault::kRefused;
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
  return SessionOf({.key_id = given.child_value("AccessKeyId"),
                    .secret = given.child_value("SecretAccessKey"),
                    .session_token = given.child_value("SessionToken")},
                   given.child_value("Expiration"));
}

std::optional<RoleSession> DecodeRoleDocument(std::string_view json) {
  const nlohmann::json given = ParseJsonObject(json);
  return SessionOf({.key_id = JsonText(given, "AccessKeyId"),
                    .secret = JsonText(given, "SecretAccessKey"),
                    .session_token = JsonText(given, "Token")},
                   JsonText(given, "Expiration"));
}

bool IsTokenForAws(std::string_view token) {
  const std::vector<absl::string_view> parts = absl::StrSplit(ToAbsl(token), '.');
  std::string text;
  if (parts.size() != 3 || !absl::WebSafeBase64Unescape(parts[1], &text)) return false;
  const nlohmann::json claims = ParseJsonObject(text);
  for (const nlohmann::json& audience : JsonField(claims, "aud"))  // one value, or a list
    if (audience.is_string() &&
        audience.get<std::string>().find(".amazonaws.com") != std::string::npos)
      return true;
  return false;
}

}  // namespace varve::server
