// ClockFile: carries the last known time and the clock's steps and jumps across restarts
// (docs/internals/formats.md).
#ifndef VARVE_SERVER_CLUSTER_CLOCK_FILE_H_
#define VARVE_SERVER_CLUSTER_CLOCK_FILE_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "server/cluster/clock_watch.h"

namespace varve::server {

struct StoredClock {
  std::string boot_id;    // of the machine; empty if it is not known
  int64_t uptime_ms = 0;  // of the machine, including suspension
  WallTime time;
  ClockHistory history;
  ClockSteps steps = {};   // feature level 13
  Absences absences = {};  // likewise
};

std::string EncodeStoredClock(const StoredClock& clock);
// Empty if the bytes are damaged.
std::optional<StoredClock> DecodeStoredClock(std::string_view bytes);

// Not thread-safe. Nothing waits for the file: an old one only makes the downtime seem longer. The
// references must outlive the object, and `files` must also outlive the tasks of `writer`.
class ClockFile {
 public:
  static constexpr int64_t kSaveIntervalMs = 600'000;

  // Lets the watch resume from the file, or without a sound one from `newest_append_time`. Blocks.
  ClockFile(FileSystem& files, const std::string& directory, Executor& writer, ClockWatch& watch,
            std::string boot_id, WallTime newest_append_time);

  // Writes the file in the background if it is old, or if the history has changed. When `closing`,
  // it brings a file that this process has written up to date. Below feature level 13, the next
  // start finds the held steps anew, and waits for another hour.
  void SaveIfDue(uint32_t feature_level, bool closing = false);

 private:
  FileSystem& files_;
  const std::string path_;
  Executor& writer_;
  ClockWatch& watch_;
  const std::string boot_id_;
  std::optional<ClockReport> saved_;
  const std::shared_ptr<std::atomic<bool>> failed_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_FILE_H_
