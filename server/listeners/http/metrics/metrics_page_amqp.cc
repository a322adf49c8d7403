#include "server/listeners/http/metrics/metrics_page_amqp.h"

namespace varve::server {

void AddAmqp(MetricFamilies& page, const AmqpMetrics& metrics) {
  page.Gauge("varve_amqp_connections", "Open AMQP connections.",
             static_cast<double>(metrics.connections.load()));
  page.Gauge("varve_amqp_channels", "Open AMQP channels.",
             static_cast<double>(metrics.channels.load()));
  page.Gauge("varve_amqp_blocked_connections",
             "AMQP connections whose publishes wait for disk space.",
             static_cast<double>(metrics.blocked_connections.load()));
  page.Counter("varve_amqp_received_bytes_total", "Bytes read from AMQP clients.",
               metrics.bytes_received.value());
  page.Counter("varve_amqp_sent_bytes_total", "Bytes written to AMQP clients.",
               metrics.bytes_sent.value());
  page.Counter("varve_amqp_channel_errors_total",
               "AMQP channels that the broker closed with an error.",
               metrics.channel_errors.value());
  auto& closed = page.Add("varve_amqp_closed_connections_total", prometheus::MetricType::Counter,
                          "AMQP connections that the broker closed because of a fault.");
  MetricFamilies::AddCounter(closed, static_cast<double>(metrics.closed_error.value()),
                             {{"cause", "error"}});
  MetricFamilies::AddCounter(closed, static_cast<double>(metrics.closed_stalled.value()),
                             {{"cause", "stalled"}});
}

}  // namespace varve::server
