// Reads the security.* settings, and writes audit events to the process's log.
#ifndef VARVE_SERVER_PROCESS_SECURITY_SETUP_H_
#define VARVE_SERVER_PROCESS_SECURITY_SETUP_H_

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/config/config.h"
#include "server/security/security_settings.h"

namespace varve::server {

// CONFIG_FILE_INVALID if security.admin_password_file cannot be read or holds no password.
absl::StatusOr<SecuritySettings> ReadSecuritySettings(const Config& config, FileSystem& files);
// Makes the same checks, and starts nothing.
absl::Status CheckSecuritySettings(const Config& config, FileSystem& files);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_SECURITY_SETUP_H_
