// DeliveryWindows: divides the memory for deliveries in flight among the busy channels.
#ifndef VARVE_SERVER_QUEUES_SERVICE_DELIVERY_WINDOWS_H_
#define VARVE_SERVER_QUEUES_SERVICE_DELIVERY_WINDOWS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <utility>

#include "common/base/limits.h"
#include "common/env/clock.h"

namespace varve::server::queueing {

// A channel is busy if it has granted credit in this period or the last one, so idle consumers do
// not slow the others down. Thread-safe.
class DeliveryWindows {
 public:
  // The byte credit of a channel, out of `total`. The channel keeps `counted_in`, which starts at
  // 0.
  size_t Next(MonoTime now, size_t total, uint64_t* counted_in) {
    const std::lock_guard lock(mutex_);
    if (now >= period_end_) {
      busy_before_ = now < period_end_ + kPeriod ? busy_ : 0;
      busy_ = 0;
      ++period_;
      period_end_ = now + kPeriod;
    }
    if (std::exchange(*counted_in, period_) != period_) ++busy_;
    return std::min(total / std::max<size_t>({busy_, busy_before_, 1}), limits::kMiB);
  }

 private:
  static constexpr Nanos kPeriod = 5 * kSecond;

  std::mutex mutex_;
  uint64_t period_ = 1;
  MonoTime period_end_;
  size_t busy_ = 0;
  size_t busy_before_ = 0;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_DELIVERY_WINDOWS_H_
