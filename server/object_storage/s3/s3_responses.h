// Decodes what S3, its token service and the role services answer. The input may be any bytes.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_S3_RESPONSES_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_S3_RESPONSES_H_

#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/http/http_client.h"
#include "common/object_store/object_store.h"
#include "server/object_storage/s3/signature.h"

namespace varve::server {

// Empty if the response lacks the header, whose name is in lower case.
std::string HeaderOf(const HttpClientResponse& response, const std::string& name);

// A response that is no success. The texts are escaped and short, and may be empty.
struct S3Refusal {
  int status = 0;
  std::string code = {};
  std::string message = {};
  std::string region = {};  // the bucket's
  std::optional<WallTime> server_time = {};
  Nanos retry_after = 0;
};
// The message lacks `secrets`, which a server may repeat from the request.
S3Refusal DecodeRefusal(const HttpClientResponse& response,
                        std::initializer_list<std::string_view> secrets = {});
// kUnreachable and kThrottled are the faults that a retry may overcome.
StoreFault FaultOfRefusal(const S3Refusal& refusal);
// "HTTP 403 AccessDenied: Access Denied"
std::string DescribeRefusal(const S3Refusal& refusal);

struct S3Listing {
  std::vector<ObjectInfo> objects;  // in ascending order
  std::string next_token;           // empty on the last page
};
// Each of these returns nothing for a malformed response.
std::optional<S3Listing> DecodeListing(std::string_view xml);
// The answer, with status 200 or 206, to a GET of `range`.
std::optional<ObjectPart> DecodeObjectPart(HttpClientResponse response, ObjectRange range);

struct RoleSession {
  AwsCredentials credentials;
  WallTime expiry;
};
std::optional<RoleSession> DecodeRoleSession(std::string_view xml);
// The answer of a container's or an instance's role service.
std::optional<RoleSession> DecodeRoleDocument(std::string_view json);
// Whether a web identity token is a JWT with an audience at AWS.
bool IsTokenForAws(std::string_view token);

// Whether `text` has only visible ASCII characters, so that it cannot break out of a header.
bool IsHeaderWord(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_S3_RESPONSES_H_
