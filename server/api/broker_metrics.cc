#include "server/api/broker_metrics.h"

namespace varve::server {

void BrokerMetrics::CountRequest(Rpc which, const absl::Status& status, Nanos duration,
                                 MetricsApi api) {
  RpcMetrics& cells = rpc(which, api);
  cells.requests.Add(1);
  cells.latency.Observe(duration);
  if (!status.ok()) CountError(which, ReasonOf(status), api);
}

void BrokerMetrics::CountRefusal(Rpc which, Reason reason, MetricsApi api) {
  CountRequest(which, absl::OkStatus(), 0, api);
  CountError(which, reason, api);
}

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
