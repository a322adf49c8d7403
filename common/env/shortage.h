// Waiting out a shortage of file descriptors or kernel memory, which says nothing about the disk.
#ifndef VARVE_COMMON_ENV_SHORTAGE_H_
#define VARVE_COMMON_ENV_SHORTAGE_H_

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "common/env/file_system.h"

namespace varve {

// Blocks the threads that met a shortage between their attempts, and shows health checks that some
// thread waits. Thread-safe.
class ShortageWaiter {
 public:
  // `pause` blocks for the time between two attempts.
  explicit ShortageWaiter(std::function<void()> pause) : pause_(std::move(pause)) {}

  // Repeats `call` until `is_shortage` is false for its result, and returns that result.
  template <class Call, class Predicate>
  auto Repeat(Call call, Predicate is_shortage) {
    auto result = call();
    if (!is_shortage(result)) return result;
    ++waiting_;
    do {
      pause_();
      result = call();
    } while (is_shortage(result));
    --waiting_;
    return result;
  }
  [[nodiscard]] bool waiting() const { return waiting_.load() > 0; }

 private:
  const std::function<void()> pause_;
  std::atomic<int> waiting_ = 0;
};

// `base`, except that a call which fails for a shortage (OVERLOADED) blocks until it can be made.
// To storage a shortage then looks like a slow disk. The sync of a file is never repeated: a second
// one could succeed without the bytes. Both arguments must outlive the result and its files.
std::unique_ptr<FileSystem> WaitingOutShortages(FileSystem& base, ShortageWaiter& waiter);

}  // namespace varve

#endif  // VARVE_COMMON_ENV_SHORTAGE_H_
