// FetchWait: waits until one of a fetch's partitions has more to read.
#ifndef VARVE_SERVER_SERVICE_FETCH_WAIT_H_
#define VARVE_SERVER_SERVICE_FETCH_WAIT_H_

#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "common/env/executor.h"
#include "server/api/messages.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/partition_host.h"

namespace varve::server {

// One wait costs at most two tasks on each shard, whatever the number of partitions. Thread-safe.
class FetchWait : public std::enable_shared_from_this<FetchWait> {
 public:
  struct Position {
    GroupId group;
    Offset beyond;
    ReadSource source;
  };

  FetchWait(PartitionHost& host, Isolation isolation) : host_(host), isolation_(isolation) {}

  // Runs `wake` once, on any executor, and by `until`. Each inner list has the positions of one
  // shard and is not empty.
  void Begin(std::vector<std::vector<Position>> shards, MonoTime until, Task wake);
  // Drops the current wait and all later ones.
  void Close();

 private:
  struct Waiter {
    GroupId group;
    PartitionReader::WaiterId id;
  };

  void Register(uint64_t wait, const std::vector<Position>& positions);
  void Wake(uint64_t wait);
  // Takes back the timer and the waiters, releases the lock, and returns `wake` if it exists.
  std::shared_ptr<Task> End(std::unique_lock<std::mutex> lock);

  PartitionHost& host_;
  const Isolation isolation_;
  std::mutex mutex_;  // Guards what follows.
  bool closed_ = false;
  uint64_t wait_ = 0;               // Changes when a wait ends, so that its late tasks do nothing.
  std::weak_ptr<Task> wake_;        // The timer owns it, because it may own this object.
  Executor* timer_home_ = nullptr;  // the first shard of the wait
  TimerId timer_;
  std::vector<std::vector<Waiter>> waiters_;  // by shard
  // What the LogEndCaches call during the current wait.
  std::shared_ptr<const std::function<void()>> signal_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_FETCH_WAIT_H_
