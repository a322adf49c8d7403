#include "storage/disk/io_pool.h"

#include <algorithm>
#include <condition_variable>

namespace varve::storage {
namespace {

// The calls of one ForEach. A task may begin after ForEach has returned, and then finds none left.
class SharedCalls {
 public:
  SharedCalls(size_t count, absl::FunctionRef<void(size_t)> call) : count_(count), call_(call) {}

  void RunRemaining() {
    std::unique_lock lock(mutex_);
    while (begun_ < count_) {
      const size_t index = begun_++;
      lock.unlock();
      call_(index);
      lock.lock();
      if (++ended_ == count_) all_ended_.notify_one();
    }
  }

  void Wait() {
    std::unique_lock lock(mutex_);
    all_ended_.wait(lock, [this] { return ended_ == count_; });
  }

 private:
  const size_t count_;
  const absl::FunctionRef<void(size_t)> call_;
  std::mutex mutex_;
  std::condition_variable all_ended_;
  size_t begun_ = 0;
  size_t ended_ = 0;
};

}  // namespace

void IoPool::Post(Task task, std::optional<Key> key) {
  const std::lock_guard lock(mutex_);
  if (detached_) return;
  if (key) {
    const auto [entry, is_first] = behind_.try_emplace(*key);
    if (!is_first) return entry->second.push_back(std::move(task));
  }
  ready_.push_back({std::move(task), key});
  Dispatch();
}

void IoPool::ForEach(size_t count, size_t width, absl::FunctionRef<void(size_t)> call) {
  const auto calls = std::make_shared<SharedCalls>(count, call);
  for (size_t i = 1; i < std::min({count, width, size_ + 1}); ++i)
    Post([calls] { calls->RunRemaining(); });
  calls->RunRemaining();
  calls->Wait();
}

void IoPool::Detach() {
  std::deque<Job> ready;
  std::map<Key, std::list<Task>> behind;
  const std::lock_guard lock(mutex_);
  detached_ = true;
  ready.swap(ready_);
  behind.swap(behind_);
}

void IoPool::Dispatch() {
  for (; !idle_.empty() && !ready_.empty(); idle_.pop_back(), ready_.pop_front()) {
    Executor* executor = idle_.back();
    executor->Post(
        [self = shared_from_this(), executor, job = std::move(ready_.front())]() mutable {
          self->Run(executor, std::move(job));
        });
  }
}

void IoPool::Run(Executor* executor, Job job) {
  std::exchange(job.task, nullptr)();
  const std::lock_guard lock(mutex_);
  if (detached_) return;
  idle_.push_back(executor);
  if (job.key) {
    std::list<Task>& waiting = behind_.at(*job.key);
    if (waiting.empty()) {
      behind_.erase(*job.key);
    } else {
      ready_.push_back({std::move(waiting.front()), job.key});
      waiting.pop_front();
    }
  }
  Dispatch();
}

}  // namespace varve::storage
