// KafkaMetrics: what the Kafka listener counts.
#ifndef VARVE_SERVER_API_KAFKA_METRICS_H_
#define VARVE_SERVER_API_KAFKA_METRICS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>

#include "common/env/metric_cells.h"

namespace varve::server {

// The cells are thread-safe. The listener fills `apis` before it accepts connections.
struct KafkaMetrics {
  struct Api {
    std::string_view name;
    LatencyHistogram latency;  // From the start of the handler to the response.
  };
  std::map<int16_t, Api> apis;  // By API key.
  std::atomic<int64_t> connections{0};
  Counter bytes_received, bytes_sent;
  // Connections that the broker closed, by cause.
  Counter closed_error, closed_stalled;
  // Memory that request frames and their decoded forms hold.
  std::shared_ptr<std::atomic<size_t>> request_bytes = std::make_shared<std::atomic<size_t>>(0);
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_KAFKA_METRICS_H_
