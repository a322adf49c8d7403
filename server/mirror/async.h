// Coroutines on one executor, for the mirror's conversations with its source and its cluster.
#ifndef VARVE_SERVER_MIRROR_ASYNC_H_
#define VARVE_SERVER_MIRROR_ASYNC_H_

#include <coroutine>
#include <memory>
#include <optional>
#include <utility>

#include "common/base/async.h"
#include "common/base/error.h"
#include "common/env/executor.h"

namespace varve::server::mirror {

// The executor on which all of a mirror's coroutines run. Callbacks may outlive the mirror, so they
// share it.
struct Runtime {
  std::shared_ptr<Executor> home;
  const Clock& clock;
};

template <class T>
using AsyncOr = Async<absl::StatusOr<T>>;
using Job = Async<void>;

// The result of a call that answers through a callback; T is a Status or a StatusOr. Without an
// answer in time, it is DEADLINE_EXCEEDED.
template <class T>
class Future {
  struct State {
    std::optional<T> value;
    std::coroutine_handle<> waiter;

    void Set(T result) {
      if (value) return;
      value.emplace(std::move(result));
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

  explicit Future(const Runtime& runtime, Nanos timeout = 30 * kSecond) : home_(runtime.home) {
    timer_ = home_->RunAt(runtime.clock.Now() + timeout, [state = state_] {
      state->Set(MakeError(Reason::DEADLINE_EXCEEDED, "no answer in time"));
    });
  }
  Future(const Future&) = delete;
  Future& operator=(const Future&) = delete;
  ~Future() {
    state_->waiter = {};
    home_->Cancel(timer_);
  }

  // Returns the callback, which may be called on any thread.
  [[nodiscard]] auto Setter() const {
    return [home = home_, state = state_](T result) {
      home->Post([state, value = std::move(result)]() mutable { state->Set(std::move(value)); });
    };
  }
  Awaiter operator co_await() const { return {state_.get()}; }

 private:
  const std::shared_ptr<Executor> home_;
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  TimerId timer_;
};

inline Job Sleep(const Runtime& runtime, Nanos duration) {
  const Future<absl::Status> never(runtime, duration);
  const absl::Status elapsed = co_await never;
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

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_ASYNC_H_
