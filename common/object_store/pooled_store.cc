#include "common/object_store/pooled_store.h"

#include <atomic>
#include <deque>
#include <mutex>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"

namespace varve {
namespace {

// One queue of calls, and the executors that take from it.
class StoreLane {
 public:
  explicit StoreLane(std::vector<std::unique_ptr<Executor>> executors)
      : executors_(std::move(executors)) {
    VARVE_CHECK(!executors_.empty());
    for (const auto& executor : executors_) idle_.push_back(executor.get());
  }

  void Add(Task call) {
    const std::lock_guard lock(mutex_);
    waiting_.push_back(std::move(call));
    if (idle_.empty()) return;
    Executor* executor = idle_.back();
    idle_.pop_back();
    executor->Post([this, executor] { Drain(executor); });
  }

 private:
  void Drain(Executor* executor) {
    while (Task call = Take(executor)) call();
  }

  Task Take(Executor* executor) {
    const std::lock_guard lock(mutex_);
    if (waiting_.empty()) {
      idle_.push_back(executor);
      return nullptr;
    }
    Task call = std::move(waiting_.front());
    waiting_.pop_front();
    return call;
  }

  std::mutex mutex_;
  std::deque<Task> waiting_;
  std::vector<Executor*> idle_;
  const std::vector<std::unique_ptr<Executor>> executors_;  // last, so that they stop first
};

class PooledStore final : public ObjectStore {
 public:
  PooledStore(std::unique_ptr<BlockingStore> store, StoreExecutors executors)
      : store_(std::move(store)),
        readers_(std::move(executors.readers)),
        writers_(std::move(executors.writers)) {}
  ~PooledStore() override {
    closing_.store(true);
    store_->Cancel();
  }

  void Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& reply,
           Done done) override {
    Run(writers_, reply, std::move(done),
        [this, key = std::move(key), source = std::move(source)]() -> absl::Status {
          VARVE_RETURN_IF_ERROR(CheckObjectPut(key, *source));
          return store_->Put(key, *source);
        });
  }
  void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) override {
    Run(readers_, reply, std::move(done),
        [this, key = std::move(key), range]() -> absl::StatusOr<ObjectPart> {
          VARVE_RETURN_IF_ERROR(CheckObjectGet(key, range));
          return store_->Get(key, range);
        });
  }
  void List(ObjectQuery query, Executor& reply, ListDone done) override {
    Run(readers_, reply, std::move(done),
        [this, query = std::move(query)]() -> absl::StatusOr<ObjectPage> {
          VARVE_RETURN_IF_ERROR(CheckObjectQuery(query));
          return store_->List(query);
        });
  }
  void Delete(std::string key, Executor& reply, Done done) override {
    Run(writers_, reply, std::move(done), [this, key = std::move(key)]() -> absl::Status {
      VARVE_RETURN_IF_ERROR(CheckObjectKey(key));
      return store_->Delete(key);
    });
  }
  [[nodiscard]] std::string url() const override { return store_->url(); }

 private:
  template <class Callback, class Call>
  void Run(StoreLane& lane, Executor& reply, Callback done, Call call) {
    lane.Add([this, &reply, done = std::move(done), call = std::move(call)]() mutable {
      if (closing_.load()) return;
      auto result = call();
      if (closing_.load()) return;
      reply.Post([done = std::move(done), result = std::move(result)]() mutable {
        done(std::move(result));
      });
    });
  }

  const std::unique_ptr<BlockingStore> store_;
  std::atomic<bool> closing_{false};
  StoreLane readers_;
  StoreLane writers_;
};

}  // namespace

std::unique_ptr<ObjectStore> PooledObjectStore(std::unique_ptr<BlockingStore> store,
                                               StoreExecutors executors) {
  return std::make_unique<PooledStore>(std::move(store), std::move(executors));
}

}  // namespace varve
