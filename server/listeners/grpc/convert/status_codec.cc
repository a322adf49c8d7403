#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {

grpc::Status ToGrpcStatus(const absl::Status& status) {
  if (status.ok()) return grpc::Status::OK;
  varve::v1::Status encoded;
  EncodeStatus(status, &encoded);
  return {static_cast<grpc::StatusCode>(encoded.code()), encoded.message(),
          encoded.SerializeAsString()};
}

}  // namespace varve::server
