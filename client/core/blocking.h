// Waiting, bounded, for an answer that comes on the executor.
#ifndef VARVE_CLIENT_CORE_BLOCKING_H_
#define VARVE_CLIENT_CORE_BLOCKING_H_

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>

#include "client/core/client_core.h"
#include "client/core/status_mapping.h"

namespace varve::client {

// A place for one value, filled once by one thread and awaited by another. Shared by both, so that
// either may leave first.
template <class T>
class Answer {
 public:
  void Set(T value) {
    std::unique_lock lock(mutex_);
    if (!value_) value_.emplace(std::move(value));
    lock.unlock();  // Otherwise the waiter wakes only to wait for the mutex.
    ready_.notify_all();
  }
  // The value, or nullopt when the time is over or a StopScope interrupts.
  std::optional<T> Wait(Nanos timeout) {
    std::unique_lock lock(mutex_);
    WaitFor(ready_, lock, RealClock().Now() + timeout, [&] { return value_.has_value(); });
    return std::move(value_);
  }

 private:
  std::mutex mutex_;
  std::condition_variable ready_;
  std::optional<T> value_;
};

// The answer of a call that tells a callback, which `start` gets: a Status, or a Result. The call
// keeps `timeout` itself.
template <class R, class Start>
R Await(ClientCore& core, std::chrono::milliseconds timeout, const Start& start) {
  if (core.executor().InExecutor()) {
    return Error(Reason::INVALID_REQUEST,
                 "this call blocks, so it cannot be made from a callback; use its Async form");
  }
  if (Status status = core.CheckCaller(); !status.ok()) return status;
  const auto answer = std::make_shared<Answer<R>>();
  start([answer](R result) { answer->Set(std::move(result)); });
  // Later only while a callback blocks the client's thread.
  auto result = answer->Wait(ToNanos(timeout) + 2 * kSecond);
  if (result) return *std::move(result);
  return OrInterrupted(
      Error(Reason::DEADLINE_EXCEEDED, "no answer within ", timeout.count(), " ms"));
}

// What a callback gets, and the last of some types.
template <class A>
std::remove_cvref_t<A> AnswerTo(const std::function<void(A)>& callback);
template <class... Types>
using Last = std::tuple_element_t<sizeof...(Types) - 1, std::tuple<Types...>>;

// The same for a method whose last parameter is the callback.
template <class Object, class... Params, class... Args>
auto Await(ClientCore& core, Object& object, void (Object::*call)(Params...), const Args&... args) {
  using R = decltype(AnswerTo(std::declval<Last<Params...>>()));
  return Await<R>(core, core.options().request_timeout,
                  [&](auto done) { (object.*call)(args..., std::move(done)); });
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_BLOCKING_H_
