// ThreadNumber: names a thread. Unlike a std::thread::id, it does not pass to the next new thread.
#ifndef VARVE_CLIENT_CORE_THREAD_NUMBER_H_
#define VARVE_CLIENT_CORE_THREAD_NUMBER_H_

#include <atomic>
#include <cstdint>

namespace varve::client {

enum class ThreadNumber : uint32_t {
  kNone,
  kHandlers,  // stands for the handlers of all loops
  kFirstThread,
};

inline ThreadNumber CurrentThreadNumber() {
  static std::atomic next{static_cast<uint32_t>(ThreadNumber::kFirstThread)};
  thread_local const ThreadNumber number{next++};
  return number;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_THREAD_NUMBER_H_
