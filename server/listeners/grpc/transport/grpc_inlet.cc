#include "server/listeners/grpc/transport/grpc_inlet.h"

#include <grpcpp/security/server_credentials.h>

namespace varve::server {
namespace {

#if __has_include(<grpcpp/passive_listener.h>)

// These versions of gRPC still have ExternalConnectionAcceptor, but it drops a connection that
// comes without a listening socket, and some of them abort if the client has reset the connection.
class LibraryInlet final : public GrpcInlet {
 public:
  explicit LibraryInlet(grpc::ServerBuilder& builder) {
    builder.experimental().AddPassiveListener(grpc::InsecureServerCredentials(), listener_);
  }

  void Accept(UniqueFd socket) override {
    listener_->AcceptConnectedFd(socket.Release()).IgnoreError();
  }

 private:
  std::unique_ptr<grpc::experimental::PassiveListener> listener_;
};

#else

class LibraryInlet final : public GrpcInlet {
 public:
  explicit LibraryInlet(grpc::ServerBuilder& builder)
      : acceptor_(builder.experimental().AddExternalConnectionAcceptor(
            grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
            grpc::InsecureServerCredentials())) {}

  void Accept(UniqueFd socket) override {
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters connection;
    connection.fd = socket.Release();
    acceptor_->HandleNewConnection(&connection);
  }

 private:
  std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> acceptor_;
};

#endif

}  // namespace

std::unique_ptr<GrpcInlet> GrpcInlet::Add(grpc::ServerBuilder& builder) {
  return std::make_unique<LibraryInlet>(builder);
}

}  // namespace varve::server
