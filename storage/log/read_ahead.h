// ReadAhead: the entries that the readers of backlogs are about to ask for.
#ifndef VARVE_STORAGE_LOG_READ_AHEAD_H_
#define VARVE_STORAGE_LOG_READ_AHEAD_H_

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "common/env/executor.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// Holds at most one run of verified entries for each position in a log, within one budget for all
// logs. The disk can then work while a reader's previous entries are on their way. A run that
// nobody takes expires, and is never displaced before. Does no I/O. Thread-safe.
class ReadAhead : public std::enable_shared_from_this<ReadAhead> {
 public:
  static constexpr Nanos kExpiry = 500 * kMillisecond;

  struct Run {
    std::weak_ptr<const ReplicaFiles> log = {};
    uint64_t changes = 0;  // the log's truncations and trims before the read
    std::vector<Entry> entries = {};
    MonoTime paced_until = {};
  };

  // `timers` must outlive all calls of Reserve.
  ReadAhead(size_t budget_bytes, Executor& timers, const Clock& clock)
      : budget_(budget_bytes), timers_(timers), clock_(clock) {}

  // Whether a read that returned `bytes` of `max_bytes` is probably one of many.
  [[nodiscard]] bool IsBacklog(size_t bytes, size_t max_bytes) const;
  // Makes room for the run at this position. Returns false if there is none, or the run exists.
  bool Reserve(GroupId group, Offset offset, size_t bytes);
  // Follows Reserve. A run without entries, or with more bytes than were reserved, is dropped.
  void Fill(GroupId group, Offset offset, Run run);
  // Returns nothing for a run that is not filled yet.
  std::optional<Run> Take(GroupId group, Offset offset);

 private:
  struct Slot {
    size_t bytes;
    MonoTime expires;
    Run run = {};
  };

  void ArmExpiry();  // mutex_ held
  void Expire();

  const size_t budget_;
  Executor& timers_;
  const Clock& clock_;
  std::mutex mutex_;  // Guards what follows.
  std::map<std::pair<GroupId, Offset>, Slot> slots_;
  size_t bytes_ = 0;
  bool armed_ = false;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_READ_AHEAD_H_
