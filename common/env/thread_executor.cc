#include <pthread.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <ctime>
#include <iterator>
#include <map>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "common/base/check.h"
#include "common/env/executor.h"
#include "common/env/executor_cpu.h"
#include "common/env/executor_loan.h"
#include "common/env/thread_group.h"
#include "common/env/wake_batch.h"

namespace varve {
namespace {

constexpr Nanos kLongestBorrow = 250 * kMicrosecond;
constexpr MonoTime kNoWakeTime{INT64_MAX};

thread_local const TaskLoop* current_loop = nullptr;
thread_local ExecutorLoan* current_loan = nullptr;
thread_local bool borrowing = false;
thread_local int open_batches = 0;
// Shared, since the executor may be gone when a batch ends.
thread_local std::vector<std::shared_ptr<TaskLoop>> held_loops;

Nanos ReadCpuClock(clockid_t clock) {
  timespec used{};
  clock_gettime(clock, &used);
  return used.tv_sec * kSecond + used.tv_nsec;
}

}  // namespace

// The queue and the timers of one executor. Whoever runs the tasks takes all posted ones at once
// and runs them without the lock, so that a poster seldom meets it; timers are taken one by one, so
// that Cancel can stop each until it begins.
class TaskLoop : public std::enable_shared_from_this<TaskLoop> {
 public:
  TaskLoop(Executor& owner, const Clock& clock, bool borrowable)
      : owner_(owner), clock_(clock), borrowable_(borrowable) {}

  [[nodiscard]] Executor& owner() const { return owner_; }
  [[nodiscard]] bool borrowable() const { return borrowable_; }

  void Post(Task task) {
    std::shared_ptr<TaskLoop> sleeper;
    {
      const std::lock_guard lock(mutex_);
      if (stopping_) return;
      posted_.push_back(std::move(task));
      sleeper = TakeSleeper();
    }
    WakeOrHold(std::move(sleeper));
  }

  TimerId RunAt(MonoTime when, Task task) {
    std::shared_ptr<TaskLoop> sleeper;
    TimerId id;
    {
      const std::lock_guard lock(mutex_);
      if (stopping_) return TimerId{};
      id = ++last_timer_;
      timers_by_id_.emplace(id, timers_.emplace(TimerKey{when, id}, std::move(task)).first);
      if (when < wakes_at_) sleeper = TakeSleeper();
    }
    WakeOrHold(std::move(sleeper));
    return id;
  }

  bool Cancel(TimerId timer) {
    std::map<TimerKey, Task>::node_type dropped;  // destroyed after the lock is released
    const std::lock_guard lock(mutex_);
    const auto at = timers_by_id_.find(timer);
    if (at == timers_by_id_.end()) return false;
    dropped = timers_.extract(at->second);
    timers_by_id_.erase(at);
    return true;
  }

  // On the executor's own thread. Returns after Stop, when no other thread runs a task either.
  void Run() {
    current_loop = this;
    VARVE_CHECK(pthread_getcpuclockid(pthread_self(), &cpu_clock_) == 0, "a thread has no clock");
    while (WaitForWork()) {
      RunDueTimers();
      RunPosted(std::nullopt);
    }
    current_loop = nullptr;
  }

  void Wake() { wake_.notify_one(); }

  // In place of Wake: runs the posted tasks here, unless somebody else is at it.
  void Borrow() {
    std::unique_lock lock(mutex_);
    if (busy_ || stopping_) return;
    busy_ = true;
    asleep_ = false;
    lent_at_ = clock_.Now();
    const MonoTime deadline = lent_at_ + kLongestBorrow;
    const TaskLoop* const own = std::exchange(current_loop, this);
    borrowing = true;
    while (!stopping_ && !posted_.empty() && clock_.Now() < deadline) {
      lock.unlock();
      RunPosted(deadline);
      lock.lock();
    }
    borrowing = false;
    current_loop = own;
    GiveBack(std::move(lock));
  }

  bool BeginLoan() {
    const std::lock_guard lock(mutex_);
    if (!asleep_ || stopping_) return false;
    busy_ = true;
    asleep_ = false;
    lent_at_ = clock_.Now();
    return true;
  }
  void EndLoan() { GiveBack(std::unique_lock(mutex_)); }

