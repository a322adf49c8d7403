// Tools for coroutines that run on one executor.
//
// A procedure of several asynchronous steps returns an Async, and these rules hold for all of them:
//  - It begins within the call, may end there, and runs only on its executor.
//  - Its owner is the coroutine that awaits it, a member of type Async, or an AsyncScope.
//    Destroying the owner cancels it, and the answers to its calls are then dropped.
//  - Its object, and whatever its reference parameters name, must outlive it. An owner is therefore
//    the last member of its class.
//  - Nothing that it calls may destroy its owner.
#ifndef VARVE_COMMON_ENV_AWAIT_H_
#define VARVE_COMMON_ENV_AWAIT_H_

#include <algorithm>
#include <coroutine>
#include <cstddef>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/async.h"
#include "common/base/error.h"
#include "common/env/executor.h"

namespace varve {

using AsyncStatus = Async<absl::Status>;
template <class T>
using AsyncOr = Async<absl::StatusOr<T>>;

// The result of a call that answers through a callback. The first result counts, and it is awaited
// at most once. The callbacks may outlive the future.
template <class T>
class Future {
  struct State {
    Executor* home = nullptr;
    std::optional<T> value;
    std::coroutine_handle<> waiter;
    TimerId timer;

    void Set(T result) {
      if (value) return;
      value.emplace(std::move(result));
      if (timer != TimerId{}) home->Cancel(timer);
      if (waiter) std::exchange(waiter, {}).resume();
    }
  };

 public:
  struct Awaiter {
    State* state;
    bool await_ready() const { return state->value.has_value(); }
    void await_suspend(std::coroutine_handle<> waiter) const { state->waiter = waiter; }
    T await_resume() const { return std::move(*state->value); }
  };

  // `home` must exist whenever a callback is called.
  explicit Future(Executor& home)
      : Future(std::shared_ptr<Executor>(std::shared_ptr<void>(), &home)) {}
  // The callbacks of Setter keep `home` alive.
  explicit Future(std::shared_ptr<Executor> home) : home_(std::move(home)) {
    state_->home = home_.get();
  }
  Future(const Future&) = delete;
  Future& operator=(const Future&) = delete;
  ~Future() { state_->waiter = {}; }

  // Returns a callback for any thread. The coroutine continues in a task of its own.
  [[nodiscard]] auto Setter() const {
    return [home = home_, state = state_](T result) {
      home->Post([state, value = std::move(result)]() mutable { state->Set(std::move(value)); });
    };
  }
  // Returns a callback that must be called on `home`. The coroutine continues within that call.
  [[nodiscard]] auto InlineSetter() const {
    return [state = state_](T result) { state->Set(std::move(result)); };
  }
  // Sets the result if there is none by that time. Call it at most once.
  void SetAt(MonoTime when, T result) const {
    state_->timer = home_->RunAt(when, [state = state_, value = std::move(result)]() mutable {
      state->Set(std::move(value));
    });
  }
  Awaiter operator co_await() const { return {state_.get()}; }

 private:
  const std::shared_ptr<Executor> home_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

inline Async<void> SleepUntil(Executor& home, MonoTime when) {
  const Future<bool> elapsed(home);
  elapsed.SetAt(when, true);
  co_await elapsed;
}

// Lets the tasks run that wait on `home`.
inline Async<void> Yield(Executor& home) {
  const Future<bool> turn(home);
  turn.Setter()(true);
  co_await turn;
}

// Owns the coroutines that callback code has started. A start takes constant time, however many are
// running. Confined to their executor.
class AsyncScope {
 public:
  AsyncScope() = default;
  AsyncScope(const AsyncScope&) = delete;
  AsyncScope& operator=(const AsyncScope&) = delete;

  void Start(Async<void> work) {
    std::exchange(ended_, {}).clear();
    if (!work.running()) return;
    const auto place = running_.emplace(running_.end());
    *place = Own(std::move(work), place);
  }
  // Passes the result to `done`, within this call if `work` has ended. `done` may start more work,
  // but it must post whatever destroys the scope.
  template <class T, class Done>
  void Start(Async<T> work, Done done) {
    Start(Deliver(std::move(work), std::move(done)));
  }

 private:
  using List = std::list<Async<void>>;

  // A coroutine cannot destroy itself, so it leaves that to the next Start.
  Async<void> Own(Async<void> work, List::iterator place) {
    co_await work;
    ended_.splice(ended_.end(), running_, place);
  }
  // Parameters last until the next Start, so a local takes over what `done` has captured.
  template <class T, class Done>
  static Async<void> Deliver(Async<T> work, Done done) {
    T result = co_await work;
    work = Async<T>();
    Done once = std::move(done);
    once(std::move(result));
  }

  List running_;
  List ended_;
};

// One lane of ForEachIndex.
template <class Step>
Async<void> TakeIndexes(size_t count, const Step& step, size_t* next, absl::Status* status) {
  while (status->ok() && *next < count) {
    const absl::Status outcome = co_await step((*next)++);
    status->Update(outcome);
  }
}

// Awaits the AsyncStatus `step(i)` for each i below `count`, in order and `at_once` at a time. No
// step begins after an error. The first error is returned when the steps under way have ended.
template <class Step>
AsyncStatus ForEachIndex(size_t count, size_t at_once, Step step) {
  absl::Status status;
  size_t next = 0;
  std::vector<Async<void>> lanes(std::min(count, at_once));
  for (Async<void>& lane : lanes) lane = TakeIndexes(count, step, &next, &status);
  for (const Async<void>& lane : lanes) co_await lane;
  co_return status;
}

// VARVE_RETURN_IF_ERROR and VARVE_ASSIGN_OR_RETURN for coroutines.
#define VARVE_CO_RETURN_IF_ERROR(expression)          \
  do {                                                \
    absl::Status varve_status_ = (expression);        \
    if (!varve_status_.ok()) co_return varve_status_; \
  } while (false)
#define VARVE_CO_ASSIGN_OR_RETURN(left, expression) \
  VARVE_CO_ASSIGN_OR_RETURN_(left, expression, VARVE_CONCAT_(varve_result_, __LINE__))
#define VARVE_CO_ASSIGN_OR_RETURN_(left, expression, result) \
  auto result = (expression);                                \
  if (!result.ok()) co_return result.status();               \
  left = std::move(result).value()

}  // namespace varve

#endif  // VARVE_COMMON_ENV_AWAIT_H_
