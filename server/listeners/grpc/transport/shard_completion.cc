#include "server/listeners/grpc/transport/shard_completion.h"

#include <grpcpp/grpcpp.h>

#include <utility>

#include "common/env/executor_loan.h"

namespace varve::server {
namespace {

// A reactor cannot ask gRPC for the queue of its call; only the handler sees it.
thread_local grpc_completion_queue* queue_of_new_call = nullptr;

class QueueNamingHandler final : public grpc::internal::MethodHandler {
 public:
  explicit QueueNamingHandler(std::unique_ptr<MethodHandler> handler)
      : handler_(std::move(handler)) {}

  void RunHandler(const HandlerParameter& call) override {
    queue_of_new_call = call.call->cq() != nullptr ? call.call->cq()->cq() : nullptr;
    handler_->RunHandler(call);
    queue_of_new_call = nullptr;
  }

 private:
  const std::unique_ptr<MethodHandler> handler_;
};

}  // namespace

grpc::internal::MethodHandler* ShardCompletion::Enable(
    std::unique_ptr<grpc::internal::MethodHandler> handler) {
  return new QueueNamingHandler(std::move(handler));
}

ShardCompletion::ShardCompletion() : queue_(queue_of_new_call) {}

void ShardCompletion::Start(absl::FunctionRef<void()> start) const {
  Executor* const shard = CurrentBorrowableExecutor();
  if (queue_ == nullptr || shard == nullptr) return start();
  grpc_completion_queue_thread_local_cache_init(queue_);
  start();
  void* tag = nullptr;
  int ok = 0;
  if (grpc_completion_queue_thread_local_cache_flush(queue_, &tag, &ok) == 0) return;
  // Every tag of the callback API is a functor. It may belong to another call of the connection.
  shard->Post([functor = static_cast<grpc_completion_queue_functor*>(tag), ok] {
    functor->functor_run(functor, ok);
  });
}

}  // namespace varve::server
