// PendingForwards: the dead letters and due messages that a broker is passing on.
#ifndef VARVE_SERVER_API_PENDING_FORWARDS_H_
#define VARVE_SERVER_API_PENDING_FORWARDS_H_

#include <memory>
#include <mutex>

#include "common/env/clock.h"

namespace varve::server {

// A message is first stored at its target and then removed at its source. A broker that stopped in
// between would duplicate it, so a clean stop waits for these. Thread-safe.
class PendingForwards {
 public:
  // The forward is pending while a copy of its ticket exists. Tickets may outlive this object.
  using Ticket = std::shared_ptr<const void>;

  // Returns null once the broker is stopping. The message must then stay at its source.
  [[nodiscard]] Ticket Begin() {
    const std::lock_guard lock(mutex_);
    return open_;
  }

  // Refuses further forwards. Returns true if none is pending, or if the first call was too long
  // ago: an unavailable target must not keep the broker from stopping.
  [[nodiscard]] bool Drain(MonoTime now) {
    constexpr Nanos kLongestWait = 5 * kSecond;
    const std::lock_guard lock(mutex_);
    if (open_ != nullptr) deadline_ = now + kLongestWait;
    open_.reset();
    return tickets_.expired() || now >= deadline_;
  }

 private:
  std::mutex mutex_;  // guards all below
  Ticket open_ = std::make_shared<char>();
  const std::weak_ptr<const void> tickets_ = open_;
  MonoTime deadline_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_PENDING_FORWARDS_H_
