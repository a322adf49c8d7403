#include "server/object_storage/s3/signature.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/time/time.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/http/url.h"

namespace varve::server {
namespace {

class Digest {
 public:
  explicit Digest(const EVP_MD* kind)
      : usable_(EVP_DigestInit_ex(context_.get(), kind, nullptr) == 1) {
    if (!usable_) ERR_clear_error();
  }
  Digest& Add(std::string_view bytes) {
    if (usable_) EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size());
    return *this;
  }
  std::string Finish() {
    unsigned char out[EVP_MAX_MD_SIZE] = {};
    unsigned size = 0;
    if (usable_) EVP_DigestFinal_ex(context_.get(), out, &size);
    return {reinterpret_cast<const char*>(out), size};
  }

 private:
  const std::unique_ptr<EVP_MD_CTX, void (*)(EVP_MD_CTX*)> context_{EVP_MD_CTX_new(),
                                                                    EVP_MD_CTX_free};
  const bool usable_;
};

std::string HmacSha256(std::string_view key, std::string_view text) {
  unsigned char out[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  VARVE_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                   reinterpret_cast<const unsigned char*>(text.data()), text.size(), out,
                   &size) != nullptr);
  return {reinterpret_cast<const char*>(out), size};
}

}  // namespace

absl::StatusOr<PayloadDigests> DigestPayload(ObjectSource& source,
                                             absl::FunctionRef<bool()> cancelled) {
  Digest sha256(EVP_sha256());
  Digest md5(EVP_md5());
  std::string piece;
  for (uint64_t position = 0; position < source.size(); position += piece.size()) {
    if (cancelled()) return StoreError(StoreFault::kUnreachable, "the object store is closing");
    piece.resize(std::min<uint64_t>(uint64_t{1} << 20, source.size() - position));
    VARVE_RETURN_IF_ERROR(ReadObjectSource(source, position, piece.size(), piece.data()));
    sha256.Add(piece);
    md5.Add(piece);
  }
  return PayloadDigests{absl::BytesToHexString(sha256.Finish()), absl::Base64Escape(md5.Finish())};
}

std::string CanonicalQuery(const QueryParameters& parameters) {
  QueryParameters encoded;
  for (const auto& [name, value] : parameters)
    encoded[PercentEncoded(name)] = PercentEncoded(value);
  std::string out;
  for (const auto& [name, value] : encoded)
    absl::StrAppend(&out, out.empty() ? "" : "&", name, "=", value);
  return out;
}

void SignS3Request(const AwsCredentials& credentials, std::string_view region, WallTime now,
                   SignedRequest& request) {
  const std::string time =
      absl::FormatTime("%Y%m%dT%H%M%SZ", absl::FromUnixMillis(now.value()), absl::UTCTimeZone());
  const std::string day = time.substr(0, 8);
  request.headers["x-amz-date"] = time;
  request.headers["x-amz-content-sha256"] = request.payload_sha256;
  if (!credentials.session_token.empty())
    request.headers["x-amz-security-token"] = credentials.session_token;

  std::string lines;
  std::string names;
  for (auto& [name, value] : request.headers) {
    absl::RemoveExtraAsciiWhitespace(&value);
    absl::StrAppend(&lines, name, ":", value, "\n");
    absl::StrAppend(&names, names.empty() ? "" : ";", name);
  }
  const std::string canonical =
      StrCat(request.method, "\n", request.path, "\n", CanonicalQuery(request.query), "\n", lines,
             "\n", names, "\n", request.payload_sha256);
  const std::string scope = StrCat(day, "/", region, "/s3/aws4_request");
  const std::string text =
      StrCat("AWS4-HMAC-SHA256\n", time, "\n", scope, "\n",
             absl::BytesToHexString(Digest(EVP_sha256()).Add(canonical).Finish()));
  std::string key = StrCat("AWS4", credentials.secret);
  for (const std::string_view part :
       std::initializer_list<std::string_view>{day, region, "s3", "aws4_request"})
    key = HmacSha256(key, part);
  request.headers["authorization"] = StrCat(
      "AWS4-HMAC-SHA256 Credential=", credentials.key_id, "/", scope, ", SignedHeaders=", names,
      ", Signature=", absl::BytesToHexString(HmacSha256(key, text)));
}

}  // namespace varve::server
