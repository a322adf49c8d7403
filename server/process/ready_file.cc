#include "server/process/ready_file.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/process/logging.h"

namespace varve::server {

absl::Status WriteReadyFile(FileSystem& files, const std::string& path, std::string_view line) {
  // It holds no secret, and another user's script may wait for it.
  const std::string draft = path + ".draft";
  absl::Status status = ReplaceFile(files, draft, line);
  if (status.ok()) {
    ::chmod(draft.c_str(), 0644);
    status = files.Rename(draft, path);
    if (!status.ok()) files.RemoveFile(draft).IgnoreError();
  }
  // The file system blames a wrong path on the broker, which chooses all other paths itself.
  if (status.ok() || ReasonOf(status) != Reason::INTERNAL) return status;
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "--ready-file must name a file in an existing directory: ", MessageOf(status));
}

void RemoveReadyFile(FileSystem& files, const std::string& path) {
  constexpr size_t kMaxBytes = 4096;
  constexpr std::string_view kLastField = " pid=";
  struct stat kind {};  // Opening a FIFO would block.
  if (::stat(path.c_str(), &kind) != 0 || !S_ISREG(kind.st_mode)) return;
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxBytes);
  const size_t field = text.ok() ? text->rfind(kLastField) : std::string::npos;
  pid_t writer = 0;
  if (field == std::string::npos ||
      !absl::SimpleAtoi(text->substr(field + kLastField.size()), &writer))
    return;
  if (writer != ::getpid() && ::kill(writer, 0) == 0) return;
  if (const absl::Status status = files.RemoveFile(path); !status.ok())
    Log(LogLevel::kWarn, "varved", "the ready file cannot be removed",
        {{"path", path}, {"error", MessageOf(status)}});
}

}  // namespace varve::server
