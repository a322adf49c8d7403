// ClosedConnections: reports the gRPC connections that a limit of the broker has closed.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CLOSED_CONNECTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CLOSED_CONNECTIONS_H_

#include <cstdint>
#include <mutex>
#include <string_view>

#include "common/env/clock.h"
#include "common/env/event_sink.h"

namespace varve::server {

// Emits at most ten events a minute. The next event counts the omitted ones. Thread-safe.
class ClosedConnections {
 public:
  ClosedConnections(const Clock& clock, EventSink& events) : clock_(clock), events_(events) {}

  // `client` is host:port.
  void Report(std::string_view client, std::string_view why);

 private:
  const Clock& clock_;
  EventSink& events_;
  std::mutex mutex_;  // guards all below
  MonoTime minute_ends_;
  int reported_ = 0;
  uint64_t omitted_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CLOSED_CONNECTIONS_H_
