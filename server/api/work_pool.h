// WorkPool: threads for work whose cost a client decides, such as decompressing a batch.
#ifndef VARVE_SERVER_API_WORK_POOL_H_
#define VARVE_SERVER_API_WORK_POOL_H_

#include <memory>
#include <vector>

#include "common/env/executor.h"
#include "server/api/client_share.h"

namespace varve::server {

// Shards and the listeners' threads carry heartbeats, so such work must not run there. The tasks of
// one client run one at a time, in order. Clients take turns task by task, so a client with a long
// queue delays another one by a single task. The queues have no limit of their own: a task must
// hold a MemoryPermit for what it keeps. Thread-safe.
class WorkPool {
 public:
  // The executors must outlive the pool. Without executors, every task runs within Post.
  explicit WorkPool(std::vector<Executor*> workers);
  // Waits for the running tasks and drops the others.
  ~WorkPool();
  WorkPool(const WorkPool&) = delete;
  WorkPool& operator=(const WorkPool&) = delete;

  // `client` must not be null.
  void Post(const ClientRef& client, Task task);
  // Whether a task of the client waits or runs. When it is false, the effects of the tasks that the
  // caller posted earlier are visible.
  [[nodiscard]] static bool Busy(const ClientShare& client);
  // Runs `done` once no task waits or runs: within the call, or on a worker. Call it at most once.
  void WhenIdle(Task done);

 private:
  struct State;
  static void RunNext(const std::shared_ptr<State>& state, Executor* worker);

  const std::shared_ptr<State> state_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_WORK_POOL_H_
