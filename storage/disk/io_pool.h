// IoPool: keeps several blocking calls in flight. A network disk answers each request late, but
// serves many at once.
#ifndef VARVE_STORAGE_DISK_IO_POOL_H_
#define VARVE_STORAGE_DISK_IO_POOL_H_

#include <cstddef>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/types.h"
#include "common/env/executor.h"

namespace varve::storage {

// Tasks begin in their order, each on the executor that was busy last, so a light load touches the
// memory of only one thread. Thread-safe.
class IoPool : public std::enable_shared_from_this<IoPool> {
 public:
  // A position in a log. Tasks with the same key run one after another.
  using Key = std::pair<GroupId, Offset>;

  // The executors must outlive the pool, or Detach must come first.
  explicit IoPool(std::vector<Executor*> executors)
      : size_(executors.size()), idle_(std::move(executors)) {}

  // Requires at least one executor.
  void Post(Task task, std::optional<Key> key = std::nullopt);
  // Calls `call` for 0 to `count` - 1, at most `width` calls at once, and returns when all have
  // ended. The calling thread takes part, and waits only for calls that have begun elsewhere. So
  // this also works if all executors are busy, if there are none, and on a simulator's one thread.
  void ForEach(size_t count, size_t width, absl::FunctionRef<void(size_t)> call);
  // Drops the tasks that have not begun, and all later ones.
  void Detach();

 private:
  struct Job {
    Task task;
    std::optional<Key> key;
  };

  void Dispatch();  // mutex_ held
  void Run(Executor* executor, Job job);

  const size_t size_;
  std::mutex mutex_;  // Guards what follows. It is not held while a task runs or is destroyed.
  bool detached_ = false;
  std::vector<Executor*> idle_;
  std::deque<Job> ready_;
  // Has an entry for the key of each ready or running job, with the tasks that wait behind it.
  std::map<Key, std::list<Task>> behind_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_IO_POOL_H_
