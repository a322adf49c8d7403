// The metrics of tiered storage.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_ARCHIVE_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_ARCHIVE_H_

#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddArchive(MetricFamilies& page, const MetricsInput::BrokerPart& broker, WallTime now);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_ARCHIVE_H_
