// DiagnosticsSources: what the methods of varve.v1.DiagnosticsService read.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

class BrokerMetrics;
class EventHistory;

struct ProcessReport {
  struct Setting {
    std::string name;
    std::string value;  // without secrets
    std::string source;
  };
  std::string commit;
  std::string system;
  std::vector<Setting> settings;
  // Thread-safe. It may block for half a second if a shard stands still.
  std::function<std::string()> metrics_page;
};

// The references must outlive the gRPC server.
struct DiagnosticsSources {
  ClusterId cluster;
  NodeId node;
  uint64_t process_epoch = 0;
  WallTime started;  // of the process
  BrokerMetrics& metrics;
  const EventHistory& events;
  ProcessReport process = {};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_
