// AmqpMetrics: what the AMQP listener counts.
#ifndef VARVE_SERVER_API_AMQP_METRICS_H_
#define VARVE_SERVER_API_AMQP_METRICS_H_

#include <atomic>
#include <cstdint>

#include "common/env/metric_cells.h"

namespace varve::server {

// The cells are thread-safe.
struct AmqpMetrics {
  std::atomic<int64_t> connections{0}, channels{0};
  std::atomic<int64_t> blocked_connections{0};  // Their publishes wait for disk space.
  Counter bytes_received, bytes_sent;
  // Connections that the broker closed, by cause.
  Counter closed_error, closed_stalled;
  Counter channel_errors;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_AMQP_METRICS_H_
