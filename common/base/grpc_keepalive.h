// The channel arguments with which gRPC notices a peer that has stopped answering.
#ifndef VARVE_COMMON_BASE_GRPC_KEEPALIVE_H_
#define VARVE_COMMON_BASE_GRPC_KEEPALIVE_H_

#include <array>
#include <chrono>
#include <utility>

namespace varve {

struct GrpcKeepalive {
  // gRPC pings after receiving nothing for this time.
  std::chrono::milliseconds interval;
  // How long the peer's host may leave bytes unacknowledged. Before gRPC 1.59, this is also the
  // time for the answer to that ping.
  std::chrono::milliseconds timeout;
  // From gRPC 1.59 on, this is the time for the answer instead, and its default is a minute. It
  // also applies to the pings that measure a busy connection, which wait behind its data.
  std::chrono::milliseconds ping_timeout;

  [[nodiscard]] constexpr std::array<std::pair<const char*, int>, 4> Arguments() const {
    return {{{"grpc.keepalive_time_ms", static_cast<int>(interval.count())},
             {"grpc.keepalive_timeout_ms", static_cast<int>(timeout.count())},
             {"grpc.http2.ping_timeout_ms", static_cast<int>(ping_timeout.count())},
             // Otherwise gRPC stops pinging on a connection on which it sends nothing else.
             {"grpc.http2.max_pings_without_data", 0}}};
  }
};

}  // namespace varve

#endif  // VARVE_COMMON_BASE_GRPC_KEEPALIVE_H_
