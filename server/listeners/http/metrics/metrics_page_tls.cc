#include "server/listeners/http/metrics/metrics_page_tls.h"

namespace varve::server {

void AddTls(MetricFamilies& page, const TlsReport& report) {
  auto& expiry = page.Add("varve_tls_expiry_timestamp_seconds", prometheus::MetricType::Gauge,
                          "Unix time at which the certificate in use, or its CA, expires.");
  MetricFamilies::AddGauge(expiry, static_cast<double>(report.certificate_expiry),
                           {{"file", "cert"}});
  if (report.ca_expiry != 0)
    MetricFamilies::AddGauge(expiry, static_cast<double>(report.ca_expiry), {{"file", "ca"}});
  page.Gauge("varve_tls_reload_failed",
             "1 while the TLS files on disk are not valid and the previous ones are in use.",
             report.reload_error.empty() ? 0 : 1);
  page.Counter("varve_tls_reloads_total", "Times that changed TLS files were put to use.",
               report.reloads);
  page.Counter("varve_tls_refused_connections_total",
               "Connections whose handshake failed, or that sent plaintext to a TLS port.",
               report.refused_connections);
}

}  // namespace varve::server
