// CallOptions: what the metadata of a unary call asks for (docs/reference/wire_api.md).
#ifndef VARVE_SERVER_LISTENERS_GRPC_CALL_OPTIONS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CALL_OPTIONS_H_

#include <google/protobuf/message.h>
#include <grpcpp/grpcpp.h>

#include "absl/status/statusor.h"
#include "server/api/gate.h"
#include "server/listeners/grpc/call_context.h"
#include "server/listeners/grpc/local_calls.h"

namespace varve::server {

struct CallOptions {
  Reach reach = Reach::kThisBroker;
  NodeId addressed{};  // 0 without the metadata varve-broker
  // The caller reads each result, so it gets the reply also if every item has failed.
  bool item_errors = true;
};

// INVALID_REQUEST for a bad value, and for values that contradict each other.
absl::StatusOr<CallOptions> ReadCallOptions(const grpc::CallbackServerContext& call, Rpc rpc,
                                            const google::protobuf::Message& request);

// Whether the request is a Produce with partition_by_key.
bool PartitionsByKey(Rpc rpc, const google::protobuf::Message& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CALL_OPTIONS_H_
