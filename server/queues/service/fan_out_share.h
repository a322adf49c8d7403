// FanOutShare: one publisher's part of the work that fan-outs may have under way.
#ifndef VARVE_SERVER_QUEUES_SERVICE_FAN_OUT_SHARE_H_
#define VARVE_SERVER_QUEUES_SERVICE_FAN_OUT_SHARE_H_

#include <atomic>
#include <cstddef>

#include "common/base/limits.h"

namespace varve::server::queueing {

// A connection's window counts each message once, however many targets it has, and the commands of
// all clients wait in one line for each partition. The further copies therefore have a budget of
// their own, which the publishers that use it divide equally. Each may always send one message.
// Confined to its shard.
class FanOutShare {
 public:
  static constexpr size_t kBudgetBytes = 4 * limits::kMiB;

  // `users` counts the broker's publishers that have such copies under way.
  explicit FanOutShare(std::atomic<size_t>& users) : users_(users) {}

  [[nodiscard]] bool used_up() const { return bytes_ > 0 && bytes_ >= kBudgetBytes / users_; }
  void Add(size_t bytes) {
    if (bytes > 0 && bytes_ == 0) ++users_;
    bytes_ += bytes;
  }
  void Remove(size_t bytes) {
    bytes_ -= bytes;
    if (bytes > 0 && bytes_ == 0) --users_;
  }

 private:
  std::atomic<size_t>& users_;
  size_t bytes_ = 0;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_FAN_OUT_SHARE_H_
