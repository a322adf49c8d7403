// GrpcInlet: gives a gRPC server connections that it has not accepted itself.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_GRPC_INLET_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_GRPC_INLET_H_

#include <grpcpp/server_builder.h>

#include <memory>

#include "server/net/listening_socket.h"

namespace varve::server {

class GrpcInlet {
 public:
  // Adds a plaintext inlet to the server that `builder` will make.
  static std::unique_ptr<GrpcInlet> Add(grpc::ServerBuilder& builder);
  virtual ~GrpcInlet() = default;

  // The server must be running. The client may already have closed or reset the connection.
  virtual void Accept(UniqueFd socket) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_GRPC_INLET_H_
