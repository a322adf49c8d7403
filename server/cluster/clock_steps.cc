#include "server/cluster/clock_steps.h"

#include <algorithm>

#include "server/cluster/clock_history.h"

namespace varve::server {

void ClockSteps::Note(WallTime from, WallTime to) {
  if (to > from) {
    if (steps_.size() == kMaxSteps) {
      steps_[1].ms += steps_[0].ms;
      steps_.erase(steps_.begin());
    }
    return steps_.push_back({to, to - from, kHoldMs});
  }
  for (int64_t back_ms = from - to; back_ms > 0 && !steps_.empty();) {
    Step& latest = steps_.back();
    const int64_t cancelled_ms = std::min(back_ms, latest.ms);
    back_ms -= cancelled_ms;
    latest.ms -= cancelled_ms;
    latest.end = std::min(latest.end, to);
    if (latest.ms <= kToleranceMs) steps_.pop_back();
  }
}

void ClockSteps::Run(int64_t ms) {
  for (Step& step : steps_) step.wait_ms -= ms;
  std::erase_if(steps_, [](const Step& step) { return step.wait_ms <= 0; });
}

void ClockSteps::ProveSince(WallTime since) {
  std::erase_if(steps_, [since](const Step& step) { return since <= step.end - step.ms; });
}

int64_t ClockSteps::held_ms() const {
  int64_t total_ms = 0;
  for (const Step& step : steps_) total_ms += step.ms;
  return total_ms;
}

WallTime ClockSteps::LatestEnd(int64_t least_ms) const {
  WallTime latest;
  for (const Step& step : steps_)
    if (step.ms > least_ms) latest = std::max(latest, step.end);
  return latest;
}

void ClockSteps::Encode(ByteWriter* out) const {
  out->Put(static_cast<uint8_t>(steps_.size()));
  for (const Step& step : steps_)
    for (const int64_t field : {step.end.value(), step.ms, step.wait_ms}) out->Put<int64_t>(field);
}

ClockSteps ClockSteps::Decode(ByteReader* in) {
  ClockSteps out;
  const size_t count = in->Get<uint8_t>();
  if (count > kMaxSteps) return {};
  while (out.steps_.size() < count) {
    const Step step{WallTime{in->Get<int64_t>()}, in->Get<int64_t>(), in->Get<int64_t>()};
    if (!in->ok() || step.end > kLatestClockReading || step.ms <= 0 || step.ms > step.end.value() ||
        step.wait_ms <= 0 || step.wait_ms > kHoldMs)
      return {};
    out.steps_.push_back(step);
  }
  return out;
}

}  // namespace varve::server
