// Errors on the gRPC wire: google.rpc.Status in spirit and in bytes (varve/v1/error.proto).
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_STATUS_CODEC_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_STATUS_CODEC_H_

#include <grpcpp/support/status.h>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "server/api/message_fields.h"
#include "varve/v1/error.pb.h"

namespace varve::server {

// EncodeStatus for the status of a whole call, the details in the trailer.
grpc::Status ToGrpcStatus(const absl::Status& status);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_STATUS_CODEC_H_