  // In a task.
  [[nodiscard]] Nanos CpuTime() const { return ReadCpuClock(cpu_clock_) + lent_; }

  void Stop() {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    Wake();
  }

  // Destroying a task may run code that posts here or cancels: hence without the lock.
  void DropWaiting() {
    std::vector<Task> tasks;
    std::map<TimerKey, Task> timers;
    const std::lock_guard lock(mutex_);
    tasks.swap(posted_);
    timers.swap(timers_);
    timers_by_id_.clear();
  }

 private:
  using TimerKey = std::pair<MonoTime, TimerId>;

  void GiveBack(std::unique_lock<std::mutex> lock) {
    lent_ += clock_.Now() - lent_at_;
    busy_ = false;
    const bool wake = stopping_ || !posted_.empty() || FirstTimer() < wakes_at_;
    asleep_ = !wake;
    lock.unlock();
    if (wake) Wake();
  }

  // Returns this loop if the caller must wake it. Once the lock is released, the new task may run
  // and lead to the executor's destruction, so the caller needs a reference of its own.
  std::shared_ptr<TaskLoop> TakeSleeper() {
    return std::exchange(asleep_, false) ? shared_from_this() : nullptr;
  }

  static void WakeOrHold(std::shared_ptr<TaskLoop> sleeper) {
    if (sleeper == nullptr) return;
    if (open_batches > 0) return held_loops.push_back(std::move(sleeper));
    sleeper->Wake();
  }

  [[nodiscard]] MonoTime FirstTimer() const {
    return timers_.empty() ? kNoWakeTime : timers_.begin()->first.first;
  }

  // False when the executor is to stop.
  bool WaitForWork() {
    std::unique_lock lock(mutex_);
    busy_ = false;
    for (;;) {
      if (!busy_ && (stopping_ || !posted_.empty())) break;
      // A borrower wakes this thread when it is done, if anything waits.
      wakes_at_ = busy_ ? kNoWakeTime : FirstTimer();
      asleep_ = !busy_;
      if (wakes_at_ == kNoWakeTime) {
        wake_.wait(lock);
        continue;
      }
      const Nanos wait = wakes_at_ - clock_.Now();
      if (wait <= 0) break;
      wake_.wait_for(lock, std::chrono::nanoseconds(wait));
    }
    asleep_ = false;
    busy_ = true;
    return !stopping_;
  }

  // The tasks that have not begun by the deadline go back to the front of the queue.
  void RunPosted(std::optional<MonoTime> deadline) {
    {
      const std::lock_guard lock(mutex_);
      running_.swap(posted_);
    }
    auto next = running_.begin();
    while (next != running_.end() && !stopping_.load(std::memory_order_relaxed)) {
      std::exchange(*next++, nullptr)();  // what a task holds goes before the next one runs
      if (deadline && clock_.Now() >= *deadline) break;
    }
    if (next != running_.end()) {
      const std::lock_guard lock(mutex_);
      posted_.insert(posted_.begin(), std::make_move_iterator(next),
                     std::make_move_iterator(running_.end()));
    }
    running_.clear();
  }

  // Runs the timers due now; those that they create wait for the next round, behind posted tasks.
  void RunDueTimers() {
    const MonoTime now = clock_.Now();
    std::optional<TimerId> newest;
    while (true) {
      Task task;
      {
        const std::lock_guard lock(mutex_);
        if (!newest) newest = last_timer_;
        if (stopping_ || timers_.empty()) return;
        const auto first = timers_.begin();
        if (first->first.first > now || first->first.second > *newest) return;
        task = std::move(first->second);
        timers_by_id_.erase(first->first.second);
        timers_.erase(first);
      }
      task();
    }
  }

