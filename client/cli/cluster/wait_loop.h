// WaitLoop: the pace, the time limit and the progress lines of a command with --wait.
#ifndef VARVE_CLIENT_CLI_CLUSTER_WAIT_LOOP_H_
#define VARVE_CLIENT_CLI_CLUSTER_WAIT_LOOP_H_

#include <chrono>
#include <string>
#include <thread>

#include "client/cli/core/command.h"

namespace varve::cli {

// For one thread. `global` must outlive it.
class WaitLoop {
 public:
  WaitLoop(const GlobalOptions& global, std::chrono::nanoseconds limit)
      : global_(global), limit_(limit) {}

  // Sleeps until the next poll. Returns false instead if the time limit has passed.
  [[nodiscard]] bool Next() const {
    if (Clock::now() - begin_ >= limit_) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    return true;
  }
  // Whether enough time has passed since the previous line.
  [[nodiscard]] bool line_due() const { return Clock::now() >= next_line_; }
  // Prints `line` if one is due and it differs from the previous one.
  void Show(const std::string& line) {
    if (!line_due()) return;
    if (line != shown_) Note(global_, line);
    shown_ = line;
    next_line_ = Clock::now() + std::chrono::seconds(2);
  }

 private:
  using Clock = std::chrono::steady_clock;

  const GlobalOptions& global_;
  const std::chrono::nanoseconds limit_;
  const Clock::time_point begin_ = Clock::now();
  Clock::time_point next_line_ = begin_;
  std::string shown_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_WAIT_LOOP_H_
