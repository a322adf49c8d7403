// The settings object_store.*, and what they mean for S3 together with the AWS_* variables.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_S3_OPTIONS_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_S3_OPTIONS_H_

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/env/file_system.h"

namespace varve::server {

struct ObjectStoreSettings {
  std::string url = {};
  std::string endpoint = {};
  std::string region = {};
  std::string addressing = "auto";
  std::string ca = {};
  std::string credentials_file = {};
  std::string encryption = "default";
  std::string kms_key = {};
  Nanos timeout = 30 * kSecond;
  std::map<std::string, std::string> environment = {};  // the process's variables
};

// The service that hands out the credentials of the container's or the instance's role.
struct RoleService {
  enum class Kind : uint8_t { kNone, kContainer, kInstance };
  Kind kind = Kind::kNone;
  std::string url = {};
  std::string token = {};  // the container's authorization, unless `token_file` has it
  std::string token_file = {};
  Nanos timeout = 2 * kSecond;  // of each request
  // What is wrong with the variables. It is an error only if no earlier source has a key.
  std::string problem = {};
};

// The first of these that is set provides the credentials, as in AWS's SDKs: the key, the web
// identity, the profile in the credentials file and in the configuration file, and the role
// service.
struct CredentialSources {
  std::string key_id = {};
  std::string secret = {};
  std::string session_token = {};
  std::string token_file = {};
  std::string role = {};
  std::string session_name = {};
  std::string token_service = {};  // a URL
  std::string profile = {};
  std::string credentials_file = {};
  std::string config_file = {};
  bool token_service_is_store = false;  // The store is not AWS's, and no variable names a service.
  RoleService role_service = {};
};

struct S3Options {
  std::string url;
  std::string bucket;
  std::string prefix;  // empty, or ends with '/'
  std::string region;
  std::string scheme;       // "http://" or "https://"
  std::string host;         // with the port, and with the bucket in virtual-hosted style
  std::string bucket_path;  // "/BUCKET" in path style, and otherwise empty
  std::string ca;
  std::map<std::string, std::string> put_headers;
  Nanos timeout = 0;
  CredentialSources credentials;
};

// Whether `host` is an endpoint of Amazon S3. Other names below amazonaws.com, such as those of
// load balancers, belong to AWS's customers.
bool IsAmazonS3Host(std::string_view host);

// CONFIG_FILE_INVALID names the setting or variable that is wrong. `settings.url` begins with
// s3://.
absl::StatusOr<S3Options> ResolveS3Options(const ObjectStoreSettings& settings, FileSystem& files);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_S3_OPTIONS_H_
