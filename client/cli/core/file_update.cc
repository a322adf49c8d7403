#include "client/cli/core/file_update.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/local_files.h"

namespace varve::cli {

Status ReplaceFile(const std::string& path, std::string_view bytes, unsigned mode) {
  const std::string next = path + ".tmp";
  ::unlink(next.c_str());
  if (Status status = CreateNewFile(next, bytes, mode); !status.ok()) return status;
  if (::rename(next.c_str(), path.c_str()) == 0) return {};
  const int error = errno;
  ::unlink(next.c_str());
  return LocalError("cannot replace " + path, error, "Check the file's owner and directory.");
}

DirectoryLock::DirectoryLock(const std::string& path)
    : fd_(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
  if (fd_ >= 0) ::flock(fd_, LOCK_EX);
}

DirectoryLock::~DirectoryLock() {
  if (fd_ >= 0) ::close(fd_);
}

}  // namespace varve::cli
