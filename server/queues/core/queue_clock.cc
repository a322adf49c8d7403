#include "server/queues/core/queue_clock.h"

#include <algorithm>
#include <cstdlib>

namespace varve::server::queues {

void QueueClock::Start(const QueueTimes& times, const state::v1::QueueClockValue& stored) {
  started_at_ = times.now;
  ahead_ms_ = stored.ahead_ms();
  set_back_ms_ = std::max<int64_t>(ahead_ms_, 0);
  set_back_at_ = times.now;
  time_ms_ = start_ms_ = stored.time_ms();
  FollowWallClock(times);
  Set(times);
}

void QueueClock::FollowWallClock(const QueueTimes& times) {
  const int64_t unproven_ms =
      times.unproven_ms && time_ms_ != 0 ? times.unproven_ms(WallOf(time_ms_)) : 0;
  start_ms_ += std::max<int64_t>(times.wall.value() + ahead_ms_ - unproven_ms - At(times.now), 0);
}

void QueueClock::Set(const QueueTimes& times) {
  times_ = times;
  if (set_back_ms_ != 0 && (times.now - set_back_at_) / kMillisecond > kCorrectionMs)
    set_back_ms_ = 0;
  const int64_t step_ms = times.wall - WallOf(At(times.now));
  if (step_ms < -kToleranceMs) {
    set_back_ms_ -= step_ms;
    set_back_at_ = times.now;
  } else if (step_ms > kToleranceMs) {
    // This clock has not followed the step back, so it does not follow the correction either.
    const int64_t corrected_ms = std::min(step_ms, set_back_ms_);
    set_back_ms_ -= corrected_ms;
    ahead_ms_ -= corrected_ms;
    FollowWallClock(times);
  }
  time_ms_ = At(times.now);
  const int64_t ahead_ms = time_ms_ - times.wall.value();
  if (std::abs(ahead_ms - ahead_ms_) > kToleranceMs) ahead_ms_ = ahead_ms;
}

int64_t QueueClock::At(MonoTime now) const {
  return start_ms_ + (now - started_at_) / kMillisecond;
}

bool QueueClock::Outdates(const state::v1::QueueClockValue& stored, bool step_writes) const {
  return stored.ahead_ms() != ahead_ms_ ||
         (step_writes && time_ms_ - stored.time_ms() > kToleranceMs);
}

void QueueClock::Save(state::v1::QueueClockValue* stored) const {
  stored->set_time_ms(time_ms_);
  stored->set_ahead_ms(ahead_ms_);
}

}  // namespace varve::server::queues
