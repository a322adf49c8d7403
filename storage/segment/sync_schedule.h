// SyncSchedule: decides when the replicas with written segments are synced.
#ifndef VARVE_STORAGE_SEGMENT_SYNC_SCHEDULE_H_
#define VARVE_STORAGE_SEGMENT_SYNC_SCHEDULE_H_

#include <deque>
#include <memory>
#include <vector>

#include "common/env/clock.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// Each replica costs a pass one sync, which competes with those of the journal. A timed pass over
// many replicas is therefore put off, and then spread over one interval in slices. Does no I/O. Not
// thread-safe.
class SyncSchedule {
 public:
  using Replicas = std::vector<std::shared_ptr<ReplicaFiles>>;
  static constexpr Nanos kWaitPerReplica = 30 * kMillisecond;
  static constexpr size_t kSmallestSlice = 16;
  static constexpr size_t kMostSlices = 100;

  SyncSchedule(Nanos interval, Nanos longest_wait)
      : interval_(interval), longest_wait_(longest_wait) {}

  void Add(std::shared_ptr<ReplicaFiles> replica, MonoTime now);
  // The next slice of the timed pass, which may be empty. Call it again after `pause()`.
  [[nodiscard]] Replicas TakeDue(MonoTime now);
  [[nodiscard]] Replicas TakeAll();
  [[nodiscard]] Nanos pause() const;
  [[nodiscard]] bool empty() const { return waiting_.empty(); }

 private:
  [[nodiscard]] bool MayWait(MonoTime now) const;
  [[nodiscard]] Replicas Take(size_t count);

  const Nanos interval_;
  const Nanos longest_wait_;
  std::deque<std::shared_ptr<ReplicaFiles>> waiting_;  // oldest first
  size_t in_pass_ = 0;  // So many of the oldest belong to the timed pass that has begun.
  size_t slice_ = 0;
  MonoTime since_;  // when the first of the others was added
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_SYNC_SCHEDULE_H_
