// Reads the security.oidc.* settings.
#ifndef VARVE_SERVER_PROCESS_TOKEN_SETUP_H_
#define VARVE_SERVER_PROCESS_TOKEN_SETUP_H_

#include <memory>
#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/api/token_login.h"
#include "server/config/config.h"

namespace varve::server {

// CONFIG_FILE_INVALID if the settings do not fit together. It does not contact the provider.
absl::Status CheckTokenSettings(const Config& config, FileSystem& files);

// Null without security.oidc.issuer. It does not wait for the provider, so a broker also starts
// during an outage. It fails as CheckTokenSettings does.
absl::StatusOr<std::shared_ptr<TokenVerifier>> StartTokenVerifier(const Config& config,
                                                                  FileSystem& files);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_TOKEN_SETUP_H_
