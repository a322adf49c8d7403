#include "client/core/log_queue.h"

#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <string>
#include <utility>

#include "client/core/callbacks.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

thread_local bool caused_by_log_sink = false;

void PrintProblem(std::string_view text) {
  std::fprintf(stderr, "varve: %s\n", EscapeText(text, LogQueue::kMostMessageBytes).c_str());
}

void CallSink(const LogSink& sink, LogLevel level, std::string_view text) {
  try {
    sink(level, std::string(text));
  } catch (...) {
    PrintProblem(CaughtException("the log sink").ToString());
  }
}

}  // namespace

LogSinkScope::LogSinkScope(bool caused_by_sink) : outer_(caused_by_log_sink) {
  caused_by_log_sink = outer_ || caused_by_sink;
}
LogSinkScope::~LogSinkScope() { caused_by_log_sink = outer_; }
bool LogSinkScope::Active() { return caused_by_log_sink; }

struct LogQueue::State {
  struct Message {
    LogLevel level;
    std::string text;
    bool problem = false;
    uint64_t dropped = 0;  // If it is not 0, the entry stands for that many dropped messages.
  };
  explicit State(LogSink to) : sink(std::move(to)) {}

  const LogSink sink;
  std::mutex mutex;  // guards the rest
  std::condition_variable changed;
  std::deque<Message> messages;
  uint64_t queued = 0;
  uint64_t delivered = 0;
  bool closed = false;
};

LogQueue::LogQueue(LogSink sink)
    : state_(sink ? std::make_shared<State>(std::move(sink)) : nullptr) {
  if (state_ == nullptr) return;
  const BlockedSignals blocked;
  thread_ = std::thread([state = state_] { Deliver(*state); });
}

void LogQueue::Add(LogLevel level, std::string_view text, bool problem) {
  // A forked child lacks the thread, and the mutex may have been held during the fork.
  if (state_ != nullptr && ForkGeneration() == fork_generation_ && !LogSinkScope::Active()) {
    const std::lock_guard lock(state_->mutex);
    std::deque<State::Message>& messages = state_->messages;
    if (!state_->closed && messages.size() < kMostMessages) {
      messages.push_back({level, EscapeText(text, kMostMessageBytes), problem});
      ++state_->queued;
      return state_->changed.notify_all();
    }
    if (!state_->closed) {
      if (messages.back().dropped == 0) {
        messages.push_back({LogLevel::kWarning, ""});
        ++state_->queued;
      }
      ++messages.back().dropped;
    }
  }
  if (problem) PrintProblem(text);
}

void LogQueue::Deliver(State& state) {
  pthread_setname_np(pthread_self(), "varve-log");
  const LogSinkScope scope(true);
  std::unique_lock lock(state.mutex);
  while (true) {
    state.changed.wait(lock, [&] { return state.closed || !state.messages.empty(); });
    if (state.messages.empty()) return;
    State::Message message = std::move(state.messages.front());
    state.messages.pop_front();
    lock.unlock();
    if (message.dropped > 0)
      message.text = StrCat("the log sink was too slow for ", message.dropped, " messages");
    CallSink(state.sink, message.level, message.text);
    lock.lock();
    ++state.delivered;
    state.changed.notify_all();
  }
}

void LogQueue::AwaitDelivery(Nanos timeout) {
  if (state_ == nullptr || ForkGeneration() != fork_generation_ || LogSinkScope::Active()) return;
  std::unique_lock lock(state_->mutex);
  state_->changed.wait_for(lock, std::chrono::nanoseconds(timeout),
                           [&, queued = state_->queued] { return state_->delivered >= queued; });
}

void LogQueue::Close() {
  if (!thread_.joinable()) return;
  const bool in_sink = thread_.get_id() == std::this_thread::get_id();
  std::deque<State::Message> undelivered;
  {
    const std::lock_guard lock(state_->mutex);
    state_->closed = true;
    if (in_sink) undelivered.swap(state_->messages);
    state_->changed.notify_all();
  }
  for (const State::Message& message : undelivered)
    if (message.problem) PrintProblem(message.text);
  in_sink ? thread_.detach() : thread_.join();
}

}  // namespace varve::client
