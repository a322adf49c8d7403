// RunStopTimer: divides the stop_timeout of Run among the steps of its stop.
#ifndef VARVE_CLIENT_RUN_RUN_STOP_TIMER_H_
#define VARVE_CLIENT_RUN_RUN_STOP_TIMER_H_

#include <algorithm>
#include <chrono>
#include <optional>

#include "client/core/loop_control.h"

namespace varve::client {

// Handlers start until two steps before the end. The first step is for the records that they have
// sent, and the second for the last commit. Pure and not thread-safe.
class RunStopTimer {
 public:
  explicit RunStopTimer(Nanos timeout) : timeout_(timeout) {}

  void Start(MonoTime now) { end_ = now + timeout_; }
  [[nodiscard]] bool started() const { return end_.has_value(); }
  [[nodiscard]] Nanos step() const { return std::min(timeout_ / 4, 2 * kSecond); }
  [[nodiscard]] MonoTime end_of_handling() const { return *end_ - 2 * step(); }

  // If a slow handler has used up the time, a longer wait can still save its work.
  [[nodiscard]] std::chrono::milliseconds TimeForCommit(MonoTime now) const {
    using std::chrono::milliseconds;
    const Nanos left = end_ ? *end_ - step() / 10 - now : 0;
    if (left <= 0) return kLoopCloseTimeout;
    return std::clamp<milliseconds>(milliseconds(left / kMillisecond), std::chrono::seconds(1),
                                    kLoopCloseTimeout);
  }

 private:
  const Nanos timeout_;
  std::optional<MonoTime> end_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_RUN_STOP_TIMER_H_
