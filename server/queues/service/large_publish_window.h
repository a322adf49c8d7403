// LargePublishWindow: the large publishes that a broker has under way to one partition of @queues.
#ifndef VARVE_SERVER_QUEUES_SERVICE_LARGE_PUBLISH_WINDOW_H_
#define VARVE_SERVER_QUEUES_SERVICE_LARGE_PUBLISH_WINDOW_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <utility>

#include "common/base/limits.h"
#include "common/env/executor.h"

namespace varve::server::queueing {

// A session may exceed its share of the window by one publish. Large publishes therefore take turns
// here, or the leader's memory and the link's backlog would grow with the number of shards. A turn
// is given while fewer than kBytes are taken, in the order of the requests. Thread-safe.
class LargePublishWindow {
 public:
  static constexpr size_t kBytes = 4 * limits::kMiB;
  // A publish, or the publishes that are committed together, are large beyond this size.
  static constexpr size_t kLargeBytes = 256 * limits::kKiB;

  // Whether `shard`, which has `unanswered` bytes under way, may send `bytes` more. If not, `wake`
  // runs when it should ask again. It runs on any thread, and may only post a task.
  bool Take(uint32_t shard, size_t unanswered, size_t bytes, Task wake) {
    const std::lock_guard lock(mutex_);
    Holder& holder = holders_[shard];
    const bool asks_again = holder.has_turn || std::ranges::count(line_, shard) > 0;
    if (!asks_again) line_.push_back(shard);
    holder.wanted = bytes;
    holder.wake = nullptr;
    SetTaken(holder, unanswered + (holder.has_turn ? bytes : 0));
    GiveTurns();
    if (std::exchange(holder.has_turn, false)) return true;
    holder.wake = std::move(wake);
    return false;
  }

  // The shard has `unanswered` bytes under way, and waits for no turn.
  void Keep(uint32_t shard, size_t unanswered) {
    const std::lock_guard lock(mutex_);
    Holder& holder = holders_[shard];
    std::erase(line_, shard);
    holder.has_turn = false;
    holder.wake = nullptr;
    SetTaken(holder, unanswered);
    GiveTurns();
  }

 private:
  struct Holder {
    size_t taken = 0;  // includes `wanted` while it has the turn
    size_t wanted = 0;
    bool has_turn = false;
    Task wake;
  };

  void SetTaken(Holder& holder, size_t bytes) {
    taken_ = taken_ - std::exchange(holder.taken, bytes) + bytes;
  }
  void GiveTurns() {
    for (; !line_.empty() && taken_ < kBytes; line_.pop_front()) {
      Holder& holder = holders_[line_.front()];
      SetTaken(holder, holder.taken + holder.wanted);
      holder.has_turn = true;
      if (holder.wake) std::exchange(holder.wake, nullptr)();
    }
  }

  std::mutex mutex_;
  std::map<uint32_t, Holder> holders_;
  std::deque<uint32_t> line_;
  size_t taken_ = 0;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_LARGE_PUBLISH_WINDOW_H_
