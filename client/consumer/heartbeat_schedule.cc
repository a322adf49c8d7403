#include "client/consumer/heartbeat_schedule.h"

#include <algorithm>

namespace varve::client {

bool HeartbeatSchedule::BeginAsking(MonoTime now) {
  const bool overdue = IsOverdue(now);
  asking_ = true;
  was_overdue_ |= overdue;
  if (!std::exchange(may_join_, true) || overdue) Request();
  return overdue;
}

void HeartbeatSchedule::EndAsking(MonoTime now) {
  asking_ = false;
  ++progress_;
  last_asked_ = now;
}

std::optional<HeartbeatSchedule::Beat> HeartbeatSchedule::Begin(bool joins) {
  if (joins && !may_join_) return std::nullopt;
  if (progressing()) ++progress_;
  joining_ |= joins;
  const Nanos margin = std::clamp(session_timeout_ / 10, kSecond / 2, 3 * kSecond);
  return Beat{++beats_, joins, progress_, interval_, interval_ + margin};
}

void HeartbeatSchedule::OnAnswer(const Beat& beat, std::optional<Nanos> interval) {
  ++answers_;
  if (beat.joins) joining_ = false;
  interval_ = interval.value_or(interval_);
}

bool HeartbeatSchedule::OnRemoved(MonoTime now) {
  requested_ = may_join_ = progressing();
  return std::exchange(was_overdue_, false) || (!asking_ && IsOverdue(now));
}

}  // namespace varve::client
