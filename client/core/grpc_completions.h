// GrpcCompletions: the completion queue that all clients of a process share, and its threads.
#ifndef VARVE_CLIENT_CORE_GRPC_COMPLETIONS_H_
#define VARVE_CLIENT_CORE_GRPC_COMPLETIONS_H_

#include <grpcpp/completion_queue.h>

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "absl/functional/function_ref.h"

namespace varve::client {

// Every tag in the queue points to one of these. It must not block, and may destroy itself.
using Completion = std::function<void(bool ok)>;

// Threads that wait on gRPC pass its one poller to each other at every event, which doubles the
// wake-ups. So one thread serves the queue, and more join only while those at work are saturated.
// Thread-safe.
class GrpcCompletions {
 public:
  // The caller must have blocked its signals. The last reference must go after the last operation
  // has completed, and not on one of the queue's threads.
  static std::shared_ptr<GrpcCompletions> Shared();
  static bool OnOwnThread();

  GrpcCompletions();
  ~GrpcCompletions();
  GrpcCompletions(const GrpcCompletions&) = delete;
  GrpcCompletions& operator=(const GrpcCompletions&) = delete;

  grpc::CompletionQueue* queue() { return &queue_; }
  // Calls `start`, which begins an operation with `tag`. If the operation completes within that
  // call, this returns its result, no thread wakes, and the tag does not run.
  std::optional<bool> StartAndTake(const Completion* tag, absl::FunctionRef<void()> start);

 private:
  void Serve();
  void CallAnotherThread();
  void RestIfOthersServe();

  grpc::CompletionQueue queue_;
  std::mutex mutex_;  // guards the rest
  std::condition_variable called_;
  std::vector<std::thread> threads_;
  size_t serving_ = 0;  // includes the threads that were called and have yet to wake
  size_t calls_ = 0;
  bool stopping_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_GRPC_COMPLETIONS_H_
