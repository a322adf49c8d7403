// ReadMonitor: repeats, times and reports the reads of a data directory.
#ifndef VARVE_STORAGE_DISK_READ_MONITOR_H_
#define VARVE_STORAGE_DISK_READ_MONITOR_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "common/env/clock.h"
#include "common/env/event_sink.h"
#include "common/env/forwarding_file_system.h"
#include "storage/disk/disk_watch.h"

namespace varve::storage {

// A file system on which a failed read is tried once more, and then has Fact::kReadFailed. A read
// that hangs counts as a stall of the disk. Opening an existing file is a read too. No client waits
// for an uncached read, so it counts only once `uncached_watch` calls it a stall.
//
// Thread-safe. It must be owned by a shared pointer, which its open files share.
class ReadMonitor final : public ForwardingFileSystem,
                          public std::enable_shared_from_this<ReadMonitor> {
 public:
  struct Failures {
    uint64_t count = 0;  // including those that a second attempt overcame
    MonoTime last;
  };

  // `events` must outlive this, or Detach must come first.
  ReadMonitor(FileSystem& base, const Clock& clock, std::shared_ptr<DiskWatch> watch,
              std::shared_ptr<DiskWatch> uncached_watch, EventSink& events, NodeId node);

  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override;
  [[nodiscard]] Failures failures() const;
  // From now on, every error but a missing file or a shortage is a failed read. Until then only the
  // device's errors are, because a wrong owner or mount must stop a start and cost no data.
  void EndRecovery() { recovered_ = true; }
  // Nothing is emitted or posted any more.
  void Detach();

 private:
  class MonitoredFile;
  template <class Call>
  auto Run(DiskWatch& watch, Call call);
  [[nodiscard]] bool IsFailure(const absl::Status& status) const;
  void NoteFailure(const absl::Status& why, bool passed);

  const Clock& clock_;
  const std::shared_ptr<DiskWatch> watch_;
  const std::shared_ptr<DiskWatch> uncached_watch_;
  const NodeId node_;
  std::atomic<bool> recovered_{false};
  mutable std::mutex mutex_;  // guards all below
  EventSink* events_;
  Failures failures_;
  std::optional<MonoTime> last_event_;
};

// `base`, which must outlive the result, with reads that bypass the page cache. A failed read has
// Fact::kReadFailed.
std::unique_ptr<FileSystem> ReadingTheDevice(FileSystem& base);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_READ_MONITOR_H_
