// CredentialProvider: the AWS credentials that sign the next request.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_CREDENTIAL_PROVIDER_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_CREDENTIAL_PROVIDER_H_

#include <atomic>
#include <mutex>
#include <optional>
#include <utility>

#include "common/http/http_client.h"
#include "server/object_storage/s3/role_client.h"
#include "server/object_storage/s3/s3_options.h"
#include "server/object_storage/s3/signature.h"

namespace varve::server {

// Reads the files again every ten seconds, and renews a role's session halfway through its life.
// If that fails, the last credentials stay in use until S3 refuses them.
// Thread-safe, and Get may block.
class CredentialProvider {
 public:
  CredentialProvider(CredentialSources sources, FileSystem& files, HttpClient& http,
                     const Clock& clock)
      : sources_(std::move(sources)), files_(files), roles_(sources_, files, http), clock_(clock) {}

  // Errors are those of StoreError.
  absl::StatusOr<AwsCredentials> Get();
  // S3 has refused `credentials`, so the next Get loads them again.
  void Refused(const AwsCredentials& credentials);

 private:
  // These do not need the mutex. A session sets `use_ms` to the time until its renewal.
  absl::StatusOr<AwsCredentials> Load(int64_t& use_ms);
  // The key is empty if neither file has one.
  absl::StatusOr<AwsCredentials> ReadProfile();

  const CredentialSources sources_;
  FileSystem& files_;
  RoleClient roles_;
  const Clock& clock_;
  // A file that is being replaced must not turn the broker into the machine's role.
  std::atomic<bool> uses_profile_{false};
  std::atomic<uint64_t> failures_{0};  // of loads
  std::mutex mutex_;
  std::optional<AwsCredentials> current_;
  absl::Status last_failure_;
  MonoTime reload_at_;
  bool renewing_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_CREDENTIAL_PROVIDER_H_
