// Slicer: spreads a long computation over many short tasks of a shard.
#ifndef VARVE_SERVER_CONTROLLER_SLICER_H_
#define VARVE_SERVER_CONTROLLER_SLICER_H_

#include <coroutine>
#include <cstddef>

#include "common/base/async.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"

namespace varve::server {

// A unit of work is about as much as looking up one partition, so a slice takes a few milliseconds.
inline constexpr size_t kWorkPerSlice = 4000;

// Runs one job at a time. The job is a coroutine that reports its work with `co_await Spend(n)`.
// Other tasks may run at each of those points, so it must hold no iterator into data that they
// change. Confined to the shard. Destroying the slicer cancels the job.
class Slicer {
 public:
  struct Pause {
    Slicer* slicer;
    [[nodiscard]] bool await_ready() const {
      return slicer->spent_ < kWorkPerSlice || slicer->shard_ == nullptr;
    }
    void await_suspend(std::coroutine_handle<> job) const { slicer->ResumeSoon(job); }
    void await_resume() const {}
  };

  // Without a shard it never pauses, so a coroutine has ended when its call returns.
  Slicer() = default;
  Slicer(Executor& shard, const Clock& clock) : shard_(&shard), clock_(&clock) {}
  Slicer(const Slicer&) = delete;
  Slicer& operator=(const Slicer&) = delete;

  // Replaces the job with the one that `start` returns. Its first slice runs in this call.
  template <class Start>
  void Run(Start start) {
    Cancel();
    job_ = start();
  }
  // The job itself must not call this or Run.
  void Cancel() {
    lifetime_.Renew();
    job_ = {};
    spent_ = 0;
  }
  [[nodiscard]] bool running() const { return job_.running(); }

  [[nodiscard]] Pause Spend(size_t work) {
    spent_ += work;
    return {this};
  }

 private:
  // The delay lets a chain of tasks, such as a commit, finish between two slices.
  void ResumeSoon(std::coroutine_handle<> job) {
    spent_ = 0;
    shard_->RunAt(clock_->Now() + kMillisecond, lifetime_.Guard([job] { job.resume(); }));
  }

  Executor* shard_ = nullptr;
  const Clock* clock_ = nullptr;
  size_t spent_ = 0;
  Async<void> job_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_SLICER_H_
