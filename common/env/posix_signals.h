// Keeps a process's signals away from the threads of a library.
#ifndef VARVE_COMMON_ENV_POSIX_SIGNALS_H_
#define VARVE_COMMON_ENV_POSIX_SIGNALS_H_

#include <signal.h>

#include <future>
#include <utility>

namespace varve {

// Blocks the calling thread's signals while it exists. A thread that starts meanwhile inherits the
// mask, and so do the threads that this one starts, also within gRPC or curl.
class BlockedSignals {
 public:
  BlockedSignals() {
    sigset_t blocked;
    sigfillset(&blocked);
    // Crash handlers and profilers need these on the thread that causes them.
    for (const int own : {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP})
      sigdelset(&blocked, own);
    pthread_sigmask(SIG_BLOCK, &blocked, &previous_);
  }
  BlockedSignals(const BlockedSignals&) = delete;
  BlockedSignals& operator=(const BlockedSignals&) = delete;
  ~BlockedSignals() { pthread_sigmask(SIG_SETMASK, &previous_, nullptr); }

 private:
  sigset_t previous_;
};

// For work that starts threads and may take long. It runs on a thread with blocked signals, while
// the caller waits for the result and still takes its own.
template <class Work>
auto RunWithBlockedSignals(Work work) {
  std::future<decltype(work())> result;
  {
    const BlockedSignals blocked;
    result = std::async(std::launch::async, std::move(work));
  }
  return result.get();
}

}  // namespace varve

#endif  // VARVE_COMMON_ENV_POSIX_SIGNALS_H_
