#include "storage/disk/read_pacer.h"

#include <algorithm>
#include <utility>

namespace varve::storage {

void ReadPacer::NoteAppend(size_t bytes, MonoTime now) {
  std::lock_guard lock(mutex_);
  last_append_ = now;
  free_bytes_ = std::min(kMostFreeBytes, free_bytes_ + kFreeBytesPerAppendedByte * bytes);
}

ReadPacer::Start ReadPacer::BeforeRead(MonoTime now) const {
  return {now, device_reads_ ? std::optional(device_reads_()) : std::nullopt};
}

bool ReadPacer::WasCached(size_t bytes, const Start& start, MonoTime now) const {
  const auto longest = static_cast<Nanos>(bytes * kSecond / kSlowestCachedBytesPerSecond);
  return start.device_reads && now - start.time <= longest && device_reads_() == start.device_reads;
}

Nanos ReadPacer::WaitAfterRead(size_t bytes, const Start& start, MonoTime now) {
  if (bytes < kLeastBytes || WasCached(bytes, start, now)) return 0;
  std::lock_guard lock(mutex_);
  if (!last_append_ || now - *last_append_ > kAppendsAreRecent) return 0;
  const Nanos elapsed = std::clamp<Nanos>(now - std::exchange(refilled_, now), 0, kSecond);
  const uint64_t earned = kFreeBytesPerSecond * static_cast<uint64_t>(elapsed) / kSecond;
  free_bytes_ = std::min(kMostFreeBytes, free_bytes_ + earned);
  if (bytes <= free_bytes_) {
    free_bytes_ -= bytes;
    return 0;
  }
  // Concurrent readers queue behind each other's waits. Where their reads overlap, the disk's time
  // counts once.
  const MonoTime begun = std::min(std::max(start.time, std::exchange(counted_until_, now)), now);
  const Nanos owed = std::max<Nanos>(paid_until_ - begun, 0) + kWaitPerBusyTime * (now - begun);
  const Nanos wait = std::min(owed, kLongestWait);
  paid_until_ = now + wait;
  return wait;
}

}  // namespace varve::storage
