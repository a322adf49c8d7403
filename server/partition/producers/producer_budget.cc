#include "server/partition/producers/producer_budget.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"

namespace varve::server {
namespace {

// What a partition keeps of its idle producers even when the broker is short of space.
constexpr size_t kFewestKeptProducers = 100;

}  // namespace

void ProducerBudget::SetCount(size_t producers) {
  if (producers > count_) limits_->producers += producers - count_;
  if (producers < count_) limits_->producers -= count_ - producers;
  count_ = producers;
}

absl::Status ProducerBudget::AdmitNew() const {
  if (count_ < kUsualProducersPerPartition) return absl::OkStatus();
  if (count_ >= kMaxProducersPerPartition)
    return MakeError(Reason::OVERLOADED, "the partition has its limit of ",
                     kMaxProducersPerPartition, " recent producers");
  if (limits_->producers < limits_->options.max_producers) return absl::OkStatus();
  return MakeError(
      Reason::OVERLOADED, "the broker has its limit of ", limits_->options.max_producers,
      " recent producers (producers.max_remembered), with ", count_, " in this partition");
}

WallTime ProducerBudget::Cutoff(std::vector<WallTime> last_appends, ClockWatch& clock) const {
  const auto ago = [&clock](Nanos limit) {
    return clock.TimeForLimit(limit / kMillisecond) - limit / kMillisecond;
  };
  const WallTime expired = ago(limits_->producer_expiration.load());
  size_t keep = kUsualProducersPerPartition / 8 * 7;
  if (limits_->producers > limits_->options.max_producers / 2)
    keep = std::clamp(last_appends.size() / 2, kFewestKeptProducers, keep);
  if (last_appends.size() <= keep) return expired;
  const auto newest_dropped = last_appends.end() - static_cast<ptrdiff_t>(keep) - 1;
  std::nth_element(last_appends.begin(), newest_dropped, last_appends.end());
  return std::max(expired, std::min(*newest_dropped + 1, ago(kProducerRetryWindow)));
}

Nanos ProducerBudget::review_interval() const {
  return std::min(limits_->producer_expiration.load(), 60 * kSecond);
}

}  // namespace varve::server
