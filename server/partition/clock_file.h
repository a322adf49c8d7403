// ClockFile: carries the broker's time across restarts (docs/internals/formats.md).
#ifndef VARVE_SERVER_PARTITION_CLOCK_FILE_H_
#define VARVE_SERVER_PARTITION_CLOCK_FILE_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "server/partition/clock_watch.h"

namespace varve::server {

struct StoredClock {
  std::string boot_id;  // of the machine; empty if it is not known
  ClockRecord record;
};

std::string EncodeStoredClock(const StoredClock& clock);
// Empty if the bytes are damaged.
std::optional<StoredClock> DecodeStoredClock(std::string_view bytes);

// Not thread-safe. Nothing waits for the file: an old one only makes more downtime unproven, and
// without one the broker uses ResumeClockFromLogs. The references must outlive the
// object, and `files` must also outlive the tasks of `writer`.
class ClockFile {
 public:
  static constexpr Nanos kSaveInterval = 600 * kSecond;

  // Reads the file, and lets the watch resume from it. Blocks.
  ClockFile(FileSystem& files, const std::string& directory, Executor& writer, ClockWatch& watch,
            std::string boot_id);

  // Whether there was a sound file.
  [[nodiscard]] bool resumed() const { return resumed_; }
  // Writes the file in the background if it is old, or if the clock's state has changed.
  void SaveIfDue();
  // Brings a file that this process has written up to date.
  void Refresh();

 private:
  void Save(ClockRecord record);

  FileSystem& files_;
  const std::string path_;
  Executor& writer_;
  ClockWatch& watch_;
  const std::string boot_id_;
  bool resumed_ = false;
  std::optional<ClockRecord> saved_;
  const std::shared_ptr<std::atomic<bool>> failed_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_CLOCK_FILE_H_
