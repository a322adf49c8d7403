// Replaces local files safely, also while another process changes them.
#ifndef VARVE_CLIENT_CLI_CORE_FILE_UPDATE_H_
#define VARVE_CLIENT_CLI_CORE_FILE_UPDATE_H_

#include <string>
#include <string_view>

#include "varve/status.h"

namespace varve::cli {

// Creates or replaces a file atomically, with exactly this mode. Hold its directory's lock.
Status ReplaceFile(const std::string& path, std::string_view bytes, unsigned mode);

// Waits for an exclusive lock on a directory. Without that directory, it locks nothing.
class DirectoryLock {
 public:
  explicit DirectoryLock(const std::string& path);
  DirectoryLock(const DirectoryLock&) = delete;
  DirectoryLock& operator=(const DirectoryLock&) = delete;
  ~DirectoryLock();

 private:
  int fd_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_FILE_UPDATE_H_
