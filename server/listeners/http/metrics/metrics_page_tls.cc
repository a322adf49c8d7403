#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {

void AddTls(MetricFamilies& page, const TlsReport& report, const TlsReport& external) {
  const auto expiry = page.Gauges("varve_tls_expiry_timestamp_seconds",
                                  "Unix time at which the certificate in use, or its CA, expires.");
  expiry.Add(report.certificate_expiry, {{"file", "cert"}});
  if (report.ca_expiry != 0) expiry.Add(report.ca_expiry, {{"file", "ca"}});
  if (external.certificate_expiry != 0)
    expiry.Add(external.certificate_expiry, {{"file", "external_cert"}});
  if (external.ca_expiry != 0) expiry.Add(external.ca_expiry, {{"file", "external_ca"}});
  page.Gauge("varve_tls_reload_failed",
             "1 while the TLS files on disk are not valid and the previous ones are in use.",
             report.reload_error.empty() && external.reload_error.empty() ? 0 : 1);
  page.Counter("varve_tls_reloads_total", "Times that changed TLS files were put to use.",
               report.reloads + external.reloads);
  page.Counter("varve_tls_refused_connections_total",
               "Connections whose handshake failed, or that sent plaintext to a TLS port.",
               report.refused_connections + external.refused_connections);
}

}  // namespace varve::server
