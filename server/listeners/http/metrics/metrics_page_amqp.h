// The series of the AMQP listener on the /metrics page.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_AMQP_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_AMQP_H_

#include "server/api/amqp_metrics.h"
#include "server/listeners/http/metrics/metric_families.h"

namespace varve::server {

void AddAmqp(MetricFamilies& page, const AmqpMetrics& metrics);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_AMQP_H_
