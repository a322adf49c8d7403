// RecoveryPace: how fast this broker copies logs for replicas that are being filled.
#ifndef VARVE_SERVER_PARTITION_RECOVERY_PACE_H_
#define VARVE_SERVER_PARTITION_RECOVERY_PACE_H_

#include <atomic>
#include <cstdint>
#include <vector>

#include "common/env/clock.h"
#include "common/log/entry.h"

namespace varve::server {

// One for the node, thread-safe: whoever copies a piece takes its bytes, and goes on when told. So
// all that is under way together keeps to the limit, each in its turn; it is ahead of it by one
// piece each at most.
class RecoveryPace {
 public:
  explicit RecoveryPace(const Clock& clock) : clock_(clock) {}
  // Before anything is copied; 0 is no limit.
  void SetLimit(uint64_t bytes_per_second) { bytes_per_second_ = bytes_per_second; }
  // An operator's rate for moves lifts a lower limit for as long as it is set; 0 is none.
  void AllowAtLeast(uint64_t bytes_per_second) { at_least_.store(bytes_per_second); }

  // Counts a piece that was copied; from when on its receiver may have the next one.
  MonoTime Take(uint64_t bytes);

  // Since the start.
  [[nodiscard]] uint64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }

 private:
  const Clock& clock_;
  uint64_t bytes_per_second_ = 0;
  std::atomic<uint64_t> at_least_{0};
  std::atomic<uint64_t> bytes_{0};
  std::atomic<Nanos> free_at_{0};  // when all that was taken has had its time
};

// Of whole frames, as a log holds them.
[[nodiscard]] uint64_t BytesOf(const std::vector<Entry>& entries);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_RECOVERY_PACE_H_
