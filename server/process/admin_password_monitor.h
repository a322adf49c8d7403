// AdminPasswordMonitor: notices when security.admin_password_file and the user admin differ.
#ifndef VARVE_SERVER_PROCESS_ADMIN_PASSWORD_MONITOR_H_
#define VARVE_SERVER_PROCESS_ADMIN_PASSWORD_MONITOR_H_

#include <mutex>
#include <string>

#include "common/env/file_system.h"
#include "server/config/config.h"

namespace varve::server {

struct BrokerSight;
class SecurityStore;

// The password that the file has now. Empty without the setting, or if the file has none.
std::string CurrentAdminPassword(const Config& config, FileSystem& files);

// A secret can be replaced under a running broker, so it reads the file at each check. It keeps no
// password.
class AdminPasswordMonitor {
 public:
  // Call it regularly, on one thread that may block. It derives keys only after a change.
  void Check(const Config& config, FileSystem& files, const SecurityStore& store);
  // Thread-safe.
  void Describe(BrokerSight& sight) const;

 private:
  std::string checked_;  // a digest of the password and the user at the last check
  mutable std::mutex mutex_;
  std::string cause_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_ADMIN_PASSWORD_MONITOR_H_
