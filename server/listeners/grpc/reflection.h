// What the broker publishes by gRPC server reflection.
#ifndef VARVE_SERVER_LISTENERS_GRPC_REFLECTION_H_
#define VARVE_SERVER_LISTENERS_GRPC_REFLECTION_H_

#include "varve/internal/v1/reflection.pb.h"

namespace varve::server {

// Knows varve.v1, the health and reflection services, and google.rpc.Status and ErrorInfo, which
// tools need to show the details of an error. Thread-safe.
varve::internal::reflection::ServerReflectionResponse AnswerReflection(
    const varve::internal::reflection::ServerReflectionRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_REFLECTION_H_
