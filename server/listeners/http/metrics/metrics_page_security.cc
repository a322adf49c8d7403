#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddSecurity(MetricFamilies& page, const SecurityMetrics& metrics) {
  page.Counter("varve_logins_total",
               "Logins that succeeded, without repeated uses of a cached password.",
               metrics.logins.value());
  page.Counter("varve_login_failures_total",
               "Failed logins, and requests without a valid identity.",
               metrics.failed_logins.value());
  page.Counter("varve_logins_throttled_total",
               "Logins refused because too many from their address had failed.",
               metrics.throttled_logins.value());
  page.Counter("varve_access_denials_total", "Operations refused for lack of a right or of quota.",
               metrics.denials.value());
  page.Counter("varve_quota_throttled_requests_total", "Transfers that exceeded a byte quota.",
               metrics.throttled_requests.value());
  page.Counter("varve_quota_throttle_seconds_total", "Sum of the pauses that byte quotas imposed.",
               static_cast<double>(metrics.throttle_milliseconds.value()) / 1e3);
  page.Counter("varve_quota_refused_connections_total",
               "Connections refused by a user's connection quota.",
               metrics.refused_connections.value());
  page.Counter("varve_audit_events_total", "Audit events written to the log.",
               metrics.audit_events.value());
  page.Counter("varve_audit_events_dropped_total", "Audit events left out by the rate limit.",
               metrics.audit_events_dropped.value());
}

}  // namespace varve::server
