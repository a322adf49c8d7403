// LogQueue: carries a client's messages to its log sink, or its problems to standard error.
#ifndef VARVE_CLIENT_CORE_LOG_QUEUE_H_
#define VARVE_CLIENT_CORE_LOG_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <thread>

#include "client/core/fork_guard.h"
#include "common/env/clock.h"
#include "varve/client.h"

namespace varve::client {

// Marks what this thread does as caused by a log sink. Messages about such work go to no sink,
// because they would cause more of it.
class LogSinkScope {
 public:
  explicit LogSinkScope(bool caused_by_sink);
  ~LogSinkScope();
  LogSinkScope(const LogSinkScope&) = delete;
  LogSinkScope& operator=(const LogSinkScope&) = delete;

  static bool Active();

 private:
  const bool outer_;
};

// The sink runs on a thread of its own that holds no lock of the library, so it may call the
// client. It gets the messages in order, one at a time, and as single lines without control
// characters. A problem that cannot reach a sink goes to standard error. Thread-safe.
class LogQueue {
 public:
  // Further messages are dropped, and the sink is told their number.
  static constexpr size_t kMostMessages = 1'000;
  static constexpr size_t kMostMessageBytes = 4'096;

  // Starts no thread if `sink` is empty.
  explicit LogQueue(LogSink sink);
  ~LogQueue() { Close(); }
  LogQueue(const LogQueue&) = delete;
  LogQueue& operator=(const LogQueue&) = delete;

  // Neither waits for the sink, so the caller may hold any lock.
  void Log(LogLevel level, std::string_view text) { Add(level, text, /*problem=*/false); }
  void ReportProblem(std::string_view text) { Add(LogLevel::kError, text, /*problem=*/true); }
  // If it `ends_problem`, it goes to standard error when a problem would.
  void ReportRecovery(std::string_view text, bool ends_problem) {
    Add(LogLevel::kWarning, text, ends_problem);
  }
  // Waits until the sink has had the messages so far. Returns at once if the caller is a sink.
  void AwaitDelivery(Nanos timeout);
  // Delivers what waits; afterwards the sink is not called again. If the sink itself calls this, it
  // does not get the waiting messages. Two calls must not overlap.
  void Close();

 private:
  struct State;
  void Add(LogLevel level, std::string_view text, bool problem);
  static void Deliver(State& state);

  const std::shared_ptr<State> state_;  // null without a sink; shared with the thread
  const uint32_t fork_generation_ = ForkGeneration();
  std::thread thread_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_LOG_QUEUE_H_
