// The part of /metrics that is about moves of replicas between brokers.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_REBALANCE_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_REBALANCE_H_

#include "server/api/broker_metrics.h"
#include "server/listeners/http/metrics/metric_families.h"

namespace varve::server {

void AddRebalance(MetricFamilies& page, const RebalanceMetrics& metrics);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_REBALANCE_H_
