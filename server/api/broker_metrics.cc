#include "server/api/broker_metrics.h"

namespace varve::server {

void BrokerMetrics::CountError(Rpc which, Reason reason, MetricsApi api) {
  std::lock_guard lock(mutex_);
  ++errors_[static_cast<size_t>(api)][{which, reason}];
}

std::vector<std::pair<std::pair<Rpc, Reason>, uint64_t>> BrokerMetrics::Errors(
    MetricsApi api) const {
  std::lock_guard lock(mutex_);
  const auto& errors = errors_[static_cast<size_t>(api)];
  return {errors.begin(), errors.end()};
}

}  // namespace varve::server
