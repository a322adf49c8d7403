// GrpcPort: feeds a gRPC server with the connections of an Acceptor.
#ifndef VARVE_SERVER_GRPC_GRPC_PORT_H_
#define VARVE_SERVER_GRPC_GRPC_PORT_H_

#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_builder.h>

#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/net/acceptor.h"

namespace varve::server {

// gRPC's own listener has no connection limit, binds 0.0.0.0 to IPv6 as well, and stops for good at
// the first accept that fails. Call Open before the server is built, Start after it has started,
// and Stop before it shuts down, from one thread at a time.
class GrpcPort {
 public:
  // Fails as Acceptor::Listen does.
  absl::Status Open(AcceptorOptions options, grpc::ServerBuilder& builder) {
    VARVE_ASSIGN_OR_RETURN(acceptor_, Acceptor::Listen(std::move(options)));
    server_ = builder.experimental().AddExternalConnectionAcceptor(
        grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
        grpc::InsecureServerCredentials());
    return absl::OkStatus();
  }
  void Start() {
    acceptor_->Start([this](int socket) {
      grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
      connection.fd = socket;
      server_->HandleNewConnection(&connection);
    });
  }
  void Stop() { acceptor_->Stop(); }
  [[nodiscard]] int number() const { return acceptor_->port(); }

 private:
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> server_;
  std::unique_ptr<Acceptor> acceptor_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_GRPC_GRPC_PORT_H_