  Executor& owner_;  // alive while a task runs
  const Clock& clock_;
  const bool borrowable_;
  clockid_t cpu_clock_ = {};  // of the own thread, which sets it before any task runs
  // These three belong to the thread that has set busy_.
  std::vector<Task> running_;
  MonoTime lent_at_;
  Nanos lent_ = 0;    // A borrower does not block, so its wall time stands for processor time.
  std::mutex mutex_;  // guards the rest
  std::condition_variable wake_;
  std::atomic<bool> stopping_ = false;  // changes under the lock
  bool busy_ = true;                    // the own thread, or a borrower, runs tasks
  bool asleep_ = false;                 // nobody does, and nobody has undertaken to wake the thread
  MonoTime wakes_at_ = kNoWakeTime;     // when the sleeping thread wakes by itself
  std::vector<Task> posted_;
  TimerId last_timer_;
  std::map<TimerKey, Task> timers_;
  absl::flat_hash_map<TimerId, std::map<TimerKey, Task>::iterator> timers_by_id_;
};

namespace {

class Worker final : public Executor {
 public:
  Worker(const std::string& name, const Clock& clock, bool borrowable)
      : loop_(std::make_shared<TaskLoop>(*this, clock, borrowable)),
        thread_([this] { loop_->Run(); }) {
    pthread_setname_np(thread_.native_handle(), name.substr(0, 15).c_str());
  }
  ~Worker() override { End(); }

  void End() {
    VARVE_CHECK(!InExecutor(), "an executor is destroyed by its own task");
    loop_->Stop();
    if (thread_.joinable()) thread_.join();
    loop_->DropWaiting();
  }

  void Post(Task task) override { loop_->Post(std::move(task)); }
  TimerId RunAt(MonoTime when, Task task) override { return loop_->RunAt(when, std::move(task)); }
  bool Cancel(TimerId timer) override { return loop_->Cancel(timer); }
  [[nodiscard]] bool InExecutor() const override { return current_loop == loop_.get(); }
  [[nodiscard]] const std::shared_ptr<TaskLoop>& loop() const { return loop_; }

 private:
  const std::shared_ptr<TaskLoop> loop_;
  std::thread thread_;
};

}  // namespace

WakeBatch::WakeBatch(AtEnd at_end) : at_end_(at_end) { ++open_batches; }

// Only one executor is borrowed, and the others are woken first: none waits for another's tasks.
WakeBatch::~WakeBatch() {
  if (--open_batches > 0) return;
  std::shared_ptr<TaskLoop> borrowed;
  for (std::shared_ptr<TaskLoop>& loop : held_loops) {
    if (at_end_ == AtEnd::kBorrow && !borrowing && borrowed == nullptr && loop->borrowable())
      borrowed = std::move(loop);
    else
      loop->Wake();
  }
  held_loops.clear();
  if (borrowed != nullptr) borrowed->Borrow();
}

bool WakeBatch::Borrowing() { return borrowing; }

ExecutorLoan::ExecutorLoan(Executor& executor) {
  const std::shared_ptr<TaskLoop>& loop = static_cast<Worker&>(executor).loop();
  if (current_loop != nullptr || !loop->BeginLoan()) return;
  loop_ = loop;
  current_loop = loop_.get();
  current_loan = this;
}

ExecutorLoan::~ExecutorLoan() {
  if (!granted()) return;
  current_loop = nullptr;
  current_loan = nullptr;
  loop_->EndLoan();
  for (Task& task : after_return_) task();
}

void ExecutorLoan::AfterReturn(Task task) {
  if (current_loan == nullptr) return task();
  current_loan->after_return_.push_back(std::move(task));
}

Nanos CurrentExecutorCpuTime() {
  return current_loop == nullptr ? ReadCpuClock(CLOCK_THREAD_CPUTIME_ID) : current_loop->CpuTime();
}

Executor* CurrentBorrowableExecutor() {
  return current_loop != nullptr && current_loop->borrowable() ? &current_loop->owner() : nullptr;
}

std::unique_ptr<Executor> ThreadExecutor(std::string name, const Clock& clock) {
  return std::make_unique<Worker>(name, clock, /*borrowable=*/false);
}

std::unique_ptr<Executor> BorrowableExecutor(std::string name, const Clock& clock) {
  return std::make_unique<Worker>(name, clock, /*borrowable=*/true);
}

ThreadGroup::~ThreadGroup() {
  for (const std::unique_ptr<Executor>& thread : threads_) static_cast<Worker&>(*thread).End();
}

Executor* ThreadGroup::Add(const std::string& name, bool borrowable) {
  return threads_.emplace_back(std::make_unique<Worker>(name, RealClock(), borrowable)).get();
}

}  // namespace varve
