// RoleClient: gets the temporary credentials of an AWS role.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_ROLE_CLIENT_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_ROLE_CLIENT_H_

#include <atomic>
#include <string>

#include "common/base/error.h"
#include "common/http/http_client.h"
#include "server/object_storage/s3/s3_options.h"
#include "server/object_storage/s3/s3_responses.h"

namespace varve::server {

// A StoreError which says that the store has no credentials, and why.
absl::Status NoCredentials(StoreFault fault, std::string_view cause);
template <class... Pieces>
absl::Status WrongCredentials(const Pieces&... pieces) {
  return NoCredentials(StoreFault::kCredentials, StrCat(pieces...));
}

// Each call blocks, and asks the service anew. Errors are those of NoCredentials, and hold no
// token. Thread-safe. The arguments of the constructor must outlive the object.
class RoleClient {
 public:
  RoleClient(const CredentialSources& sources, FileSystem& files, HttpClient& http)
      : sources_(sources), files_(files), http_(http) {}

  // Exchanges the web identity token at the token service.
  absl::StatusOr<RoleSession> AssumeRole();
  // Asks the agent of ECS or EKS Pod Identity, or the instance metadata service (IMDSv2).
  absl::StatusOr<RoleSession> AskRoleService();

 private:
  absl::StatusOr<std::string> ReadTokenFile(const std::string& path, std::string_view variable);
  absl::StatusOr<RoleSession> AskContainerAgent();
  absl::StatusOr<RoleSession> AskInstanceMetadata();
  absl::StatusOr<std::string> OpenMetadataSession();

  const CredentialSources& sources_;
  FileSystem& files_;
  HttpClient& http_;
  std::atomic<bool> metadata_has_answered_{false};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_ROLE_CLIENT_H_
