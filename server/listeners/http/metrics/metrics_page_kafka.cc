#include <string>

#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddKafka(MetricFamilies& page, const KafkaMetrics& metrics) {
  page.Counter("varve_kafka_received_bytes_total", "Bytes read from Kafka clients.",
               metrics.bytes_received.value());
  page.Counter("varve_kafka_sent_bytes_total", "Bytes written to Kafka clients.",
               metrics.bytes_sent.value());
  page.Gauge("varve_kafka_request_memory_bytes", "Memory that Kafka requests hold in the listener.",
             metrics.request_bytes->load());
  const auto closed = page.Counters("varve_kafka_closed_connections_total",
                                    "Kafka connections that the broker closed because of a fault.");
  closed.Add(metrics.closed_error.value(), {{"cause", "error"}});
  closed.Add(metrics.closed_stalled.value(), {{"cause", "stalled"}});
  const auto latency =
      page.Histograms("varve_kafka_request_seconds",
                      "Time from the start of a Kafka request's handler to its response.");
  for (const auto& [key, api] : metrics.apis) {
    // A histogram has 21 series, so APIs that nobody has called are left out.
    const LatencyCounts counts = api.latency.Read();
    if (counts.sum > 0 || api.name == "Metadata")
      latency.AddHistogram(counts, kNanosPerSecond, {{"api", std::string(api.name)}});
  }
}

}  // namespace varve::server
