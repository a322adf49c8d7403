// WakeBatch: several tasks reach their executors with one wake-up each.
// Implemented in thread_executor.cc, the only executor that sleeps.
#ifndef VARVE_COMMON_ENV_WAKE_BATCH_H_
#define VARVE_COMMON_ENV_WAKE_BATCH_H_

namespace varve {

// While one lives, executors that sleep are not woken for what its thread posts; they are when it
// ends. A thread that is woken often takes the processor of the one that woke it, and would then do
// each task alone, with a packet or a sync of its own. It changes no order and promises none: an
// executor that is awake runs the tasks as they come, and simulated ones take no notice.
//
// On the stack only; of one within another, the outer one counts. Nothing may block while it lives.
class WakeBatch {
 public:
  WakeBatch();
  ~WakeBatch();
  WakeBatch(const WakeBatch&) = delete;
  WakeBatch& operator=(const WakeBatch&) = delete;
};

}  // namespace varve

#endif  // VARVE_COMMON_ENV_WAKE_BATCH_H_
