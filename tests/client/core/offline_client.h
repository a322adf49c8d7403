// OfflineClient: a ClientCore whose only address refuses connections, with a recording log sink.
#ifndef VARVE_TESTS_CLIENT_CORE_OFFLINE_CLIENT_H_
#define VARVE_TESTS_CLIENT_CORE_OFFLINE_CLIENT_H_

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "client/core/client_core.h"
#include "common/base/check.h"

namespace varve::client {

// A loopback port that is bound, so that nobody else takes it, and has no listener.
class RefusingPort {
 public:
  RefusingPort() : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    address_.sin_family = AF_INET;
    address_.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address_;
    auto* const address = reinterpret_cast<sockaddr*>(&address_);
    const bool bound = bind(fd_, address, size) == 0 && getsockname(fd_, address, &size) == 0;
    VARVE_CHECK(bound);
  }
  ~RefusingPort() { close(fd_); }
  RefusingPort(const RefusingPort&) = delete;
  RefusingPort& operator=(const RefusingPort&) = delete;

  [[nodiscard]] ClientOptions Options(LogSink log = {}) const {
    return {.bootstrap = {"127.0.0.1:" + std::to_string(ntohs(address_.sin_port))},
            .retry_backoff = std::chrono::milliseconds(1),
            .retry_backoff_max = std::chrono::milliseconds(5),
            .log = std::move(log)};
  }

 private:
  const int fd_;
  sockaddr_in address_{};
};

class OfflineClient {
 public:
  explicit OfflineClient(ProblemDelays delays = {}) {
    const auto log = [this](LogLevel level, std::string_view text) {
      if (level != LogLevel::kError) return;
      const std::lock_guard lock(mutex_);
      problems_.emplace_back(text);
      changed_.notify_all();
    };
    core_ = std::make_shared<ClientCore>(port_.Options(log), nullptr, delays);
  }
  // The executor must not drop the last reference.
  ~OfflineClient() { RunTimers(0); }

  const std::shared_ptr<ClientCore>& core() { return core_; }
  // Returns when the timers that are due within `time` have run.
  void RunTimers(Nanos time) {
    std::promise<void> passed;
    core_->RunAfter(time, [&] { passed.set_value(); });
    passed.get_future().wait();
  }
  // All problems so far, once there are `count` of them or 20 s have passed.
  std::vector<std::string> AwaitProblems(size_t count) {
    core_->log_queue().AwaitDelivery(20 * kSecond);
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, std::chrono::seconds(20), [&] { return problems_.size() >= count; });
    return problems_;
  }

 private:
  const RefusingPort port_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::string> problems_;
  std::shared_ptr<ClientCore> core_;
};

}  // namespace varve::client

#endif  // VARVE_TESTS_CLIENT_CORE_OFFLINE_CLIENT_H_
