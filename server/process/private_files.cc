#include "server/process/private_files.h"

#include <filesystem>

#include "common/env/file_system.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

// Follows a symbolic link. A missing file is no error.
std::error_code RevokeOthersAccess(const std::string& path) {
  using std::filesystem::perms;
  constexpr perms kOthers = perms::group_all | perms::others_all;
  std::error_code error;
  const std::filesystem::file_status status = std::filesystem::status(path, error);
  if (error || (status.permissions() & kOthers) == perms::none) return {};
  std::filesystem::permissions(path, kOthers, std::filesystem::perm_options::remove, error);
  if (!error)
    Log(LogLevel::kInfo, "storage", "took away the access of other users", {{"path", path}});
  return error;
}

void RevokeOthersAccessOrWarn(const std::string& path) {
  if (const std::error_code error = RevokeOthersAccess(path))
    Log(LogLevel::kWarn, "storage",
        "other users have access to the broker's files; make the broker's user their owner",
        {{"path", path}, {"because", error.message()}});
}

}  // namespace

void MakeDataDirectoryPrivate(const std::string& path) {
  if (!RevokeOthersAccess(path)) return;
  // The root of a volume may belong to another user, who lets the broker write through a group.
  for (const DirectoryEntry& entry :
       RealFileSystem().List(path).value_or(std::vector<DirectoryEntry>()))
    if (entry.name != "lost+found") RevokeOthersAccessOrWarn(JoinPath(path, entry.name));
}

void MakeStorePrivate(const std::string& root) {
  for (const char* folder : {"backup", "archive", "restores", ".incoming"})
    RevokeOthersAccessOrWarn(JoinPath(root, folder));
}

}  // namespace varve::server
