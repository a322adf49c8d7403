#include "server/partition/recovery_pace.h"

#include <algorithm>

namespace varve::server {

MonoTime RecoveryPace::Take(uint64_t bytes) {
  bytes_.fetch_add(bytes, std::memory_order_relaxed);
  const MonoTime now = clock_.Now();
  if (bytes_per_second_ == 0) return now;
  // Without rounding errors that would add up: a piece has at most some MiB.
  const auto cost =
      static_cast<Nanos>(static_cast<double>(bytes) * kSecond /
                         static_cast<double>(std::max(bytes_per_second_, at_least_.load())));
  Nanos free_at = free_at_.load(std::memory_order_relaxed);
  Nanos next = 0;
  do {
    next = std::max(free_at, now - MonoTime{}) + cost;
  } while (!free_at_.compare_exchange_weak(free_at, next, std::memory_order_relaxed));
  return MonoTime{} + next;
}

uint64_t BytesOf(const std::vector<Entry>& entries) {
  uint64_t bytes = 0;
  for (const Entry& entry : entries) bytes += entry.header.frame_bytes();
  return bytes;
}

}  // namespace varve::server
