// The metrics of TLS on the page /metrics.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TLS_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TLS_H_

#include "server/listeners/http/metrics/metric_families.h"
#include "server/net/tls/certificate_store.h"

namespace varve::server {

void AddTls(MetricFamilies& page, const TlsReport& report);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_TLS_H_
