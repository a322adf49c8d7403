#include "server/queues/core/queue_clock.h"

#include <algorithm>
#include <cstdlib>

namespace varve::server::queues {
namespace {

constexpr size_t kMostCorrectedSteps = 8;
// A held step is longer than twice this, so a time this far before its end lies within it.
constexpr int64_t kWithinStepMs = 30'000;
// Bounds the stored steps, whose sum must not overflow.
constexpr int64_t kLongestStepMs = int64_t{1} << 48;

}  // namespace

void QueueClock::Start(const QueueTimes& times, const state::v1::QueueClockValue& stored) {
  started_at_ = times.now;
  ahead_ms_ = stored.ahead_ms();
  set_back_ms_ = std::max<int64_t>(ahead_ms_, 0);
  set_back_at_ = times.now;
  time_ms_ = start_ms_ = stored.time_ms();
  const auto read = [](const state::v1::QueueClockStep& step) {
    return HeldStep{step.before_ms(), std::clamp<int64_t>(step.ms(), 0, kLongestStepMs)};
  };
  held_ = read(stored.held());
  corrected_.clear();
  for (const state::v1::QueueClockStep& step : stored.corrected())
    if (corrected_.size() < kMostCorrectedSteps) corrected_.push_back(read(step));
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
    NoteCorrection(std::min(-step_ms, held_.ms));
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
  held_ = {times.held_until.value() + ahead_ms_ - kWithinStepMs, times.held_ms};
}

// Joining two steps can only make timers longer.
void QueueClock::NoteCorrection(int64_t ms) {
  if (ms == 0) return;
  if (corrected_.size() == kMostCorrectedSteps) {
    corrected_[1].ms += corrected_[0].ms;
    corrected_.erase(corrected_.begin());
  }
  corrected_.push_back({held_.before_ms, ms});
}

int64_t QueueClock::Corrected(int64_t started_ms, int64_t due_ms) const {
  for (const HeldStep& step : corrected_)
    if (started_ms < step.before_ms) due_ms = std::min(due_ms, INT64_MAX - step.ms) + step.ms;
  return due_ms;
}

int64_t QueueClock::Extended(int64_t started_ms, int64_t due_ms) const {
  int64_t extra_ms = started_ms < held_.before_ms ? held_.ms : 0;
  if (started_ms - ahead_ms_ < times_.corrected_until.value() && times_.latest_time_of)
    extra_ms += times_.latest_time_of(WallOf(started_ms)) - WallOf(started_ms);
  return std::min(Corrected(started_ms, due_ms), INT64_MAX - extra_ms) + extra_ms;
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
  if (!times_.stores_steps) return;
  const auto write = [](const HeldStep& step, state::v1::QueueClockStep* out) {
    out->set_before_ms(step.before_ms);
    out->set_ms(step.ms);
  };
  stored->clear_held();
  stored->clear_corrected();
  if (held_.ms > 0) write(held_, stored->mutable_held());
  for (const HeldStep& step : corrected_) write(step, stored->add_corrected());
}

}  // namespace varve::server::queues
