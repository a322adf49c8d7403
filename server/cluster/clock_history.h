// ClockHistory: the spans of a broker's time that may never have passed, and so must not count as
// the age of anything (docs/internals/design-notes.md).
#ifndef VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_
#define VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/types.h"

namespace varve::server {

// The year 9999. A clock beyond it, or before 1970, is ignored.
inline constexpr WallTime kLatestClockReading{253'402'300'799'999};

// A pure value. Brokers keep it in their data directory, and send it with their heartbeats.
class ClockHistory {
 public:
  static constexpr size_t kMaxLags = 16;
  // Shorter downtime counts as elapsed without a witness.
  static constexpr int64_t kLeastGapMs = 60'000;

  // How much younger than its date something may be, if it was written at `since` or later.
  [[nodiscard]] int64_t UnprovenMs(WallTime since) const;

  // The broker's time was set forwards or backwards by `ms`, and is now `now`.
  void NoteStep(int64_t ms, WallTime now);
  // Until `until`, a broker may have dated things up to `ms` too early.
  void NoteLag(WallTime until, int64_t ms);
  // The broker cannot tell how much time passed between the two readings. `from` is 0 for a new
  // data directory, which doubts no time and testifies to none.
  void NoteGap(WallTime from, WallTime to);
  // Adds the lags of a broker whose time agrees, and keeps only the gap that both have.
  void Merge(const ClockHistory& other);
  // Whether the broker has measured the time without a gap since then.
  [[nodiscard]] bool WatchedSince(WallTime time) const { return !gap_ || gap_->to <= time; }

  // Joins lags until the encoding fits, or one is left. That can only delay deletion.
  void ShortenTo(size_t bytes);
  void Encode(ByteWriter* out) const;
  // Accepts hostile input.
  static std::optional<ClockHistory> Decode(ByteReader* in);
  bool operator==(const ClockHistory&) const = default;

 private:
  struct Lag {
    WallTime until;
    int64_t ms = 0;
    bool operator==(const Lag&) const = default;
  };
  struct Gap {
    WallTime from;
    WallTime to;
    bool operator==(const Gap&) const = default;
  };
  void JoinTwoLags();
  [[nodiscard]] int64_t LagSince(WallTime since) const;
  [[nodiscard]] int64_t gap_ms() const;

  std::vector<Lag> lags_;   // `until` ascends, and `ms` descends
  std::optional<Gap> gap_;  // the latest one, which another broker may still testify to
};

// What a broker tells the others about its time.
struct ClockReport {
  WallTime time;  // differs from its wall clock while it doubts a jump
  ClockHistory history = {};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_
