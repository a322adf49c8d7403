// ClockHistory: the jumps of the wall clock that must not count as the age of anything
// (docs/internals/design-notes.md).
#ifndef VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_
#define VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/types.h"
#include "server/cluster/clock_lags.h"

namespace varve::server {

// A pure value. Brokers keep it in their data directory and in restore points, and send it with
// their heartbeats.
class ClockHistory {
 public:
  ClockHistory() = default;
  // Of a broker that knows nothing about earlier times.
  explicit ClockHistory(WallTime watched_since) : watched_since_(watched_since) {}

  // How much younger than its date something may be, if it was written at `since` or later.
  [[nodiscard]] int64_t UnprovenMs(WallTime since) const;
  // The end of the latest jump that counts; 0 if there is none.
  [[nodiscard]] WallTime LatestJump() const;

  // The clock went from one reading to the other, forwards or backwards, and the broker cannot tell
  // how much time passed.
  void NoteJump(WallTime from, WallTime to);
  // The clock made a step that is no jump, so this broker is no witness for the time before it.
  void NoteStep(WallTime to);
  // The clock has been watched, by this broker or by another, without a step since this time.
  [[nodiscard]] WallTime watched_since() const { return watched_since_; }
  // Adds the history of a broker whose clock agrees. The latest jump of either broker is dropped if
  // the other one watched that time pass.
  void Merge(ClockHistory other);
  // Adds the history of a broker that dates records by a clock that is far behind.
  void MergeSlow(ClockHistory other, WallTime its_clock, WallTime now);
  // Lets the jumps of up to `max_ms`, and all that ended until `released_at`, count as age.
  void Believe(int64_t max_ms, WallTime released_at);

  // Joins lags until the encoding fits, or one is left. That can only delay deletion.
  void ShortenTo(size_t bytes);
  void Encode(ByteWriter* out) const;
  // Accepts hostile input.
  static std::optional<ClockHistory> Decode(ByteReader* in);
  bool operator==(const ClockHistory&) const = default;

 private:
  [[nodiscard]] WallTime jumped_from() const { return watched_since_ - jump_ms_; }
  void TurnJumpIntoLag();

  ClockLags lags_;
  WallTime watched_since_;
  int64_t jump_ms_ = 0;  // ended at `watched_since_`; another broker may still disprove it
};

// What a broker tells the others about its clock. Each event is 0 for never.
struct ClockReport {
  WallTime time;  // by which it dates records
  ClockHistory history = {};
  WallTime restored_at = {};   // the cluster was restored from an old point
  WallTime confirmed_at = {};  // an operator ended the pause of deletion
  WallTime released_at = {};   // an operator let all jumps until then count as age
  int64_t held_ms = 0;         // the sum of its ClockSteps
  ClockLags corrections = {};  // as in ClockSteps
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CLOCK_HISTORY_H_
