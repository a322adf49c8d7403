// QueueClock: the time by which one partition of @queues measures TTLs, delays and back-offs.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_

#include <cstdint>
#include <functional>

#include "common/env/clock.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

struct QueueTimes {
  MonoTime now;
  WallTime wall;
  // How much of the time since a reading of `wall` may never have passed; null: none.
  std::function<int64_t(WallTime)> unproven_ms = nullptr;
};

// Pure. It follows the wall clock, with two exceptions: it never goes back, and it leaves out the
// jumps that do not count as age. A new leader continues from the stored reading.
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

  // Whether `stored` must be replaced in this step. An idle partition writes nothing unless the
  // wall clock was set.
  [[nodiscard]] bool Outdates(const state::v1::QueueClockValue& stored, bool step_writes) const;
  void Save(state::v1::QueueClockValue* stored) const;

 private:
  void FollowWallClock(const QueueTimes& times);

  QueueTimes times_;
  MonoTime started_at_;
  int64_t start_ms_ = 0;
  int64_t time_ms_ = 0;
  int64_t ahead_ms_ = 0;  // of the wall clock
  // The recent steps back of the wall clock that no step forward has corrected yet.
  int64_t set_back_ms_ = 0;
  MonoTime set_back_at_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_CLOCK_H_
