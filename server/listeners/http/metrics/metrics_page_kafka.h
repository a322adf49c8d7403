// The series of the Kafka listener on the /metrics page.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_KAFKA_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_KAFKA_H_

#include "server/api/kafka_metrics.h"
#include "server/listeners/http/metrics/metric_families.h"

namespace varve::server {

void AddKafka(MetricFamilies& page, const KafkaMetrics& metrics);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_KAFKA_H_
