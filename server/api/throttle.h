// Throttle: a caller's byte quota in one direction. Every listener and service enforces it here.
#ifndef VARVE_SERVER_API_THROTTLE_H_
#define VARVE_SERVER_API_THROTTLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "server/api/gate.h"
#include "server/api/security.h"

namespace varve::server {

// How often a waiting transfer checks whether its quota was raised or the broker is stopping.
inline constexpr Nanos kQuotaRecheck = 500 * kMillisecond;

// A transfer starts when the earlier ones under the same quota are paid for, whichever connection
// made them. A Throttle keeps no usage itself, so a new connection starts with the same debt.
// Copyable and thread-safe; the gate and its Security must outlive it.
class Throttle {
 public:
  // Does nothing if `context.listener_throttles`.
  Throttle(const Gate& gate, const RequestContext& context, Traffic traffic);
  Throttle(const Gate& gate, Identity identity, std::string client_id, Traffic traffic);

  // As Quotas::Rate and Quotas::Charge.
  [[nodiscard]] uint64_t rate() const;
  Nanos Charge(size_t bytes) const;
  // The debt, but at most kMaxThrottle.
  [[nodiscard]] Nanos Pause() const;
  // Runs `start` within the call if there is no debt. Otherwise it runs on `executor`, when the
  // debt is paid and it has its turn, when the broker stops, or when `abandoned` returns true.
  // Runner has the Post and RunAt of an Executor.
  template <class Runner>
  void WhenPaid(const Clock& clock, Runner& executor, Task start,
                std::function<bool()> abandoned = {}) const;

  // For a caller that is too far ahead of its quota to be slowed by a pause.
  [[nodiscard]] absl::Status Refusal() const;

 private:
  template <class Runner>
  void AwaitTurn(const Clock& clock, Runner& executor, Task start,
                 std::function<bool()> abandoned) const;

  const Gate* gate_;
  Quotas* quotas_;  // null: no limit
  Identity identity_;
  std::string client_id_;
  Traffic traffic_;
};

template <class Runner>
void Throttle::WhenPaid(const Clock& clock, Runner& executor, Task start,
                        std::function<bool()> abandoned) const {
  if (Pause() == 0) return start();
  AwaitTurn(clock, executor, std::move(start), std::move(abandoned));
}

template <class Runner>
void Throttle::AwaitTurn(const Clock& clock, Runner& executor, Task start,
                         std::function<bool()> abandoned) const {
  const MonoTime now = clock.Now();
  const bool gives_up = gate_->closed() || (abandoned && abandoned());
  const Nanos wait = gives_up ? 0 : quotas_->TakeTurn(identity_, client_id_, traffic_);
  if (wait == 0) return executor.Post(std::move(start));
  const MonoTime next = now + std::min(wait, kQuotaRecheck);
  executor.RunAt(next, [self = *this, &clock, &executor, start = std::move(start),
                        abandoned = std::move(abandoned)]() mutable {
    self.AwaitTurn(clock, executor, std::move(start), std::move(abandoned));
  });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_THROTTLE_H_
