// UnconfirmedBytes: how much of what a bulk lane has sent may still be in sockets or on the
// network.
#ifndef VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_
#define VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_

#include <cstdint>
#include <optional>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::raft {

// A connection keeps its order, so the reply to an append proves that all earlier bytes have
// arrived. One append at a time serves as that marker. The count errs on the high side, and stays
// high while no append follows. Pure, and not thread-safe.
class UnconfirmedBytes {
 public:
  // A marker without a reply for so long is replaced.
  static constexpr Nanos kPatience = kSecond;

  void OnSent(uint64_t bytes) { sent_ += bytes; }
  void OnSentAppend(uint64_t bytes, GroupId group, Index last, MonoTime now) {
    sent_ += bytes;
    if (!marker_ || now - marker_->sent_at >= kPatience) marker_ = {group, last, now, sent_};
  }
  void OnReply(GroupId group, Index received) {
    if (!marker_ || marker_->group != group || received < marker_->last) return;
    confirmed_ = marker_->sent;
    marker_.reset();
  }
  [[nodiscard]] uint64_t count() const { return sent_ - confirmed_; }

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
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_UNCONFIRMED_BYTES_H_
