// CallBacklog: counts the calls that have ended on the wire, but that gRPC has not freed yet.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_BACKLOG_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_BACKLOG_H_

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
  // `open` calls are on the wire. `begun` and `freed` count the connection's handlers so far.
  void Update(MonoTime now, size_t open, size_t begun, size_t freed) {
    const size_t due = TakeExpiries(now, /*progress=*/begun != begun_ || freed != freed_);
    begun_ = begun;
    alive_ -= std::min(alive_, freed - std::exchange(freed_, freed));
    alive_ -= std::min({due, backlog_, alive_ - std::min(alive_, open)});
    alive_ = std::max(alive_, begun - freed);
    backlog_ = alive_ - std::min(alive_, open);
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
  static constexpr Nanos kLibraryIdleAfter = 100 * kMillisecond;

  // A call that gRPC refuses by itself has no handler, so one call expires each millisecond. While
  // gRPC works through a full backlog, such calls may still be waiting for their handlers.
  size_t TakeExpiries(MonoTime now, bool progress) {
    const bool full = backlog_ >= kPauseAt;
    if (full && progress) expired_at_ = now;
    if (now - expired_at_ < (full ? kLibraryIdleAfter : kMillisecond)) return 0;
    return static_cast<size_t>((now - std::exchange(expired_at_, now)) / kMillisecond);
  }

  size_t alive_ = 0;
  size_t begun_ = 0;
  size_t freed_ = 0;
  size_t backlog_ = 0;
  MonoTime expired_at_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_BACKLOG_H_
