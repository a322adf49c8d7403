// ProposalHold: keeps all leaders on this broker from proposing records for a moment, while a
// restore point is cut (docs/internals/backup.md).
#ifndef VARVE_SERVER_PARTITION_LOG_PROPOSAL_HOLD_H_
#define VARVE_SERVER_PARTITION_LOG_PROPOSAL_HOLD_H_

#include <atomic>
#include <mutex>
#include <utility>
#include <vector>

#include "common/env/executor.h"

namespace varve::server {

// Thread-safe. Replication, commits and reads continue during a hold.
class ProposalHold {
 public:
  void Begin() { held_.store(true); }
  void End() {
    std::unique_lock lock(mutex_);
    held_.store(false);
    Waiting waiting = std::exchange(waiting_, {});
    lock.unlock();
    for (auto& [shard, task] : waiting) shard->Post(std::move(task));
  }
  [[nodiscard]] bool held() const { return held_.load(); }
  // Posts `task` to `shard` once the hold has ended, which it may have already.
  void AwaitEnd(Executor& shard, Task task) {
    const std::lock_guard lock(mutex_);
    if (!held()) return shard.Post(std::move(task));
    waiting_.emplace_back(&shard, std::move(task));
  }

 private:
  using Waiting = std::vector<std::pair<Executor*, Task>>;
  std::atomic<bool> held_{false};
  std::mutex mutex_;
  Waiting waiting_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_PROPOSAL_HOLD_H_
