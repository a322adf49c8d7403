#include "client/cli/core/local_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {

std::string AbsolutePath(const std::string& path) {
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  return error ? path : absolute.string();
}

Result<std::string> ReadSmallFile(const std::string& path, size_t max_bytes) {
  Result<InputFile> file = InputFile::Open(path);
  if (!file.ok()) return file.status();
  std::string text;
  char chunk[4096];
  while (text.size() <= max_bytes) {
    const Result<size_t> got = file->Read(chunk, sizeof chunk);
    if (!got.ok()) return got.status();
    if (*got == 0) return text;
    text.append(chunk, *got);
  }
  return UsageError(
      (path == "-" ? "standard input" : path) + " has more than " + HumanSize(max_bytes),
      "Check that it is the right file.");
}

Status CreateNewFile(const std::string& path, std::string_view bytes, unsigned mode) {
  constexpr char kAdvice[] = "Check the directory's permissions and free space.";
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) {
    const int error = errno;
    return LocalError("cannot create " + path, error, kAdvice);
  }
  const bool written = ::fchmod(fd, mode) == 0 && WriteFd(fd, bytes).ok() && ::fsync(fd) == 0;
  const int error = errno;
  ::close(fd);
  if (written) return {};
  ::unlink(path.c_str());
  return LocalError("cannot write " + path, error, kAdvice);
}

Status CreatePrivateDirectory(const std::string& path) {
  std::error_code error;
  if (std::filesystem::create_directories(path, error))
    std::filesystem::permissions(path, std::filesystem::perms::owner_all, error);
  if (!error) return {};
  return LocalError("cannot create the directory " + path, error.value(),
                    "Check the path and its permissions.");
}

}  // namespace varve::cli
