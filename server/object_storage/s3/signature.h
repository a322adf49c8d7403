// AWS Signature Version 4. libcurl's own signing is wrong for several requests before 8.14.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_SIGNATURE_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_SIGNATURE_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/object_store/object_store.h"

namespace varve::server {

struct AwsCredentials {
  std::string key_id = {};
  std::string secret = {};
  std::string session_token = {};
  std::string origin = {};  // where they came from, for messages
};

struct PayloadDigests {
  std::string sha256 =  // in hexadecimal; this is the digest of no bytes
      "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
  std::string md5 = {};  // in Base64; empty if OpenSSL's policy forbids MD5
};
// Reads all of `source`, unless `cancelled` becomes true.
absl::StatusOr<PayloadDigests> DigestPayload(ObjectSource& source,
                                             absl::FunctionRef<bool()> cancelled);

using QueryParameters = std::map<std::string, std::string>;
// "a=1&b=2", in the form that is both sent and signed.
std::string CanonicalQuery(const QueryParameters& parameters);

struct SignedRequest {
  std::string method = "GET";
  std::string path = "/";  // already encoded
  QueryParameters query = {};
  std::map<std::string, std::string> headers = {};  // with names in lower case, "host" among them
  std::string payload_sha256 = PayloadDigests().sha256;
};
// Adds the headers x-amz-date, x-amz-content-sha256, x-amz-security-token and authorization.
void SignS3Request(const AwsCredentials& credentials, std::string_view region, WallTime now,
                   SignedRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_SIGNATURE_H_
