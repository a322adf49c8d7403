#include "client/cli/core/interruptible.h"

#include <chrono>
#include <thread>

#include "client/cli/core/terminal.h"

namespace varve::cli {

std::stop_token InterruptToken() {
  if (InterruptFd() < 0) return {};
  // A signal handler must not request the stop, because that runs callbacks which take locks.
  static const std::stop_token token = [] {
    std::stop_source source;
    std::thread([source]() mutable {
      while (!Interrupted()) AwaitInterrupt(std::chrono::hours(1));
      source.request_stop();
    }).detach();
    return source.get_token();
  }();
  return token;
}

}  // namespace varve::cli
