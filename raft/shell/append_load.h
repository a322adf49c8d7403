// AppendLoad: decides whether a node's small appends should wait for each other, and how long.
// docs/internals/design-notes.md, "Only a broker under load waits for a batch".
#ifndef VARVE_RAFT_SHELL_APPEND_LOAD_H_
#define VARVE_RAFT_SHELL_APPEND_LOAD_H_

#include <cstdint>
#include <optional>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::raft {

// It follows one append at a time until the first follower has replied, as TCP times one segment.
// That round trip includes the follower's sync and any wait for a core.
//
// The node is under load if further appends keep coming in the second half of those round trips. A
// producer that waits for its acknowledgements cannot cause that, however much it sends at once.
//
// Pure, and not thread-safe.
class AppendLoad {
 public:
  // A shorter wait would cost a timer and collect little.
  static constexpr Nanos kShortestInterval = 200 * kMicrosecond;
  static constexpr Nanos kLongestInterval = 2 * kMillisecond;
  // An append without a reply for so long is taken for lost, and the next one is followed.
  static constexpr Nanos kPatience = 200 * kMillisecond;

  // A group has handed over entries for its followers.
  void OnSubmitted(MonoTime now);
  // Entries of `group` up to `last` went to a follower.
  void OnSent(GroupId group, Index last, MonoTime now);
  // A follower has the entries of `group` up to `received`. If that ends a round trip, it returns
  // the least time between two small packets or commits: one round trip, or 0 without load.
  std::optional<Nanos> OnReply(GroupId group, Index received, MonoTime now);

 private:
  struct Followed {
    GroupId group;
    Index last;
    MonoTime sent_at;
    int64_t late_appends = 0;
  };

  std::optional<Followed> followed_;
  // The last append that was followed. Its copy for a slower follower may leave later.
  GroupId answered_group_;
  Index answered_last_;
  // Both are moving averages. The second is in hundredths.
  Nanos round_trip_ = 0;
  int64_t late_appends_ = 0;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_APPEND_LOAD_H_
