// What DiagnosticsService.GetBrokerReport says about this process.
#ifndef VARVE_SERVER_PROCESS_PROCESS_REPORT_H_
#define VARVE_SERVER_PROCESS_PROCESS_REPORT_H_

#include "server/config/config.h"
#include "server/listeners/grpc/services/diagnostics_sources.h"
#include "server/process/admin_pages.h"

namespace varve::server {

// `view` must outlive the result.
ProcessReport MakeProcessReport(const Config& config, AdminView& view);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PROCESS_REPORT_H_
