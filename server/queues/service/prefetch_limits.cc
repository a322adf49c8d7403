#include "server/queues/service/prefetch_limits.h"

#include <utility>

namespace varve::server::queueing {

void PrefetchLimits::Set(PrefetchScope scope, uint32_t count, bool has_consumers, MonoTime now) {
  if (scope != PrefetchScope::kInferred || !has_consumers) {
    inferred_from_.reset();
    inferred_for_good_ = false;
  }
  // As in RabbitMQ, a limit for consumers lifts that of the channel.
  shared_ = scope == PrefetchScope::kChannel ? count : 0;
  if (scope == PrefetchScope::kChannel) return;
  const bool changes = std::exchange(per_consumer_, count) != count;
  if (scope != PrefetchScope::kInferred || !has_consumers) return;
  inferred_for_good_ = inferred_for_good_ || (inferred_from_ && changes);
  // The same count gives no running consumer more than it has, so it need not wait.
  inferred_from_ = changes && !inferred_for_good_ ? now + kConsumeWait : now;
}

void PrefetchLimits::OnConsume() {
  if (!inferred_for_good_) inferred_from_.reset();
}

SharedLimit PrefetchLimits::Shared(MonoTime now) const {
  if (inferred_from_ && *inferred_from_ <= now) return {per_consumer_, true};
  return {shared_, false};
}

std::optional<MonoTime> PrefetchLimits::NextChange(MonoTime now) const {
  return inferred_from_ && *inferred_from_ > now ? inferred_from_ : std::nullopt;
}

}  // namespace varve::server::queueing
