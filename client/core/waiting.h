// How the library waits: durations saturate, and a StopScope interrupts.
#ifndef VARVE_CLIENT_CORE_WAITING_H_
#define VARVE_CLIENT_CORE_WAITING_H_

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <stop_token>

#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

// Stands for "no limit". Sums of a few of these and a time still fit into 64 bits.
inline constexpr std::chrono::hours kLongestWait{24 * 365 * 30};

// Every duration of a user must pass through this. Negative ones count as zero.
template <class Count, class Period>
constexpr Nanos ToNanos(std::chrono::duration<Count, Period> span) {
  static_assert(sizeof(Count) == sizeof(Nanos));
  using Span = decltype(span);
  return std::chrono::nanoseconds(std::clamp(span, Span::zero(), Span(kLongestWait))).count();
}

// For a setting that the brokers limit: max() means the longest that they allow.
constexpr std::chrono::milliseconds MaxAs(std::chrono::milliseconds span,
                                          std::chrono::milliseconds longest) {
  return span == std::chrono::milliseconds::max() ? longest : span;
}

// The max() of seconds, minutes or hours overflows in the caller's conversion, and arrives as minus
// one of its unit. A call that ends by itself takes that as no limit rather than give up its work.
constexpr std::chrono::milliseconds RestoreMax(std::chrono::milliseconds timeout) {
  const bool overflowed = timeout == std::chrono::seconds(-1) ||
                          timeout == std::chrono::minutes(-1) || timeout == std::chrono::hours(-1);
  return overflowed ? std::chrono::milliseconds::max() : timeout;
}

inline MonoTime DeadlineAfter(std::chrono::milliseconds timeout) {
  return RealClock().Now() + ToNanos(timeout);
}

// The token of this thread's innermost StopScope; null without one.
const std::stop_token* CurrentStopToken();
bool StopRequested();
// The result of a call that a StopScope has ended.
Status Interrupted(RequestOutcome outcome = RequestOutcome::kUnknown);
// Replaces the timeout error of an interrupted wait, and passes everything else on.
Status OrInterrupted(const Status& status);

// Waits until `ready` holds. False at the deadline, or when this thread's stop is requested.
template <class Ready>
bool WaitFor(std::condition_variable& changed, std::unique_lock<std::mutex>& lock,
             MonoTime deadline, Ready ready) {
  const std::stop_token* token = CurrentStopToken();
  const auto left = [&] { return std::chrono::nanoseconds(deadline - RealClock().Now()); };
  if (token == nullptr) return changed.wait_for(lock, left(), ready);
  while (!ready()) {
    if (token->stop_requested() || left().count() <= 0) return false;
    // The stop callback takes the mutex, so it is registered and removed without it.
    lock.unlock();
    {
      const std::stop_callback wake(*token, [&changed, mutex = lock.mutex()] {
        const std::lock_guard held(*mutex);
        changed.notify_all();
      });
      std::unique_lock held(*lock.mutex());
      changed.wait_for(held, left(), [&] { return token->stop_requested() || ready(); });
    }
    lock.lock();
  }
  return true;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_WAITING_H_
