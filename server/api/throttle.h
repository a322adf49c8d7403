// Throttle: a caller's byte quota in one direction. Every listener and service enforces it here.
#ifndef VARVE_SERVER_API_THROTTLE_H_
#define VARVE_SERVER_API_THROTTLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/api/slow_requests.h"

namespace varve::server {

// A transfer starts when the earlier ones under the same quota are paid for, whichever connection
// made them. A Throttle keeps no usage itself, so a new connection starts with the same debt.
// Copyable and thread-safe; the gate and its Security must outlive it.
class Throttle {
 public:
  // Does nothing if `context.listener_throttles`.
  Throttle(const Gate& gate, const RequestContext& context, Traffic traffic);
  Throttle(const Gate& gate, Requester client, Traffic traffic);

  // As Quotas::Rate and Quotas::Charge. The bytes also count in ClientLoad, with or without a
  // quota, and a debt is noted in SlowRequests.
  [[nodiscard]] uint64_t rate() const;
  Nanos Charge(size_t bytes) const;
  // The debt, but at most kMaxThrottle.
  [[nodiscard]] Nanos Pause() const;
  // Runs `start` within the call if there is no debt. Otherwise it runs on `executor`, when the
  // debt is paid and it has its turn, when the broker stops, when `abandoned` returns true, or at
  // `until`. Runner has the Post and RunAt of an Executor.
  template <class Runner>
  void WhenPaid(const Clock& clock, Runner& executor, Task start,
                std::function<bool()> abandoned = {},
                std::optional<MonoTime> until = std::nullopt) const;

  // A call with a deadline, which waits for its turn.
  struct WaitingCall {
    MonoTime since;
    MonoTime deadline;
    // Shortly before its deadline, the call starts without its turn if the debt is no larger.
    Nanos lead = 0;
    std::function<bool()> ended;
    // Gets OK when the call may start, or else the Refusal. It is dropped once the call has ended.
    absl::AnyInvocable<void(absl::Status)> start;
  };
  // Call it on `executor`. `call.start` runs there, possibly within the call.
  template <class Runner>
  void AwaitTurnOfCall(const Clock& clock, Runner& executor, WaitingCall call) const;

  // For a caller that is too far ahead of its quota to be slowed by a pause.
  [[nodiscard]] absl::Status Refusal() const;

 private:
  struct WaitingTransfer {
    MonoTime since;
    std::optional<MonoTime> until;
    std::function<bool()> abandoned;
    Task start;
  };
  template <class Runner>
  void AwaitTurn(const Clock& clock, Runner& executor, WaitingTransfer transfer) const;
  // These return the time until the next look, or 0 to start.
  [[nodiscard]] Nanos WaitOf(const WaitingTransfer& transfer, MonoTime now) const;
  [[nodiscard]] absl::StatusOr<Nanos> WaitOf(const WaitingCall& call, MonoTime now) const;

  const Gate* gate_;
  Quotas* quotas_;    // null: no limit
  ClientLoad* load_;  // null: the listener counts the bytes
  Requester client_;
  Traffic traffic_;
};

template <class Runner>
void Throttle::WhenPaid(const Clock& clock, Runner& executor, Task start,
                        std::function<bool()> abandoned, std::optional<MonoTime> until) const {
  if (Pause() == 0) return start();
  AwaitTurn(clock, executor, {clock.Now(), until, std::move(abandoned), std::move(start)});
}

template <class Runner>
void Throttle::AwaitTurn(const Clock& clock, Runner& executor, WaitingTransfer transfer) const {
  const MonoTime now = clock.Now();
  const Nanos wait = WaitOf(transfer, now);
  if (wait == 0) return executor.Post(std::move(transfer.start));
  executor.RunAt(now + wait,
                 [self = *this, &clock, &executor, transfer = std::move(transfer)]() mutable {
                   self.AwaitTurn(clock, executor, std::move(transfer));
                 });
}

template <class Runner>
void Throttle::AwaitTurnOfCall(const Clock& clock, Runner& executor, WaitingCall call) const {
  if (call.ended()) return;
  const MonoTime now = clock.Now();
  const absl::StatusOr<Nanos> wait = WaitOf(call, now);
  if (!wait.ok() || *wait == 0) return call.start(wait.status());
  executor.RunAt(now + *wait, [self = *this, &clock, &executor, call = std::move(call)]() mutable {
    self.AwaitTurnOfCall(clock, executor, std::move(call));
  });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_THROTTLE_H_
