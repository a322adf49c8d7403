// RateMeter: how fast the counters of a queue grow.
#ifndef VARVE_SERVER_QUEUES_CORE_RATE_METER_H_
#define VARVE_SERVER_QUEUES_CORE_RATE_METER_H_

#include <array>
#include <cstdint>

#include "server/queues/core/message.h"

namespace varve::server::queues {

// A rate covers the current period and the whole one before it. The meter needs no timer, so an
// idle queue costs nothing. Times are those of the queue clock.
class RateMeter {
 public:
  static constexpr int64_t kPeriodMs = 5'000;

  // What was counted so far belongs to no period.
  void Reset(const pb::QueueCounters& counters);
  // What was counted since the last call has happened now.
  void Note(int64_t now_ms, const pb::QueueCounters& counters);
  [[nodiscard]] pb::QueueRates At(int64_t now_ms) const;

 private:
  using Counts = std::array<uint64_t, 4>;
  static Counts CountsIn(const pb::QueueCounters& counters);
  // The counts at the start of the period before `period`.
  [[nodiscard]] const Counts& BaseOf(int64_t period) const;

  int64_t period_ = 0;  // of the last Note
  Counts before_previous_{};
  Counts before_current_{};
  Counts latest_{};
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_RATE_METER_H_
