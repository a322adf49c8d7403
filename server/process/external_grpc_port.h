// ExternalGrpcPort: the gRPC listener for clients outside, as the external.grpc.* settings say.
#ifndef VARVE_SERVER_PROCESS_EXTERNAL_GRPC_PORT_H_
#define VARVE_SERVER_PROCESS_EXTERNAL_GRPC_PORT_H_

#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/statusor.h"
#include "server/api/external_addresses.h"
#include "server/cluster/cluster_view.h"
#include "server/config/config.h"
#include "server/listeners/grpc/external_rewriter.h"
#include "server/listeners/grpc/services/grpc_server.h"

namespace varve::server {

// It is a second gRPC server, with the services of the main one. Without
// external.grpc.address there is none, and the methods do nothing. Call them from one thread.
class ExternalGrpcPort {
 public:
  // Starts a server like the main one, on `address` and with GrpcServerOptions::external.
  using Starter = std::function<absl::StatusOr<std::unique_ptr<GrpcServer>>(
      const std::string& address, const ExternalRewriter* external)>;

  // `view` must outlive this object.
  explicit ExternalGrpcPort(const ClusterView& view);

  // `kafka` is the external Kafka address that this broker advertises, or empty.
  absl::Status Open(const Config& config, const std::string& kafka, const Starter& start);
  // Where it listens, with the actual port; empty if it is off.
  [[nodiscard]] const std::string& address() const { return address_; }
  // This broker's addresses for both protocols.
  [[nodiscard]] ExternalAddresses advertised() const;

  void SetServing(bool serving);
  // Runs GrpcServer::Shutdown on another thread, so that both listeners drain at the same time.
  [[nodiscard]] std::future<void> BeginShutdown(Nanos grace);

 private:
  [[nodiscard]] ExternalAddresses Lookup(NodeId node) const;

  const ClusterView& view_;
  const ExternalRewriter rewriter_;
  NodeId self_;
  std::string address_;
  // The server answers before its port is known, so the mutex guards advertised_.
  mutable std::mutex mutex_;
  ExternalAddresses advertised_;
  std::unique_ptr<GrpcServer> server_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_EXTERNAL_GRPC_PORT_H_
