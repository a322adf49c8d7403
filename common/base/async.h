// Async: the return type of a coroutine.
//
// GCC 12 destroys lambdas and braced temporaries twice inside a co_await expression, so give such
// arguments a name first.
#ifndef VARVE_COMMON_BASE_ASYNC_H_
#define VARVE_COMMON_BASE_ASYNC_H_

#include <coroutine>
#include <exception>
#include <optional>
#include <utility>

namespace varve {

// The part of a promise that keeps the coroutine's result.
template <class T>
struct AsyncResult {
  void return_value(T result) { value.emplace(std::move(result)); }
  T Take() { return *std::move(value); }
  std::optional<T> value;
};
template <>
struct AsyncResult<void> {
  void return_void() const {}
  void Take() const {}
};

// A coroutine that starts at once and is awaited at most once. Destroying it cancels it, together
// with everything that it awaits; a coroutine must not destroy itself or one that awaits it.
template <class T>
class [[nodiscard]] Async {
 public:
  class promise_type;
  using Handle = std::coroutine_handle<promise_type>;
  struct ResumeWaiter {
    bool await_ready() const noexcept { return false; }
    std::coroutine_handle<> await_suspend(Handle done) const noexcept {
      return done.promise().waiter_;
    }
    void await_resume() const noexcept {}
  };
  struct Awaiter {
    Handle handle;
    bool await_ready() const { return handle.done(); }
    void await_suspend(std::coroutine_handle<> waiter) const { handle.promise().waiter_ = waiter; }
    T await_resume() const { return handle.promise().Take(); }
  };
  class promise_type : public AsyncResult<T> {
   public:
    Async get_return_object() { return Async(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() const { return {}; }
    ResumeWaiter final_suspend() const noexcept { return {}; }
    void unhandled_exception() const { std::terminate(); }

   private:
    friend ResumeWaiter;
    friend Awaiter;
    std::coroutine_handle<> waiter_ = std::noop_coroutine();
  };

  Async() = default;
  Async(Async&& other) noexcept : handle_(std::exchange(other.handle_, {})) {}
  Async& operator=(Async&& other) noexcept {
    const Async former(std::exchange(handle_, std::exchange(other.handle_, {})));
    return *this;
  }
  ~Async() {
    if (handle_) handle_.destroy();
  }

  [[nodiscard]] bool running() const { return handle_ && !handle_.done(); }
  // The result of a coroutine that has ended, for a caller that is not a coroutine.
  T Take() const { return handle_.promise().Take(); }
  Awaiter operator co_await() const { return {handle_}; }

 private:
  explicit Async(Handle handle) : handle_(handle) {}
  Handle handle_;
};

}  // namespace varve

#endif  // VARVE_COMMON_BASE_ASYNC_H_
