// SyncCost: what a sync costs on a disk, apart from the bytes that it carries.
#ifndef VARVE_STORAGE_DISK_SYNC_COST_H_
#define VARVE_STORAGE_DISK_SYNC_COST_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <limits>
#include <utility>

#include "common/env/clock.h"

namespace varve::storage {

// The cost is the shortest of the recent syncs, because the others have also waited for bytes or
// for a core. One thread calls Note, and any thread may call `factor`.
class SyncCost {
 public:
  // In this time, a disk of 130 MB/s writes the 64 KiB from which an append is large by default.
  static constexpr Nanos kFastSync = 500 * kMicrosecond;
  // At this factor, those 64 KiB become a whole commit, which is all that one sync of the journal
  // can carry.
  static constexpr Nanos kLargestFactor = 16;
  // A sync counts until between one and two times as many others have followed it.
  static constexpr size_t kWindow = 2048;

  void Note(Nanos duration) {
    shortest_ = std::min(shortest_, duration);
    const Nanos factor = std::min(shortest_, shortest_before_) / kFastSync;
    factor_ = static_cast<size_t>(std::clamp<Nanos>(factor, 1, kLargestFactor));
    if (++count_ % kWindow == 0) shortest_before_ = std::exchange(shortest_, kNone);
  }

  // How many fast syncs one sync of this disk is worth.
  [[nodiscard]] size_t factor() const { return factor_; }

 private:
  static constexpr Nanos kNone = std::numeric_limits<Nanos>::max();

  size_t count_ = 0;
  Nanos shortest_ = kNone;
  Nanos shortest_before_ = kNone;
  std::atomic<size_t> factor_ = 1;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_SYNC_COST_H_
