// QueueThread: the thread on which the gRPC listener keeps its queue calls, streams and leases.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_THREAD_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_THREAD_H_

#include <memory>
#include <mutex>
#include <utility>

#include "common/env/executor.h"

namespace varve::server {

// Thread-safe. The queue service may hold it longer than the listener lives, so it drops every task
// after Stop.
class QueueThread {
 public:
  explicit QueueThread(const Clock& clock) : executor_(ThreadExecutor("grpc-queues", clock)) {}

  void Post(Task task) {
    const std::lock_guard lock(mutex_);
    if (executor_) executor_->Post(std::move(task));
  }
  TimerId RunAt(MonoTime when, Task task) {
    const std::lock_guard lock(mutex_);
    return executor_ ? executor_->RunAt(when, std::move(task)) : TimerId{};
  }
  void Cancel(TimerId timer) {
    const std::lock_guard lock(mutex_);
    if (executor_ && timer != TimerId{}) executor_->Cancel(timer);
  }
  // Waits for the running task.
  void Stop() {
    std::unique_ptr<Executor> stopped;
    const std::lock_guard lock(mutex_);
    stopped.swap(executor_);
  }

 private:
  std::recursive_mutex mutex_;  // Cancel destroys a task, whose captures may cancel other timers.
  std::unique_ptr<Executor> executor_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_QUEUE_THREAD_H_
