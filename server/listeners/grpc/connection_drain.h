// ConnectionDrain: closes the connections of a stopping gRPC listener, each after its last call.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONNECTION_DRAIN_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONNECTION_DRAIN_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "server/listeners/grpc/grpc_port.h"
#include "server/listeners/grpc/open_streams.h"
#include "server/net/connection_budget.h"

namespace varve::server {

// From the moment that grpc::Server::Shutdown begins, the library answers arriving calls with
// CANCELLED, which no client repeats. So no connection may be left by then. A call that meets a
// closed connection ends with UNAVAILABLE.
class ConnectionDrain {
 public:
  // `listener` is the name under which `budget` knows the connections of `port`.
  ConnectionDrain(const GrpcPort& port, OpenStreams& calls,
                  std::shared_ptr<ConnectionBudget> budget, std::string listener)
      : port_(port), calls_(calls), budget_(std::move(budget)), listener_(std::move(listener)) {}

  // Blocks for up to `grace`, and then resets the connections that are left. The port must be
  // stopped, and `calls` closed.
  void Run(Nanos grace);

 private:
  // Returns whether a connection is still worth waiting for.
  bool CloseIdle(MonoTime now, bool waits_for_readers);

  const GrpcPort& port_;
  OpenStreams& calls_;
  const std::shared_ptr<ConnectionBudget> budget_;
  const std::string listener_;
  std::map<uint64_t, MonoTime> idle_since_;  // by inode
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONNECTION_DRAIN_H_
