// ClockSteps: the recent steps forwards of the wall clock, which do not count as age yet
// (docs/internals/design-notes.md).
#ifndef VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_
#define VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/functional/function_ref.h"
#include "common/base/bytes.h"
#include "common/base/types.h"
#include "server/cluster/clock_lags.h"

namespace varve::server {

// A pure value. A step is *held* until the broker has run for an hour with it, and then counts.
//
// A step may also have corrected a slow clock, which dated data too early. It then becomes a
// *correction*, which never counts as the age of that data. Corrections do not add up, so a virtual
// machine that is paused every night deletes one night late, and no later.
class ClockSteps {
 public:
  static constexpr int64_t kHoldMs = 3'600'000;
  // A change of the clock of up to this size is no step.
  static constexpr int64_t kToleranceMs = 60'000;
  static constexpr size_t kMaxSteps = 16;

  // A step back cancels as much of the latest steps forwards. `corrects`: data may have been dated
  // by a slow clock before this step.
  void Note(WallTime from, WallTime to, bool corrects = false);
  // The broker has run for this time. A step that leaves the clock `astray` has corrected nothing.
  void Run(int64_t ms, bool astray = false);
  // Ends the hold of the steps that began at `since` or later, because that time has really passed.
  void ProveSince(WallTime since);
  // A clock that shows less than this time is slow.
  void NotePast(WallTime time) { past_ = std::max(past_, time); }
  [[nodiscard]] bool IsPast(WallTime time) const { return time < past_; }

  [[nodiscard]] ClockLags& corrections() { return corrections_; }
  [[nodiscard]] const ClockLags& corrections() const { return corrections_; }
  [[nodiscard]] int64_t held_ms() const;
  // The end of the latest step of more than `least_ms`; 0 if there is none.
  [[nodiscard]] WallTime LatestEnd(int64_t least_ms = 0) const;
  // How much younger than its date something may be, if it was written at `since` or later.
  [[nodiscard]] int64_t HeldMsSince(WallTime since) const {
    return since < LatestEnd() ? held_ms() : 0;
  }

  void Encode(ByteWriter* out) const;
  // Accepts hostile input, of which it keeps no step.
  static ClockSteps Decode(ByteReader* in);
  bool operator==(const ClockSteps&) const = default;

 private:
  struct Step {
    WallTime end;
    int64_t ms = 0;
    int64_t wait_ms = 0;  // of running, until it counts
    int64_t slow_ms = 0;  // by which the clock may have been slow before it
    bool operator==(const Step&) const = default;
  };
  void EndHolds(absl::FunctionRef<bool(const Step&)> ends);

  std::vector<Step> steps_;  // the oldest first
  ClockLags corrections_;
  WallTime past_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_
