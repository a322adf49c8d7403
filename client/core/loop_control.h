// LoopControl: how other threads and signal handlers reach a loop that the library runs.
#ifndef VARVE_CLIENT_CORE_LOOP_CONTROL_H_
#define VARVE_CLIENT_CORE_LOOP_CONTROL_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>

#include "common/env/clock.h"

namespace varve::client {

// A signal handler cannot wake a thread, so a loop looks for a stop request this often.
inline constexpr Nanos kLoopCheckInterval = 50 * kMillisecond;
// How long a loop that ends waits for the brokers to confirm its last work. A stop during
// an outage then stays within the 30 s that Kubernetes allows by default.
inline constexpr std::chrono::seconds kLoopCloseTimeout{5};

// What a loop counts for the statistics of its consumer. ConsumerStats explains the fields.
struct LoopCounters {
  std::atomic<uint64_t> failures{0};
  std::atomic<uint64_t> retries{0};
  std::atomic<uint64_t> dead_letters{0};
  std::atomic<uint64_t> aborts{0};
  std::atomic<uint64_t> commits{0};  // of transactions
};

// Thread-safe. It serves one loop, after which its owner is closed.
class LoopControl {
 public:
  // Keep one on each thread that runs the loop or its handlers.
  class Thread {
   public:
    explicit Thread(const LoopControl& control);
    Thread(const Thread&) = delete;
    Thread& operator=(const Thread&) = delete;
    ~Thread();

   private:
    const LoopControl* const outer_;
  };

  // False if a loop is running.
  bool Begin() { return !running_.exchange(true); }
  void End();
  [[nodiscard]] bool running() const { return running_; }
  // Whether the calling thread belongs to the loop, and so must not wait for its end.
  [[nodiscard]] bool InLoop() const;

  // Safe in a signal handler.
  void RequestStop() noexcept { stop_ = true; }
  [[nodiscard]] bool stop_requested() const { return stop_; }
  // Also prevents the work of a loop that begins later.
  void StopAndWait(MonoTime deadline);

  // Ends the loop's current or next Wait.
  void Wake();
  // Returns after a Wake, at `deadline`, or after kLoopCheckInterval.
  void Wait(MonoTime deadline);

  LoopCounters& counters() { return counters_; }

 private:
  static_assert(std::atomic<bool>::is_always_lock_free);
  std::atomic<bool> stop_{false};
  std::atomic<bool> running_{false};
  std::mutex mutex_;
  std::condition_variable changed_;
  bool woken_ = false;
  LoopCounters counters_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_LOOP_CONTROL_H_
