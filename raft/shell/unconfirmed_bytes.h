// UnconfirmedBytes: how much of what a bulk lane has sent may still be in sockets or on the
// network, and whether a reply may queue behind that.
#ifndef VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_
#define VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_

#include <cstdint>
#include <optional>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::raft {

// A connection keeps its order, so the reply to an append proves that all earlier bytes have
// arrived. One append at a time serves as that marker, which also shows a rate that the link
// reaches at least. The count errs on the high side, and stays high while no append follows.
//
// Pure, and not thread-safe.
class UnconfirmedBytes {
 public:
  // A reply waits for what the link carries in about this time, within the two bounds.
  static constexpr Nanos kLongestDelay = 10 * kMillisecond;
  static constexpr uint64_t kLeastAllowed = 8 << 10;
  static constexpr uint64_t kMostAllowed = 256 << 10;

  void OnSent(uint64_t bytes, MonoTime now);
  void OnSentAppend(uint64_t bytes, GroupId group, Index last, MonoTime now);
  void OnReply(GroupId group, Index received, MonoTime now);

  // Whether a reply would arrive soon behind the unconfirmed bytes and `more`.
  [[nodiscard]] bool AllowsReplyBehind(uint64_t more, MonoTime now) const;

 private:
  struct Marker {
    GroupId group;
    Index last;
    MonoTime sent_at;
    uint64_t sent = 0;
  };

  std::optional<Marker> marker_;
  uint64_t sent_ = 0;
  uint64_t confirmed_ = 0;
  MonoTime unconfirmed_since_;  // No unconfirmed byte was sent earlier.
  uint64_t allowed_ = kLeastAllowed;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_
