// RunRecord: a line in the lock file that tells the next process how this one ended.
#ifndef VARVE_SERVER_PROCESS_RUN_RECORD_H_
#define VARVE_SERVER_PROCESS_RUN_RECORD_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

#include "common/env/event_sink.h"
#include "common/env/file_system.h"

namespace varve::server {

struct RunStart {
  std::string directory;  // The caller must hold its lock.
  NodeId node;
  uint64_t previous_epoch = 0;  // The process epoch that recovery found; 0 in a new directory.
  uint64_t epoch = 0;
  std::string boot_id;  // Empty if unknown.
};

// The line is only a hint: if it is missing, damaged or about another process, the end of the
// previous process is unknown and causes no warning. See docs/internals/formats.md.
// Thread-safe. All methods block on the disk.
class RunRecord {
 public:
  // Emits the event that says how the previous process ended, and records that this one runs. An
  // error means that the next start will not notice a crash.
  absl::Status Begin(FileSystem& files, const RunStart& start, EventSink& events);
  [[nodiscard]] uint64_t unclean_stops() const;

  // Only the first call of these two methods counts.
  void End(bool clean);
  // Records that the process exits on purpose before it has served. Nobody could read its timeline,
  // so the next start reports an unclean end of the previous process again.
  void AbandonStart();

 private:
  struct Line {
    std::string state;
    uint64_t epoch = 0;
    uint64_t unclean_stops = 0;  // This does not include the end that `state` describes.
    std::string boot_id;
  };
  // These methods require the mutex.
  [[nodiscard]] Line Read() const;
  absl::Status Write(const Line& line);
  void Finish(const Line& line);

  mutable std::mutex mutex_;
  std::unique_ptr<File> file_;
  Line previous_;
  Line current_;
  bool finished_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_RUN_RECORD_H_
