// ClockSteps: the recent steps forwards of the wall clock, which do not count as age yet
// (docs/internals/design-notes.md).
#ifndef VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_
#define VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/types.h"

namespace varve::server {

// A pure value. A step is *held* until the broker has run for an hour with it, and then forgotten.
class ClockSteps {
 public:
  static constexpr int64_t kHoldMs = 3'600'000;
  // A change of the clock of up to this size is no step.
  static constexpr int64_t kToleranceMs = 60'000;
  static constexpr size_t kMaxSteps = 16;

  // A step back cancels as much of the latest steps forwards.
  void Note(WallTime from, WallTime to);
  // The broker has run for this time.
  void Run(int64_t ms);
  // Forgets the steps that began at `since` or later, because that time has really passed.
  void ProveSince(WallTime since);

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

 private:
  struct Step {
    WallTime end;
    int64_t ms = 0;
    int64_t wait_ms = 0;  // of running, until it counts
  };

  std::vector<Step> steps_;  // the oldest first
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_STEPS_H_
