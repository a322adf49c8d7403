// How the library runs its user's functions: exceptions are caught, and Close waits for them.
#ifndef VARVE_CLIENT_CORE_CALLBACKS_H_
#define VARVE_CLIENT_CORE_CALLBACKS_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string_view>
#include <thread>

#include "varve/status.h"

namespace varve::client {

// Describes the exception that is being handled, as INVALID_REQUEST. `what` names the function.
Status CaughtException(std::string_view what);

// Knows which callbacks of one object are running or still owed. Thread-safe.
class CallbackGate : public std::enable_shared_from_this<CallbackGate> {
 public:
  using Done = std::function<void(const Status&)>;

  // Hold one while a callback runs. It is false if the gate is closed and none may begin.
  class Pass {
   public:
    explicit Pass(CallbackGate& gate);
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;
    ~Pass();
    explicit operator bool() const { return gate_ != nullptr; }

   private:
    CallbackGate* gate_ = nullptr;
  };

  void Close();
  [[nodiscard]] bool closed() const;
  // Returns when no callback runs, or at once if the caller is one.
  void Wait();

  // `done` runs once, even if the gate is closed: through the result, or in Finish. It must not
  // throw.
  Done Track(Done done);
  // Runs the tracked callbacks that have not run, in order.
  void Finish(const Status& status);

 private:
  void RunTracked(uint64_t number, const Status& status);
  void Leave();

  mutable std::mutex mutex_;
  std::condition_variable left_;
  std::multiset<std::thread::id> running_;
  std::map<uint64_t, Done> tracked_;
  uint64_t last_tracked_ = 0;
  bool closed_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CALLBACKS_H_
