#include "server/service/fetch_wait.h"

#include <utility>

#include "server/partition/log/log_end_cache.h"
#include "server/partition/log/partition_reader.h"

namespace varve::server {

void FetchWait::Begin(std::vector<std::vector<Position>> shards, MonoTime until, Task wake) {
  std::unique_lock lock(mutex_);
  if (closed_) return;
  const uint64_t wait = wait_;
  const auto owned = std::make_shared<Task>(std::move(wake));
  wake_ = owned;
  signal_ = std::make_shared<const std::function<void()>>([weak = weak_from_this(), wait] {
    if (const auto self = weak.lock()) self->Wake(wait);
  });
  timer_home_ = shards.empty() ? &host_.requests() : &host_.ShardOf(shards.front().front().group);
  timer_ =
      timer_home_->RunAt(until, [self = shared_from_this(), wait, owned] { self->Wake(wait); });
  lock.unlock();
  for (std::vector<Position>& positions : shards) {
    Executor& shard = host_.ShardOf(positions.front().group);
    shard.Post([self = shared_from_this(), wait, positions = std::move(positions)] {
      self->Register(wait, positions);
    });
  }
}

void FetchWait::Register(uint64_t wait, const std::vector<Position>& positions) {
  std::unique_lock lock(mutex_);
  if (wait != wait_) return;
  std::vector<Waiter>& waiters = waiters_.emplace_back();
  LogEndCache& log_ends = host_.LogEndsOf(positions.front().group);
  const LogEndCache::Wake signal = signal_;
  for (const Position& position : positions) {
    if (log_ends.AwaitAbove(position.group, position.beyond, isolation_, signal)) continue;
    Partition* const partition = host_.Find(position.group);
    if (partition == nullptr) {
      lock.unlock();
      return Wake(wait);
    }
    const auto wake = [self = shared_from_this(), wait] { self->Wake(wait); };
    waiters.push_back({position.group, partition->reader().AwaitAbove(position.beyond, isolation_,
                                                                      wake, position.source)});
  }
}

void FetchWait::Wake(uint64_t wait) {
  std::unique_lock lock(mutex_);
  if (wait != wait_) return;
  if (const auto wake = End(std::move(lock))) (*wake)();
}

void FetchWait::Close() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  if (!wake_.expired()) End(std::move(lock));
}

std::shared_ptr<Task> FetchWait::End(std::unique_lock<std::mutex> lock) {
  ++wait_;
  signal_ = nullptr;
  auto wake = std::exchange(wake_, {}).lock();
  auto shards = std::exchange(waiters_, {});
  Executor& timer_home = *timer_home_;
  const TimerId timer = timer_;
  lock.unlock();
  timer_home.Cancel(timer);
  for (std::vector<Waiter>& waiters : shards) {
    if (waiters.empty()) continue;
    Executor& shard = host_.ShardOf(waiters.front().group);
    shard.Post([&host = host_, waiters = std::move(waiters)] {
      for (const Waiter& waiter : waiters)
        if (Partition* partition = host.Find(waiter.group))
          partition->reader().CancelWait(waiter.id);
    });
  }
  return wake;
}

}  // namespace varve::server
