// BatchInterval: how far apart a broker under load keeps its small packets and journal commits.
// docs/internals/design-notes.md, "Only a broker under load waits for a batch".
#ifndef VARVE_COMMON_ENV_BATCH_INTERVAL_H_
#define VARVE_COMMON_ENV_BATCH_INTERVAL_H_

#include <atomic>
#include <functional>
#include <utility>

#include "common/env/clock.h"

namespace varve {

// Replication proposes the interval, and it applies only while the cores are full, because a wait
// saves CPU time and nothing else. An interval that is not proposed again expires, so the end of a
// load needs no call. Any thread may call At, and one at a time Propose.
class BatchInterval {
 public:
  static constexpr Nanos kLifetime = 50 * kMillisecond;

  explicit BatchInterval(std::function<bool(MonoTime now)> cores_are_full)
      : cores_are_full_(std::move(cores_are_full)) {}

  void Propose(Nanos interval, MonoTime now) {
    interval_.store(interval > 0 && cores_are_full_(now) ? interval : 0, std::memory_order_relaxed);
    expiry_.store(now + kLifetime, std::memory_order_relaxed);
  }
  // 0 means that nothing waits.
  [[nodiscard]] Nanos At(MonoTime now) const {
    return now < expiry_.load(std::memory_order_relaxed) ? interval_.load(std::memory_order_relaxed)
                                                         : 0;
  }

 private:
  const std::function<bool(MonoTime)> cores_are_full_;
  std::atomic<Nanos> interval_ = 0;
  std::atomic<MonoTime> expiry_ = MonoTime{};
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_BATCH_INTERVAL_H_
