#include "server/process/admin_password_monitor.h"

#include <utility>

#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/credentials/password_file.h"
#include "server/cluster/broker_watch.h"
#include "server/security/crypto.h"
#include "server/security/scram.h"
#include "server/security/security_store.h"

namespace varve::server {

std::string CurrentAdminPassword(const Config& config, FileSystem& files) {
  const std::string& path = config.Text("security.admin_password_file");
  if (path.empty()) return "";
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxPasswordFileBytes);
  const absl::StatusOr<PasswordFile> file = ParsePasswordFile(text.value_or(""));
  return file.ok() ? file->password : "";
}

void AdminPasswordMonitor::Check(const Config& config, FileSystem& files,
                                 const SecurityStore& store) {
  const std::string password = CurrentAdminPassword(config, files);
  // A file that is being replaced may be missing or empty for a moment.
  if (password.empty() || !store.open()) return;
  const UserValue admin = store.Read([](const SecurityData& data) {
    const UserValue* user = data.FindUser("admin");
    return user == nullptr ? UserValue() : *user;
  });
  const std::string digest = Digest(ScramMechanism::kSha256, admin.SerializeAsString() + password);
  if (std::exchange(checked_, digest) == digest) return;
  std::string cause;
  if (admin.id() != 0 && !IsPasswordOf(admin, password))
    cause =
        StrCat("the password in security.admin_password_file ",
               QuoteText(config.Text("security.admin_password_file")), " does not log in as admin");
  const std::lock_guard lock(mutex_);
  cause_ = std::move(cause);
}

void AdminPasswordMonitor::Describe(BrokerSight& sight) const {
  const std::lock_guard lock(mutex_);
  sight.admin_password_differs = cause_;
}

}  // namespace varve::server
