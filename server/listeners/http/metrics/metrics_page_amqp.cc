#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddAmqp(MetricFamilies& page, const AmqpMetrics& metrics) {
  page.Gauge("varve_amqp_connections", "Open AMQP connections.", metrics.connections.load());
  page.Gauge("varve_amqp_channels", "Open AMQP channels.", metrics.channels.load());
  page.Gauge("varve_amqp_blocked_connections",
             "AMQP connections whose publishes wait for disk space.",
             metrics.blocked_connections.load());
  page.Counter("varve_amqp_received_bytes_total", "Bytes read from AMQP clients.",
               metrics.bytes_received.value());
  page.Counter("varve_amqp_sent_bytes_total", "Bytes written to AMQP clients.",
               metrics.bytes_sent.value());
  page.Counter("varve_amqp_channel_errors_total",
               "AMQP channels that the broker closed with an error.",
               metrics.channel_errors.value());
  const auto closed = page.Counters("varve_amqp_closed_connections_total",
                                    "AMQP connections that the broker closed because of a fault.");
  closed.Add(metrics.closed_error.value(), {{"cause", "error"}});
  closed.Add(metrics.closed_stalled.value(), {{"cause", "stalled"}});
}

}  // namespace varve::server
