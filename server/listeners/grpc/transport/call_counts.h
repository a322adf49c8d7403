// CallCounts: what the relay and the handlers of one gRPC connection tell each other.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_COUNTS_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_COUNTS_H_

#include <atomic>
#include <cstddef>

namespace varve::server {

struct CallCounts {
  std::atomic<size_t> handlers_begun{0};
  std::atomic<size_t> handlers_ended{0};
  // The open calls for which there was no memory. While there are any, handlers refuse new calls.
  std::atomic<size_t> over_budget{0};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_COUNTS_H_
