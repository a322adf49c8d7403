// QueueClock: the time by which one partition of @queues measures TTLs, delays and back-offs.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_

#include <cstdint>
#include <functional>
#include <vector>

#include "common/env/clock.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

struct QueueTimes {
  MonoTime now;
  WallTime wall;
  // How much of the time since a reading of `wall` may never have passed; null: none.
  std::function<int64_t(WallTime)> unproven_ms = nullptr;
  // The steps of `wall` that do not count as age yet, as in ClockReading.
  int64_t held_ms = 0;
  WallTime held_until = {};
  bool unusual_step = false;
  bool stores_steps = true;  // false below feature level 13
  // A slow clock may have dated what lies before `corrected_until`: see ClockWatch::LatestTimeOf.
  WallTime corrected_until = {};
  std::function<WallTime(WallTime)> latest_time_of = nullptr;
};

// Pure. It follows the wall clock, with two exceptions: it never goes back, and it leaves out the
// jumps that do not count as age. A new leader continues from the stored reading.
//
// It follows a held step at once, so that timers which start after the step are exact. Older timers
// are extended by the step while it is held, and for good if it is undone or may have corrected a
// slow clock.
class QueueClock {
 public:
  // A smaller difference from the wall clock is ignored, and the stored reading may be this old.
  static constexpr int64_t kToleranceMs = 1'000;
  // For this long after a step back, a step forward is taken for its correction.
  static constexpr int64_t kCorrectionMs = 24 * 3'600'000;

  void Start(const QueueTimes& times, const state::v1::QueueClockValue& stored = {});
  // Must precede each step.
  void Set(const QueueTimes& times);

  [[nodiscard]] const QueueTimes& times() const { return times_; }
  [[nodiscard]] int64_t time_ms() const { return time_ms_; }
  [[nodiscard]] int64_t At(MonoTime now) const;
  // The wall-clock time of a reading, for clients.
  [[nodiscard]] WallTime WallOf(int64_t time_ms) const { return WallTime{time_ms - ahead_ms_}; }

  // When a timer that started at `started_ms` and is due at `due_ms` really ends.
  [[nodiscard]] int64_t Extended(int64_t started_ms, int64_t due_ms) const;
  // The same by the corrected steps alone. The result for a timer never falls.
  [[nodiscard]] int64_t Corrected(int64_t started_ms, int64_t due_ms) const;

  // Whether `stored` must be replaced in this step. An idle partition writes nothing unless the
  // wall clock was set.
  [[nodiscard]] bool Outdates(const state::v1::QueueClockValue& stored, bool step_writes) const;
  void Save(state::v1::QueueClockValue* stored) const;

 private:
  struct HeldStep {
    int64_t before_ms = 0;
    int64_t ms = 0;
  };

  void FollowWallClock(const QueueTimes& times);
  void NoteCorrection(int64_t ms);

  QueueTimes times_;
  MonoTime started_at_;
  int64_t start_ms_ = 0;
  int64_t time_ms_ = 0;
  int64_t ahead_ms_ = 0;  // of the wall clock
  // The recent steps back of the wall clock that no step forward has corrected yet.
  int64_t set_back_ms_ = 0;
  MonoTime set_back_at_;
  HeldStep held_;
  std::vector<HeldStep> corrected_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_
