#include "server/listeners/http/metrics/metrics_page_kafka.h"

#include <string>

namespace varve::server {

void AddKafka(MetricFamilies& page, const KafkaMetrics& metrics) {
  page.Counter("varve_kafka_received_bytes_total", "Bytes read from Kafka clients.",
               metrics.bytes_received.value());
  page.Counter("varve_kafka_sent_bytes_total", "Bytes written to Kafka clients.",
               metrics.bytes_sent.value());
  page.Gauge("varve_kafka_request_memory_bytes", "Memory that Kafka requests hold in the listener.",
             static_cast<double>(metrics.request_bytes->load()));
  auto& closed = page.Add("varve_kafka_closed_connections_total", prometheus::MetricType::Counter,
                          "Kafka connections that the broker closed because of a fault.");
  MetricFamilies::AddCounter(closed, static_cast<double>(metrics.closed_error.value()),
                             {{"cause", "error"}});
  MetricFamilies::AddCounter(closed, static_cast<double>(metrics.closed_stalled.value()),
                             {{"cause", "stalled"}});
  auto& latency = page.Add("varve_kafka_request_seconds", prometheus::MetricType::Histogram,
                           "Time from the start of a Kafka request's handler to its response.");
  for (const auto& [key, api] : metrics.apis) {
    // A histogram has 21 series, so APIs that nobody has called are left out.
    const LatencyCounts counts = api.latency.Read();
    if (counts.sum > 0 || api.name == "Metadata")
      MetricFamilies::AddHistogram(latency, counts, kNanosPerSecond,
                                   {{"api", std::string(api.name)}});
  }
}

}  // namespace varve::server
