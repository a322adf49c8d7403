// SteadyTraffic: predicts whether a leader will soon send its followers another entry.
#ifndef VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_
#define VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_

#include <optional>

#include "common/env/clock.h"

namespace varve::raft {

// Traffic is steady once commits have come for kLeastDuration without a gap of kLongestGap. A
// single commit or a short burst is not.
class SteadyTraffic {
 public:
  static constexpr Nanos kLeastDuration = kSecond;
  static constexpr Nanos kLongestGap = 2 * kSecond;
  static constexpr Nanos kPatience = kSecond;

  void NoteCommit(MonoTime now) {
    if (!first_ || now - last_ >= kLongestGap) first_ = now;
    last_ = now;
  }
  // Until when it is worth waiting for the next entry. Only a commit moves this time.
  [[nodiscard]] MonoTime next_expected_by() const {
    return first_ && last_ - *first_ >= kLeastDuration ? last_ + kPatience : last_;
  }

 private:
  std::optional<MonoTime> first_;
  MonoTime last_;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_STEADY_TRAFFIC_H_
