// The series of logins, denials, quotas and the audit log.
#ifndef VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_SECURITY_H_
#define VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_SECURITY_H_

#include "server/api/security.h"
#include "server/listeners/http/metrics/metric_families.h"

namespace varve::server {

void AddSecurity(MetricFamilies& page, const SecurityMetrics& metrics);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_METRICS_METRICS_PAGE_SECURITY_H_
