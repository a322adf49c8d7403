// ThreadNumber: names a thread. Unlike a std::thread::id, it does not pass to the next new thread.
#ifndef VARVE_CLIENT_CORE_THREAD_NUMBER_H_
#define VARVE_CLIENT_CORE_THREAD_NUMBER_H_

#include <atomic>
#include <cstdint>

namespace varve::client {

enum class ThreadNumber : uint64_t { kNone };

// A loop takes a number for its handlers, because they commit through it and not on their threads.
inline ThreadNumber NewThreadNumber() {
  static std::atomic<uint64_t> last{0};
  return ThreadNumber{++last};
}

inline ThreadNumber CurrentThreadNumber() {
  thread_local const ThreadNumber number = NewThreadNumber();
  return number;
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_THREAD_NUMBER_H_
