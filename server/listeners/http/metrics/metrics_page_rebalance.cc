#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddRebalance(MetricFamilies& page, const RebalanceMetrics& metrics) {
  page.Gauge("varve_rebalance_planned_moves",
             "Partitions that the rebalancing plan has yet to move; 0 except on the controller.",
             metrics.planned_moves.load());
  page.Gauge("varve_rebalance_active_moves",
             "Partitions that are moving, for any reason; 0 except on the controller.",
             metrics.active_moves.load());
  page.Counter("varve_rebalance_moves_total",
               "Moves of the rebalancing plan that this broker started as the controller.",
               metrics.started_moves.value());
}

}  // namespace varve::server
