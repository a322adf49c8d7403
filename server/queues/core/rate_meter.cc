#include "server/queues/core/rate_meter.h"

#include <algorithm>

namespace varve::server::queues {

RateMeter::Counts RateMeter::CountsIn(const pb::QueueCounters& counters) {
  return {counters.published(), counters.delivered(), counters.acknowledged(),
          counters.redelivered()};
}

const RateMeter::Counts& RateMeter::BaseOf(int64_t period) const {
  if (period <= period_) return before_previous_;
  return period == period_ + 1 ? before_current_ : latest_;
}

void RateMeter::Reset(const pb::QueueCounters& counters) {
  before_previous_ = before_current_ = latest_ = CountsIn(counters);
}

void RateMeter::Note(int64_t now_ms, const pb::QueueCounters& counters) {
  if (const int64_t period = now_ms / kPeriodMs; period > period_) {
    before_previous_ = BaseOf(period);
    before_current_ = latest_;
    period_ = period;
  }
  latest_ = CountsIn(counters);
}

pb::QueueRates RateMeter::At(int64_t now_ms) const {
  const Counts& base = BaseOf(now_ms / kPeriodMs);
  const auto span_ms = static_cast<double>(kPeriodMs + std::max<int64_t>(now_ms, 0) % kPeriodMs);
  const auto rate = [&](size_t i) {
    return static_cast<double>(latest_[i] - std::min(latest_[i], base[i])) * 1000 / span_ms;
  };
  pb::QueueRates rates;
  rates.set_published(rate(0));
  rates.set_delivered(rate(1));
  rates.set_acknowledged(rate(2));
  rates.set_redelivered(rate(3));
  return rates;
}

}  // namespace varve::server::queues
