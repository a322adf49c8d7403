// Lets the calls that take a std::function accept a callback that can only be moved, such as a
// lambda that has captured a std::unique_ptr or a std::promise.
#ifndef VARVE_CALLBACKS_H_
#define VARVE_CALLBACKS_H_

#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

namespace varve {
inline namespace v0 {

// Send, SetCallback and the asynchronous calls outside of Admin take such a callback directly, as a
// temporary or with std::move.
template <class F, class... Arguments>
concept MoveOnlyCallback = std::is_class_v<F> && !std::is_copy_constructible_v<F> &&
                           std::is_move_constructible_v<F> && std::is_invocable_v<F&, Arguments...>;

namespace header_internals {

// Converts to a std::function whose copies share one move-only callback.
template <class F>
class SharedCallback {
 public:
  explicit SharedCallback(F&& callback) : callback_(std::make_shared<F>(std::move(callback))) {}

  template <class... Arguments>
  operator std::function<void(Arguments...)>() && {  // NOLINT(google-explicit-constructor)
    // An empty std::move_only_function means the same as an empty std::function.
    if constexpr (std::is_constructible_v<bool, F&> && !std::is_empty_v<F>) {
      if (!static_cast<bool>(*callback_)) return {};
    }
    return [callback = std::move(callback_)](Arguments... arguments) {
      static_cast<void>((*callback)(std::forward<Arguments>(arguments)...));
    };
  }

 private:
  std::shared_ptr<F> callback_;
};

}  // namespace header_internals

// The result converts to any std::function that returns void. Use it for the calls of Admin, for
// listeners, and for a lambda that has captured a standard container of move-only elements, which
// wrongly claims to be copyable. The library may destroy the callback on any of its threads.
//   admin.GetTopicAsync("orders", varve::ShareCallback([state = std::move(state)](auto topic) {}));
template <class F>
header_internals::SharedCallback<F> ShareCallback(F callback) {
  return header_internals::SharedCallback<F>(std::move(callback));
}

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CALLBACKS_H_
