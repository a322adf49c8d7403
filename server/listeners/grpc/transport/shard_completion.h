// ShardCompletion: lets a shard that has written to a stream also handle the write's completion.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_SHARD_COMPLETION_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_SHARD_COMPLETION_H_

#include <grpc/grpc.h>
#include <grpcpp/impl/rpc_service_method.h>

#include <memory>

#include "absl/functional/function_ref.h"

namespace varve::server {

// A write usually completes within the call that starts it. gRPC would then wake two of its threads
// only to run OnWriteDone. This takes the completion from gRPC's thread-local cache instead, and
// posts it to the shard that is running anyway. Versions of gRPC that run callbacks without a
// polled queue leave that cache empty.
class ShardCompletion {
 public:
  // Wraps the handler of a streaming method. The caller owns the result.
  static grpc::internal::MethodHandler* Enable(
      std::unique_ptr<grpc::internal::MethodHandler> handler);

  // It has an effect only if such a handler creates it, as a part of its reactor.
  ShardCompletion();

  // Calls `start`, which begins an operation of the stream. No reaction runs within this call.
  void Start(absl::FunctionRef<void()> start) const;

 private:
  grpc_completion_queue* const queue_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_SHARD_COMPLETION_H_
