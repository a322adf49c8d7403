#include "server/cluster/clock_steps.h"

#include <algorithm>

namespace varve::server {

void ClockSteps::Note(WallTime from, WallTime to, bool corrects) {
  if (to > from) {
    // One correction may come in several steps, such as one by hand and one by NTP.
    int64_t slow_ms = to - from;
    for (const Step& step : steps_) slow_ms += step.slow_ms > 0 ? step.ms : 0;
    if (steps_.size() == kMaxSteps) {
      steps_[1].ms += steps_[0].ms;
      steps_[1].slow_ms = std::max(steps_[0].slow_ms, steps_[1].slow_ms);
      steps_.erase(steps_.begin());
    }
    return steps_.push_back({to, to - from, kHoldMs, corrects ? std::min(slow_ms, to.value()) : 0});
  }
  int64_t back_ms = from - to;
  while (back_ms > 0 && !steps_.empty()) {
    Step& latest = steps_.back();
    const int64_t cancelled_ms = std::min(back_ms, latest.ms);
    back_ms -= cancelled_ms;
    latest.ms -= cancelled_ms;
    latest.slow_ms = std::max<int64_t>(latest.slow_ms - cancelled_ms, 0);
    latest.end = std::min(latest.end, to);
    if (latest.ms <= kToleranceMs) steps_.pop_back();
  }
  if (back_ms > kToleranceMs) NotePast(to + back_ms);
}

void ClockSteps::EndHolds(absl::FunctionRef<bool(const Step&)> ends) {
  for (const Step& step : steps_)
    if (ends(step)) corrections_.Note(step.end, step.slow_ms);
  std::erase_if(steps_, ends);
}

void ClockSteps::Run(int64_t ms, bool astray) {
  for (Step& step : steps_) {
    step.wait_ms -= ms;
    if (astray && step.wait_ms <= 0) step.slow_ms = 0;
  }
  EndHolds([](const Step& step) { return step.wait_ms <= 0; });
}

void ClockSteps::ProveSince(WallTime since) {
  EndHolds([since](const Step& step) { return since <= step.end - step.ms; });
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
    for (const int64_t field : {step.end.value(), step.ms, step.wait_ms, step.slow_ms})
      out->Put<int64_t>(field);
  corrections_.Encode(out);
  out->Put<int64_t>(past_.value());
}

ClockSteps ClockSteps::Decode(ByteReader* in) {
  ClockSteps out;
  const size_t count = in->Get<uint8_t>();
  if (count > kMaxSteps) return {};
  while (out.steps_.size() < count) {
    const Step step{WallTime{in->Get<int64_t>()}, in->Get<int64_t>(), in->Get<int64_t>(),
                    in->Get<int64_t>()};
    if (!in->ok() || step.end > kLatestClockReading || step.ms <= 0 || step.ms > step.end.value() ||
        step.wait_ms <= 0 || step.wait_ms > kHoldMs || step.slow_ms < 0)
      return {};
    out.steps_.push_back(step);
  }
  out.corrections_ = ClockLags::Decode(in);
  out.past_ = WallTime{in->Get<int64_t>()};
  return out;
}

}  // namespace varve::server
