// PendingWrites: lets a destructor wait for the asynchronous writes that its object has accepted.
#ifndef VARVE_CLIENT_CORE_PENDING_WRITES_H_
#define VARVE_CLIENT_CORE_PENDING_WRITES_H_

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

namespace varve::client {

// Thread-safe. A write must have its own time limit, because Wait has none.
class PendingWrites {
 public:
  // The write is pending until the returned function, which calls `done`, has been destroyed.
  template <class R>
  std::function<void(R)> Track(std::function<void(R)> done) {
    return [write = std::make_shared<Write>(state_), done = std::move(done)](R result) {
      done(std::move(result));
    };
  }

  void Wait() const {
    std::unique_lock lock(state_->mutex);
    state_->ended.wait(lock, [this] { return state_->count == 0; });
  }

 private:
  struct State {
    std::mutex mutex;
    std::condition_variable ended;
    size_t count = 0;
  };

  class Write {
   public:
    explicit Write(std::shared_ptr<State> state) : state_(std::move(state)) {
      const std::lock_guard lock(state_->mutex);
      ++state_->count;
    }
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;
    ~Write() {
      const std::lock_guard lock(state_->mutex);
      if (--state_->count == 0) state_->ended.notify_all();
    }

   private:
    const std::shared_ptr<State> state_;
  };

  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_PENDING_WRITES_H_
