#include "server/api/broker_metrics.h"

namespace varve::server {

void BrokerMetrics::CountError(Rpc which, Reason reason) {
  std::lock_guard lock(mutex_);
  ++errors_[{which, reason}];
}

std::vector<std::pair<std::pair<Rpc, Reason>, uint64_t>> BrokerMetrics::Errors() const {
  std::lock_guard lock(mutex_);
  return {errors_.begin(), errors_.end()};
}

}  // namespace varve::server
