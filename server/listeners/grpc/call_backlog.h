// CallBacklog: counts the calls that have ended on the wire, but that gRPC has not freed yet.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CALL_BACKLOG_H_
#define VARVE_SERVER_LISTENERS_GRPC_CALL_BACKLOG_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "common/env/clock.h"

namespace varve::server {

// gRPC 1.51 stops counting a cancelled call at once, but frees it only later (CVE-2023-44487). So a
// connection is read no faster than its calls are freed. Not thread-safe.
class CallBacklog {
 public:
  // Only a client that packs thousands of calls into one read gets that far.
  static constexpr size_t kMost = 3000;

  void OnCall() { ++alive_; }
  // `open` calls are on the wire, and `freed` handlers have ended since the connection began.
  void Update(MonoTime now, size_t open, size_t freed) {
    alive_ -= std::min(alive_, freed - std::exchange(freed_, freed));
    const size_t ended = alive_ - std::min(alive_, open);
    // A call that gRPC refuses by itself has no handler, so one call expires each millisecond.
    const auto due = static_cast<size_t>((now - expired_at_) / kMillisecond);
    if (due > 0) expired_at_ = now;
    const size_t expired = std::min({due, backlog_, ended});
    alive_ -= expired;
    backlog_ = ended - expired;
  }

  // The most that the next read may take.
  [[nodiscard]] size_t Allowance() const {
    if (backlog_ >= kPauseAt) return 0;
    return backlog_ >= kPauseAt / 4 ? kShortRead : SIZE_MAX;
  }
  [[nodiscard]] bool exceeded() const { return backlog_ > kMost; }

 private:
  static constexpr size_t kPauseAt = 1000;
  static constexpr size_t kShortRead = 16 << 10;

  size_t alive_ = 0;
  size_t freed_ = 0;
  size_t backlog_ = 0;
  MonoTime expired_at_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CALL_BACKLOG_H_
