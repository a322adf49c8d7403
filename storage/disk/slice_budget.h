// SliceBudget: how many bytes of large appends may be unsynced while small appends need the disk.
#ifndef VARVE_STORAGE_DISK_SLICE_BUDGET_H_
#define VARVE_STORAGE_DISK_SLICE_BUDGET_H_

#include <cstddef>
#include <limits>
#include <mutex>

#include "common/base/limits.h"
#include "common/env/clock.h"

namespace varve::storage {

// The journal's sync waits for all that the device has cached, so large appends are synced in
// slices. The budget follows the disk's bandwidth: it grows until the bytes add kDelay to the time
// of a slice, or as much as the fastest slice took. A disk of 3 GB/s thus gets 3 MB.
//
// Does no I/O. Thread-safe.
class SliceBudget {
 public:
  static constexpr size_t kLeastBytes = 256 * limits::kKiB;
  static constexpr size_t kMostBytes = 32 * limits::kMiB;
  static constexpr Nanos kDelay = kMillisecond;
  // After so many slices the budget starts again, so that the fastest one is a small one.
  static constexpr size_t kWindow = 4096;

  // The write and the sync of a slice took `duration`, while `bytes` were unsynced in all segments.
  void Note(size_t bytes, Nanos duration);
  [[nodiscard]] size_t bytes() const;

 private:
  static constexpr Nanos kNone = std::numeric_limits<Nanos>::max();

  mutable std::mutex mutex_;  // guards all below
  size_t bytes_ = kLeastBytes;
  size_t slices_ = 0;
  Nanos fastest_ = kNone;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_SLICE_BUDGET_H_
