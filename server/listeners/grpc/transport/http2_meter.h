// Http2Meter: applies the limits of a gRPC connection to its frames.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_METER_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_METER_H_

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "server/api/gate.h"
#include "server/listeners/grpc/transport/call_counts.h"
#include "server/net/tls/relay_meter.h"

namespace varve::server {

// gRPC shows a message only when it is complete, and cancels arbitrary calls when its own quota is
// used up. The meter therefore follows the frames in both directions, and applies CallMemory,
// HeaderLimit, CallBacklog, LateTrailers and PacketDelay. It leaves malformed frames to the
// library. `gate`, `counts` and `clock` must outlive it. `report` runs once, if the meter closes
// the connection.
std::unique_ptr<RelayMeter> NewHttp2Meter(Gate& gate, const Clock& clock, ClientRef client,
                                          CallCounts& counts, std::function<std::string()> tenant,
                                          std::function<void()> wake,
                                          std::function<void(std::string_view why)> report);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_HTTP2_METER_H_
