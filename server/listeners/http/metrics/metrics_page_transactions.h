// The part of /metrics that is about transactions.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TRANSACTIONS_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TRANSACTIONS_H_

#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

// `now`: by the clock that dates records.
void AddTransactions(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TRANSACTIONS_H_
