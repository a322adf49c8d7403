// SteadyTraffic: predicts whether a leader will soon send its followers another entry.
#ifndef VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_
#define VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_

#include <optional>

#include "common/env/clock.h"

namespace varve::raft {

// Traffic is steady once proposals have come for kLeastDuration without a gap of kLongestGap. A
// single proposal or a short burst is not.
class SteadyTraffic {
 public:
  static constexpr Nanos kLeastDuration = kSecond;
  static constexpr Nanos kLongestGap = 2 * kSecond;

  void NoteProposal(MonoTime now) {
    if (!first_ || now - last_ >= kLongestGap) first_ = now;
    last_ = now;
  }
  // As of the last proposal.
  [[nodiscard]] bool steady() const { return first_ && last_ - *first_ >= kLeastDuration; }

 private:
  std::optional<MonoTime> first_;
  MonoTime last_;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_
