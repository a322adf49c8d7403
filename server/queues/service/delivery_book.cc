#include "server/queues/service/delivery_book.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

pb::QueueSettle::Outcome OutcomeOf(Settlement::Kind kind) {
  if (kind == Settlement::Kind::kAcknowledge) return pb::QueueSettle::ACKNOWLEDGE;
  if (kind == Settlement::Kind::kRequeueUncounted) return pb::QueueSettle::UNCOUNTED;
  return kind == Settlement::Kind::kRequeue ? pb::QueueSettle::REQUEUE : pb::QueueSettle::REJECT;
}

auto CommandKeyOf(const SettledDelivery& one) {
  return std::tie(one.held.partition, one.held.session, one.held.queue_id, one.outcome,
                  one.delay_ms);
}

}  // namespace

void SendSettlements(QueueBackend& backend, std::vector<SettledDelivery> settled, bool may_wait,
                     StatusDone done) {
  const auto by_command = [](const SettledDelivery& a, const SettledDelivery& b) {
    return CommandKeyOf(a) < CommandKeyOf(b);
  };
  if (!std::is_sorted(settled.begin(), settled.end(), by_command))
    std::stable_sort(settled.begin(), settled.end(), by_command);
  const Join join(std::move(done));
  std::vector<HeldMessage> run;
  for (size_t i = 0; i < settled.size(); ++i) {
    const SettledDelivery& one = settled[i];
    run.push_back(one.held);
    if (i + 1 < settled.size() && run.size() < queues::kMaxSettleIds &&
        !by_command(one, settled[i + 1]))
      continue;
    pb::QueueSettle how;
    how.set_outcome(one.outcome);
    if (one.delay_ms) how.set_delay_ms(*one.delay_ms);
    how.set_may_wait(may_wait);
    backend.session(one.held.partition).Settle(run, std::move(how), join.Add());
    run.clear();
  }
  join.Seal();
}

void DeliveryBook::Add(uint64_t tag, const HeldMessage& held, uint64_t consumer,
                       DeliveryTimeout timeout) {
  unsettled_.emplace_hint(unsettled_.end(), tag, Unsettled{held, consumer, timeout});
  if (timeout.ms != 0) timeouts_.emplace_hint(timeouts_.end(), timeout.due, tag);
  lease_.OnDelivered(held.partition);
  holdings_.Add({consumer, held.queue_id, held.partition}, tag, clock_.Now());
}

absl::Status DeliveryBook::Take(const Settlement& settlement, std::vector<SettledDelivery>* out) {
  const int64_t delay = settlement.delay_ms.value_or(0);
  if (delay < 0 || delay > queues::kMaxQueueDurationMs)
    return MakeError(Reason::INVALID_REQUEST, "the delay must be 0 to ",
                     queues::kMaxQueueDurationMs, " ms, not ", delay);
  auto first = unsettled_.begin();
  auto end = unsettled_.end();
  if (settlement.tag != 0 || !settlement.multiple) {
    const auto named = unsettled_.find(settlement.tag);
    if (named == end)
      return MakeError(Reason::UNKNOWN_DELIVERY, "unknown delivery tag ", settlement.tag);
    if (!settlement.multiple) first = named;
    end = std::next(named);
  }
  for (auto one = first; one != end; ++one) {
    lease_.OnSettled(one->second.held.partition);
    timeouts_.erase({one->second.timeout.due, one->first});
    holdings_.Remove({one->second.consumer, one->second.held.queue_id, one->second.held.partition},
                     one->first);
    out->push_back({one->first, one->second.held, one->second.consumer, OutcomeOf(settlement.kind),
                    settlement.delay_ms, one->second.timeout});
  }
  unsettled_.erase(first, end);
  return absl::OkStatus();
}

std::optional<MonoTime> DeliveryBook::next_timeout() const {
  if (timeouts_.empty()) return std::nullopt;
  return timeouts_.begin()->first;
}

absl::Status DeliveryBook::CheckTimeouts(MonoTime now) const {
  if (timeouts_.empty() || timeouts_.begin()->first > now) return absl::OkStatus();
  const uint64_t tag = timeouts_.begin()->second;
  return MakeError(
      Reason::QUEUE_PRECONDITION_FAILED, "delivery acknowledgement timed out: delivery ", tag,
      " was not settled within its x-consumer-timeout of ", unsettled_.at(tag).timeout.ms, " ms");
}

bool DeliveryBook::HoldsFrom(uint32_t partition) const {
  return std::ranges::any_of(unsettled_, [partition](const auto& entry) {
    return entry.second.held.partition == partition;
  });
}

}  // namespace varve::server::queueing
