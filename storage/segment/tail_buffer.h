// TailBuffer: merges small appends, which the journal has made durable, into few segment writes.
#ifndef VARVE_STORAGE_SEGMENT_TAIL_BUFFER_H_
#define VARVE_STORAGE_SEGMENT_TAIL_BUFFER_H_

#include <deque>
#include <list>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "common/env/clock.h"
#include "storage/segment/file_work.h"

namespace varve::storage {

// Holds at most one merged work per replica, its tail, and only while the directory is busy. Every
// call returns the works that are due, and the caller carries them out in that order. Does no I/O.
// Not thread-safe.
class TailBuffer {
 public:
  struct Limits {
    size_t tail_bytes = 0;   // a tail is due at between half and all of this; 0: nothing is held
    size_t total_bytes = 0;  // beyond this, the oldest tails are due
    Nanos delay = 0;         // a tail of this age is due
  };
  // The directory is busy while kBusyWorks works arrive within kWindow.
  static constexpr Nanos kWindow = 200 * kMillisecond;
  static constexpr size_t kBusyWorks = 8;

  explicit TailBuffer(Limits limits) : limits_(limits) {}

  [[nodiscard]] std::vector<FileWork> Add(FileWork work, MonoTime now);
  // The tails that are too old, or all of them if the directory is no longer busy.
  [[nodiscard]] std::vector<FileWork> TakeDue(MonoTime now);
  [[nodiscard]] std::vector<FileWork> TakeAll();
  [[nodiscard]] bool empty() const { return tails_.empty(); }

 private:
  struct Tail {
    FileWork work;
    MonoTime since;
  };
  using Tails = std::list<Tail>;

  [[nodiscard]] bool Busy(MonoTime now) const;
  void Take(Tails::iterator tail, std::vector<FileWork>* due);

  const Limits limits_;
  Tails tails_;                                                           // oldest first
  absl::flat_hash_map<const ReplicaFiles*, Tails::iterator> by_replica_;  // never iterated
  size_t bytes_ = 0;
  std::deque<MonoTime> arrivals_;  // of the last kBusyWorks works
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_SEGMENT_TAIL_BUFFER_H_
