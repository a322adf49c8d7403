// WakeBatch: several tasks reach their executors with one wake-up each, or with none.
// Implemented in thread_executor.cc, the only executor that sleeps.
#ifndef VARVE_COMMON_ENV_WAKE_BATCH_H_
#define VARVE_COMMON_ENV_WAKE_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "common/env/executor.h"

namespace varve {

// While one lives, executors that sleep are not woken for what its thread posts; they are when it
// ends. A thread that is woken often takes the processor of the one that woke it, and would then do
// each task alone, with a packet or a sync of its own. It changes no order and promises none: an
// executor that is awake runs the tasks as they come, and simulated ones take no notice.
//
// On the stack only; of one within another, the outer one counts. Nothing may block while it lives.
class WakeBatch {
 public:
  enum class AtEnd : uint8_t {
    kWake,
    // The destructor runs the tasks of one sleeping BorrowableExecutor itself, which costs far less
    // than waking its thread. It starts no task after 250 us, and leaves the rest to that thread.
    // The caller must hold no lock by then, and should have nothing urgent to do.
    kBorrow,
  };

  // A thread that has read more from its connection probably has more to read, and only wakes.
  static constexpr size_t kLargestReadBeforeBorrowing = 128 << 10;

  explicit WakeBatch(AtEnd at_end = AtEnd::kWake);
  ~WakeBatch();
  WakeBatch(const WakeBatch&) = delete;
  WakeBatch& operator=(const WakeBatch&) = delete;

  // Whether the calling thread is running another executor's tasks.
  static bool Borrowing();

 private:
  const AtEnd at_end_;
};

// A ThreadExecutor whose posted tasks may also run at the end of another thread's WakeBatch, still
// in order and one at a time. They must not block.
std::unique_ptr<Executor> BorrowableExecutor(std::string name, const Clock& clock = RealClock());

}  // namespace varve

#endif  // VARVE_COMMON_ENV_WAKE_BATCH_H_
