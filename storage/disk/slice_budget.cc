#include "storage/disk/slice_budget.h"

#include <algorithm>

namespace varve::storage {

void SliceBudget::Note(size_t bytes, Nanos duration) {
  const std::lock_guard lock(mutex_);
  if (++slices_ % kWindow == 0) {
    bytes_ = kLeastBytes;
    fastest_ = kNone;
    return;
  }
  fastest_ = std::min(fastest_, duration);
  const Nanos allowed = fastest_ + std::max(fastest_, kDelay);
  // What would have taken the allowed time, within a factor of two of what was tried.
  const auto fitting = bytes * static_cast<uint64_t>(allowed) /
                       static_cast<uint64_t>(std::max(duration, allowed / 2));
  bytes_ = duration <= allowed ? std::max<size_t>(bytes_, fitting)
                               : std::clamp<size_t>(fitting, bytes_ / 2, bytes_);
  bytes_ = std::clamp(bytes_, kLeastBytes, kMostBytes);
}

size_t SliceBudget::bytes() const {
  const std::lock_guard lock(mutex_);
  return bytes_;
}

}  // namespace varve::storage
