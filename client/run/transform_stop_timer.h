// TransformStopTimer: ends Transform's waits for the brokers when its stop_timeout is over.
#ifndef VARVE_CLIENT_RUN_TRANSFORM_STOP_TIMER_H_
#define VARVE_CLIENT_RUN_TRANSFORM_STOP_TIMER_H_

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <thread>
#include <utility>

#include "client/core/loop_control.h"
#include "client/core/waiting.h"

namespace varve::client {

// Thread-safe. A stop from a signal handler can wake no thread, and the loop's own thread may be
// waiting for a broker. The timer therefore has a thread, which asks `should_start` regularly.
class TransformStopTimer {
 public:
  TransformStopTimer(std::function<bool()> should_start, std::chrono::milliseconds timeout)
      : should_start_(std::move(should_start)),
        timeout_(ToNanos(timeout)),
        thread_([this](const std::stop_token& ended) { Watch(ended); }) {}

  // For a StopScope. Its stop is requested when the time is over.
  [[nodiscard]] std::stop_token token() const { return expired_.get_token(); }
  [[nodiscard]] bool expired() const { return expired_.stop_requested(); }
  // The timeout for a call that no StopScope interrupts.
  [[nodiscard]] std::chrono::milliseconds Limit(std::chrono::milliseconds wanted) const {
    const std::lock_guard lock(mutex_);
    const Nanos left = deadline_ ? *deadline_ - RealClock().Now() : timeout_;
    return std::min(wanted, std::chrono::milliseconds(std::max<Nanos>(left, 0) / kMillisecond));
  }

 private:
  void Watch(const std::stop_token& ended) {
    std::condition_variable_any sleeping;
    std::unique_lock lock(mutex_);
    while (!deadline_ || RealClock().Now() < *deadline_) {
      sleeping.wait_for(lock, ended, std::chrono::nanoseconds(kLoopCheckInterval),
                        [] { return false; });
      if (ended.stop_requested()) return;
      if (!deadline_ && should_start_()) deadline_ = RealClock().Now() + timeout_;
    }
    expired_.request_stop();
  }

  const std::function<bool()> should_start_;
  const Nanos timeout_;
  std::stop_source expired_;
  mutable std::mutex mutex_;
  std::optional<MonoTime> deadline_;
  std::jthread thread_;  // It is last, because it uses the other members.
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_TRANSFORM_STOP_TIMER_H_
