// ShardTimer: a one-shot timer that belongs to an object on a shard.
#ifndef VARVE_SERVER_PARTITION_LOG_SHARD_TIMER_H_
#define VARVE_SERVER_PARTITION_LOG_SHARD_TIMER_H_

#include <memory>
#include <utility>

#include "common/env/clock.h"
#include "common/env/executor.h"

namespace varve::server {

// Confined to the shard. The task never runs after the timer is destroyed, so it may capture the
// timer's owner. The owner should call Cancel when it stops.
class ShardTimer {
 public:
  ShardTimer(Executor& shard, const Clock& clock) : shard_(shard), clock_(clock) {}
  ShardTimer(const ShardTimer&) = delete;
  ShardTimer& operator=(const ShardTimer&) = delete;

  // Runs `task` after `delay`, in place of a task that is still pending.
  void Arm(Nanos delay, Task task) {
    Cancel();
    *id_ = shard_.RunAt(clock_.Now() + delay,
                        [weak = std::weak_ptr(id_), task = std::move(task)]() mutable {
                          const std::shared_ptr<TimerId> id = weak.lock();
                          if (id == nullptr) return;
                          *id = TimerId{};
                          task();
                        });
  }
  void Cancel() {
    if (armed()) shard_.Cancel(std::exchange(*id_, TimerId{}));
  }
  [[nodiscard]] bool armed() const { return *id_ != TimerId{}; }

 private:
  Executor& shard_;
  const Clock& clock_;
  const std::shared_ptr<TimerId> id_ = std::make_shared<TimerId>();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_SHARD_TIMER_H_
