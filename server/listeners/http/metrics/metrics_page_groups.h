// The part of /metrics that is about consumer groups.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_GROUPS_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_GROUPS_H_

#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddConsumerGroups(MetricFamilies& page, const MetricsInput::BrokerPart& broker);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_GROUPS_H_
