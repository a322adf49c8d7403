// The console's answers that are not the reply of one RPC. Each returns JSON, whose types are in
// console/src/api.ts. They block, and are thread-safe.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_REPORTS_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_REPORTS_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/listeners/console/console_router.h"

namespace varve::server {

// Every broker's description of itself, and the findings of 'varve doctor'.
absl::StatusOr<std::string> ReportHealth(ConsoleRouter& router, const RequestContext& caller);
// The counters of every broker that answers, by node.
absl::StatusOr<std::string> ReportSamples(ConsoleRouter& router, const RequestContext& caller);
// Renders the values of a varve.v1.PlainRecords. `format` is "auto", "json" or "msgpack".
absl::StatusOr<std::string> ReportValues(std::string_view format, const std::string& records);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_REPORTS_H_
