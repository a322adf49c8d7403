// OutageWatch: tells the user of a long-running command when the cluster stops and starts working.
#ifndef VARVE_CLIENT_CLI_CORE_OUTAGE_WATCH_H_
#define VARVE_CLIENT_CLI_CORE_OUTAGE_WATCH_H_

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>

#include "client/cli/core/command.h"
#include "client/cli/core/interruptible.h"

namespace varve::cli {

// Whether a call has failed because the brokers are down, unresponsive or without a leader.
[[nodiscard]] bool IsOutage(const Status& status);

// Prints one line on standard error when an outage begins, and one when it ends, unless --quiet.
// The library retries in silence, and a frozen broker looks like an idle one, so a thread asks the
// cluster every few seconds. A short command ends before the first request. Thread-safe.
class OutageWatch {
 public:
  OutageWatch(const GlobalOptions& global, Client client);

  // Begins an outage that the command has noticed itself. Prints nothing during an outage.
  void Warn(const std::string& text);

  // Repeats `call`, which returns a Result, until it no longer meets an outage. It returns the
  // outage's error only after an interrupt, or when the output's reader has left.
  template <class Call>
  auto Outlast(const Call& call) {
    while (true) {
      auto result = Interruptibly(call);
      if (Interrupted() || OutputClosed()) return result;
      SetWaiting(result.status());
      if (!IsOutage(result.status())) return result;
      AwaitInterrupt(kRetryPause);
    }
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kRetryPause{250};

  void WarnOfWait(std::string_view cause);
  // While a call of Outlast fails, a successful probe does not end the outage.
  void SetWaiting(const Status& last_call);
  // Ends an outage that the user was told of before `time`.
  void EndIfOlder(Clock::time_point time);
  void Run(const std::stop_token& stop);

  const GlobalOptions& global_;
  const Client client_;
  std::mutex mutex_;
  std::condition_variable_any wake_;
  std::optional<Clock::time_point> began_;  // of the outage that the user was told of
  bool waiting_ = false;
  std::jthread thread_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_OUTAGE_WATCH_H_
