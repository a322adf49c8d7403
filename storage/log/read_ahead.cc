#include "storage/log/read_ahead.h"

#include <algorithm>

#include "storage/disk/read_pacer.h"

namespace varve::storage {

bool ReadAhead::IsBacklog(size_t bytes, size_t max_bytes) const {
  return bytes >= std::min(ReadPacer::kLeastBytes, budget_ / 8) && bytes <= max_bytes &&
         bytes >= max_bytes / 2;
}

bool ReadAhead::Reserve(GroupId group, Offset offset, size_t bytes) {
  const std::lock_guard lock(mutex_);
  if (bytes > budget_ - bytes_) return false;
  if (!slots_.try_emplace({group, offset}, Slot{bytes, clock_.Now() + kExpiry}).second)
    return false;
  bytes_ += bytes;
  ArmExpiry();
  return true;
}

void ReadAhead::Fill(GroupId group, Offset offset, Run run) {
  size_t bytes = 0;
  for (const Entry& entry : run.entries) bytes += entry.frame.size();
  const std::lock_guard lock(mutex_);
  const auto at = slots_.find({group, offset});
  if (at == slots_.end()) return;
  if (bytes == 0 || bytes > at->second.bytes) {
    bytes_ -= slots_.extract(at).mapped().bytes;
    return;
  }
  at->second.run = std::move(run);
}

std::optional<ReadAhead::Run> ReadAhead::Take(GroupId group, Offset offset) {
  const std::lock_guard lock(mutex_);
  const auto at = slots_.find({group, offset});
  if (at == slots_.end() || at->second.run.entries.empty()) return std::nullopt;
  bytes_ -= at->second.bytes;
  return std::move(slots_.extract(at).mapped().run);
}

void ReadAhead::ArmExpiry() {
  if (slots_.empty() || std::exchange(armed_, true)) return;
  timers_.RunAt(clock_.Now() + kExpiry / 2, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Expire();
  });
}

void ReadAhead::Expire() {
  const std::lock_guard lock(mutex_);
  std::erase_if(slots_, [this, now = clock_.Now()](const auto& slot) {
    if (slot.second.expires > now) return false;
    bytes_ -= slot.second.bytes;
    return true;
  });
  armed_ = false;
  ArmExpiry();
}

}  // namespace varve::storage
