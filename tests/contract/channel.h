// The driver's connection to its scenario: lines of JSON on standard input and output.
#ifndef TESTS_CONTRACT_CHANNEL_H_
#define TESTS_CONTRACT_CHANNEL_H_

#include <unistd.h>

#include <condition_variable>
#include <cstdlib>
#include <deque>
#include <map>
#include <mutex>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace varve::contract {

using Json = nlohmann::json;

// Safe in a signal handler. A pipe keeps a short write whole, so threads need no lock.
inline void WriteLine(std::string_view line) {
  if (write(STDOUT_FILENO, line.data(), line.size()) < 0) std::_Exit(1);
}

inline void Tell(const Json& message) {
  WriteLine(message.dump(-1, ' ', true, Json::error_handler_t::replace) + "\n");
}

// Holds the scenario's messages until their recipient, a thread or a handler's call, takes them.
// Thread-safe.
class Mailboxes {
 public:
  void Put(const std::string& recipient, Json message) {
    const std::lock_guard lock(mutex_);
    waiting_[recipient].push_back(std::move(message));
    arrived_.notify_all();
  }

  Json Take(const std::string& recipient) {
    std::unique_lock lock(mutex_);
    std::deque<Json>& mailbox = waiting_[recipient];
    arrived_.wait(lock, [&] { return !mailbox.empty(); });
    Json message = std::move(mailbox.front());
    mailbox.pop_front();
    return message;
  }

 private:
  std::mutex mutex_;
  std::condition_variable arrived_;
  std::map<std::string, std::deque<Json>> waiting_;
};

}  // namespace varve::contract

#endif  // TESTS_CONTRACT_CHANNEL_H_
