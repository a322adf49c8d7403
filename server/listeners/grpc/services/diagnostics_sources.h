// DiagnosticsSources: what the methods of varve.v1.DiagnosticsService read.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_

#include <cstdint>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

class BrokerMetrics;
class EventHistory;

// The references must outlive the gRPC server.
struct DiagnosticsSources {
  ClusterId cluster;
  NodeId node;
  uint64_t process_epoch = 0;
  WallTime started;  // of the process
  BrokerMetrics& metrics;
  const EventHistory& events;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_SOURCES_H_
