// IndexStore: the one store in which all replicas of a broker keep their indexes of keys.
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEX_STORE_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEX_STORE_H_

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/executor.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// It is apart from the store of the metadata and the coordinators, so that a stall reaches neither.
// It is opened when a topic first needs it, and so costs other brokers nothing. Thread-safe. Its
// tasks run in order on one executor, and keep it alive.
class IndexStore : public std::enable_shared_from_this<IndexStore> {
 public:
  // Returns null if the store does not exist and `create` is false. It may block.
  using Opener = std::function<absl::StatusOr<std::unique_ptr<storage::StateStore>>(bool create)>;
  using Opened = absl::StatusOr<std::shared_ptr<storage::StateStore>>;
  // The right to hold entries that were read from the disk. It ends with its last copy.
  using Turn = std::shared_ptr<void>;

  // Without an opener, the store is in memory.
  IndexStore(Executor& writer, Opener open)
      : writer_(writer), open_(std::move(open)), may_be_on_disk_(open_ != nullptr) {}

  [[nodiscard]] Executor& writer() const { return writer_; }
  // Runs `use` on the writer's executor.
  void WithStore(absl::AnyInvocable<void(Opened)> use);
  // Removes the index of a partition, if there is one.
  void Drop(GroupId group);
  // Makes the indexes durable and closes the store. `done` runs on the writer's executor, or within
  // the call if the store was never needed.
  void Close(Task done);

  // Few replicas read from the disk at a time, which bounds the memory when thousands build their
  // index. `take` runs on any thread, unless `waiter` has expired by then.
  void AwaitTurn(std::weak_ptr<const void> waiter, std::function<void(Turn)> take);

 private:
  Opened Open(bool create);
  [[nodiscard]] bool may_exist() const { return needed_.load() || may_be_on_disk_.load(); }
  void GiveTurns();

  Executor& writer_;
  const Opener open_;
  std::atomic<bool> needed_{false};
  std::atomic<bool> may_be_on_disk_;
  // Confined to the writer's executor.
  std::shared_ptr<storage::StateStore> store_;
  bool closed_ = false;

  std::mutex mutex_;  // guards the next two
  int free_turns_ = 4;
  std::deque<std::pair<std::weak_ptr<const void>, std::function<void(Turn)>>> waiting_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEX_STORE_H_
