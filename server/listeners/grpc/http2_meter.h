// Http2Meter: charges a gRPC connection for its open calls and unfinished messages.
#ifndef VARVE_SERVER_LISTENERS_GRPC_HTTP2_METER_H_
#define VARVE_SERVER_LISTENERS_GRPC_HTTP2_METER_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "common/base/limits.h"
#include "server/api/gate.h"
#include "server/net/tls/relay_meter.h"

namespace varve::server {

// What the library holds for an open call.
inline constexpr size_t kGrpcCallBytes = 20 * limits::kKiB;

// gRPC shows a message only when it is complete, and cancels arbitrary calls when its own quota is
// used up. The meter therefore follows the frames in both directions, and applies ConnectionMemory
// and HeaderLimit. It leaves malformed frames to the library. `gate` and `clock` must outlive it.
// `report` runs once, if the meter closes the connection.
std::unique_ptr<RelayMeter> NewHttp2Meter(Gate& gate, const Clock& clock, ClientRef client,
                                          std::function<std::string()> tenant,
                                          std::function<void()> wake,
                                          std::function<void(std::string_view why)> report);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_HTTP2_METER_H_
