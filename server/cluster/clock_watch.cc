#include "server/cluster/clock_watch.h"

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/time/time.h"
#include "common/base/error.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Fewer have no median that could tell which of them is wrong.
constexpr size_t kFewestToJudge = 3;
// The year 2020. A clock that falls back before it was not set, as on a machine without a battery.
constexpr WallTime kEarliestSetClock{1'577'836'800'000};

bool IsClockReading(WallTime time) { return time >= WallTime{} && time <= kLatestClockReading; }

}  // namespace

std::string FormatClockReading(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixMillis(time.value()),
                          absl::UTCTimeZone());
}

ClockWatch::ClockWatch(const Clock& clock)
    : clock_(clock), now_(clock.Now()), uptime_ms_(now_.value() / kMillisecond) {
  own_.time = std::clamp(clock.Wall(), WallTime{}, kLatestClockReading);
  own_.history = ClockHistory(own_.time);
}

void ClockWatch::SetMaxStep(Nanos limit) {
  std::lock_guard lock(mutex_);
  max_step_ms_ = limit / kMillisecond;
  own_.history.Believe(max_step_ms_, WallTime{});
}

void ClockWatch::CountSuspension(std::function<Nanos()> suspended) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  suspended_ = std::move(suspended);
  uptime_ms_ = (now_.value() + suspended_()) / kMillisecond;
}

void ClockWatch::Look() {
  ReadClocks();
  Judge();
}

// --- Steps and jumps

void ClockWatch::ReadClocks(bool rebooted) {
  const MonoTime before = std::exchange(now_, clock_.Now());
  const int64_t ran_ms = now_.value() / kMillisecond - before.value() / kMillisecond;
  steps_.Run(ran_ms, astray_since_.has_value());
  const WallTime ran_until = own_.time + ran_ms;
  const int64_t uptime_ms = (now_.value() + (suspended_ ? suspended_() : 0)) / kMillisecond;
  const WallTime expected = own_.time + (uptime_ms - std::exchange(uptime_ms_, uptime_ms));
  own_.time = std::clamp(clock_.Wall(), WallTime{}, kLatestClockReading);
  // Records of 1970 would make the correction a jump, and so hold up deletion after every boot.
  if (own_.time < kEarliestSetClock && expected >= kEarliestSetClock) {
    own_.time = expected;
    steps_.NotePast(expected + ClockSteps::kToleranceMs);
  }
  if (std::abs(own_.time - ran_until) > ClockSteps::kToleranceMs)
    absences_.Note(ran_until, own_.time);
  if (std::abs(own_.time - expected) > ClockSteps::kToleranceMs) NoteChange(expected, rebooted);
}

void ClockWatch::NoteChange(WallTime from, bool rebooted) {
  steps_.corrections().EndBy(own_.time);
  for (WallTime* event : {&own_.confirmed_at, &own_.released_at})
    *event = std::min(*event, own_.time);
  if (std::abs(own_.time - from) <= max_step_ms_) {
    // A broker that the median has stopped has dated nothing.
    steps_.Note(from, own_.time, (!rebooted || steps_.IsPast(from)) && !astray_since_);
    knows_past_ = true;
    return own_.history.NoteStep(own_.time);
  }
  own_.restored_at = std::min(own_.restored_at, own_.time);
  own_.history.NoteJump(from, own_.time);
  own_.history.Believe(max_step_ms_, WallTime{});
}

void ClockWatch::Resume(WallTime last, const std::optional<ClockHistory>& history,
                        std::optional<int64_t> uptime_ms, ClockSteps steps, Absences absences) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  steps_ = std::move(steps);
  absences_ = std::move(absences);
  knows_past_ = true;
  own_.time = std::clamp(last, WallTime{}, kLatestClockReading);
  own_.history = history.value_or(ClockHistory(own_.time));
  own_.history.Believe(max_step_ms_, WallTime{});
  if (uptime_ms >= 0) uptime_ms_ = std::min(uptime_ms_, *uptime_ms);
  ReadClocks(/*rebooted=*/!uptime_ms);
}

void ClockWatch::NotePast(WallTime time) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  if (own_.time < time) steps_.NotePast(time);
}

int64_t ClockWatch::RanMsSince(WallTime since) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  return own_.time - since - absences_.MsSince(since);
}

ClockReport ClockWatch::Report(int64_t* uptime_ms, ClockSteps* steps, Absences* absences) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  if (uptime_ms != nullptr) *uptime_ms = uptime_ms_;
  if (steps != nullptr) *steps = steps_;
  if (absences != nullptr) *absences = absences_;
  ClockReport report = own_;
  report.corrections = steps_.corrections();
  report.held_ms = steps_.held_ms();
  return report;
}

// --- The pause

void ClockWatch::NoteRestore(WallTime restored_at) {
  std::lock_guard lock(mutex_);
  own_.restored_at = restored_at;
}

WallTime ClockWatch::PauseEnd(WallTime restored_at) const {
  return restored_at + kPauseMs + absences_.MsSince(restored_at);
}

bool ClockWatch::IsPausedFor(WallTime restored_at) const {
  return restored_at > own_.confirmed_at &&
         own_.time - kPauseMs - absences_.MsSince(restored_at) < restored_at;
}

WallTime ClockWatch::EndOfPause(WallTime restored_at) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  return PauseEnd(restored_at);
}

bool ClockWatch::PausesForRestore(WallTime restored_at) {
  if (restored_at == WallTime{}) return false;
  std::lock_guard lock(mutex_);
  ReadClocks();
  return IsPausedFor(restored_at);
}

std::string ClockWatch::PauseReason() const {
  if (IsPausedFor(own_.restored_at))
    return StrCat("the cluster was restored from an old point, so the pause lasts until ",
                  FormatClockReading(PauseEnd(own_.restored_at)),
                  "; before it ends, raise the retention of each topic whose old records you need");
  const WallTime jump = own_.history.LatestJump();
  if (jump > std::max(own_.time - kPauseMs, own_.confirmed_at))
    return StrCat("the wall clock jumped ahead by ", own_.history.UnprovenMs(jump - 1) / 3'600'000,
                  " h, or the cluster was down for that time, which is more than max_clock_step");
  if (steps_.LatestEnd(kUnusualStepMs) <= own_.confirmed_at) return "";
  return StrCat("the wall clock stepped ahead by ", steps_.held_ms() / 3'600'000,
                " h, or the cluster was down for that time; unless the clock is corrected, that "
                "counts as age after an hour of running");
}

std::string ClockWatch::Check() {
  std::lock_guard lock(mutex_);
  Look();
  return astray_since_ ? WhyAstray() : PauseReason();
}

std::string ClockWatch::WhyPaused() {
  std::lock_guard lock(mutex_);
  Look();
  return PauseReason();
}

bool ClockWatch::Confirm(bool count_as_age) {
  std::lock_guard lock(mutex_);
  Look();
  const bool paused = !PauseReason().empty();
  own_.confirmed_at = std::max({own_.time, own_.restored_at, own_.history.LatestJump()});
  if (count_as_age) own_.released_at = std::max(own_.time, own_.history.LatestJump());
  own_.history.Believe(max_step_ms_, own_.released_at);
  if (count_as_age) steps_ = {};
  return paused;
}

// --- Ages

WallTime ClockWatch::BestWall() {
  std::lock_guard lock(mutex_);
  Look();
  return own_.time + median_lead_ms_;
}

WallTime ClockWatch::Stamp() {
  std::lock_guard lock(mutex_);
  Look();
  return astray_since_ ? WallTime{} : own_.time;
}

// BestWall also steps when the median moves away from this clock.
ClockReading ClockWatch::Read() {
  std::lock_guard lock(mutex_);
  Look();
  const WallTime wall = own_.time + median_lead_ms_;
  const int64_t lead_ms = std::abs(median_lead_ms_) <= max_step_ms_ ? median_lead_ms_ : 0;
  const int64_t held_ms = steps_.held_ms() + lead_ms;
  const WallTime corrected_until = steps_.corrections().LatestEnd();
  if (held_ms <= ClockSteps::kToleranceMs)
    return {.wall = wall, .corrected_until = corrected_until};
  return {wall, held_ms, lead_ms > 0 ? wall : std::min(steps_.LatestEnd(), wall),
          lead_ms > kUnusualStepMs || steps_.LatestEnd(kUnusualStepMs) > own_.confirmed_at,
          corrected_until};
}

// BestWall also jumps when the median moves far away from this clock.
int64_t ClockWatch::UnprovenMs(WallTime since) {
  std::lock_guard lock(mutex_);
  Look();
  const int64_t lead_ms = std::abs(median_lead_ms_) > max_step_ms_ ? median_lead_ms_ : 0;
  return std::max<int64_t>(own_.history.UnprovenMs(since - lead_ms) + lead_ms, 0);
}

WallTime ClockWatch::LatestTimeOf(WallTime date) {
  std::lock_guard lock(mutex_);
  return steps_.corrections().LatestTimeOf(date);
}

// Without a majority for this clock, a peer that is behind dates records by its own. A step that it
// holds may be the correction, which it has not reported yet.
int64_t ClockWatch::SlowPeerMs() const {
  if (majority_agrees_) return 0;
  int64_t slow_ms = 0;
  for (const auto& [node, sample] : heard_)
    slow_ms = std::max(slow_ms, own_.time - sample.wall - (now_ - sample.at) / kMillisecond +
                                    std::max<int64_t>(sample.held_ms - steps_.held_ms(), 0));
  return slow_ms > ClockSteps::kToleranceMs ? slow_ms : 0;
}

WallTime ClockWatch::TimeForLimit(int64_t limit_ms) {
  std::lock_guard lock(mutex_);
  Look();
  const WallTime since = own_.time - std::clamp<int64_t>(limit_ms, 0, kLatestClockReading.value());
  const int64_t held_ms = steps_.HeldMsSince(since);
  int64_t doubt_ms = held_ms + own_.history.UnprovenMs(since - held_ms);
  doubt_ms += steps_.corrections().MsSince(since - doubt_ms);
  return std::max(own_.time - std::max({doubt_ms, -median_lead_ms_, SlowPeerMs()}), WallTime{});
}

Nanos ClockWatch::Extend(Nanos limit) {
  const WallTime aged_to = TimeForLimit(limit / kMillisecond);
  const int64_t room_ms = (std::numeric_limits<Nanos>::max() - limit) / kMillisecond;
  return limit + std::clamp<int64_t>(BestWall() - aged_to, 0, room_ms) * kMillisecond;
}

// --- Other brokers

// A heartbeat that waited in a socket looks like one from a clock that is behind.
bool ClockWatch::MayBeHeldUp(NodeId node, WallTime its_clock) {
  Contact& contact = contacts_.try_emplace(node, Contact{now_, now_}).first->second;
  if (now_ - contact.resumed >= kBacklogTime) contact.silence_ms = 0;
  if (const int64_t silence_ms = (now_ - std::exchange(contact.last, now_)) / kMillisecond;
      silence_ms > kMostOffMs / 2) {
    contact.resumed = now_;
    contact.silence_ms += silence_ms;
  }
  const int64_t behind_ms = own_.time - its_clock;
  return behind_ms > kMostOffMs && behind_ms <= contact.silence_ms + kMostOffMs;
}

void ClockWatch::Hear(NodeId node, WallTime its_clock, const std::optional<ClockReport>& report) {
  std::lock_guard lock(mutex_);
  if (!IsClockReading(its_clock) || (report && !IsClockReading(report->time)))
    return void(heard_.erase(node));
  if (report && its_clock < kEarliestSetClock) its_clock = report->time;
  ReadClocks();
  if (MayBeHeldUp(node, its_clock)) return;
  Sample& best = heard_.try_emplace(node, Sample{its_clock, now_}).first->second;
  const bool more = its_clock - best.wall >= (now_ - best.at) / kMillisecond;
  if (more || now_ - best.at > kSampleAge) best = {its_clock, now_};
  best.held_ms = report ? std::clamp<int64_t>(report->held_ms, 0, kLatestClockReading.value()) : 0;
  Judge();
  Learn(report ? report->time : its_clock, report);
}

void ClockWatch::Forget(NodeId node) {
  std::lock_guard lock(mutex_);
  heard_.erase(node);
}

// A peer that is far behind dates records too early, unless a majority for this clock stops it.
void ClockWatch::Learn(WallTime its_clock, std::optional<ClockReport> report) {
  const int64_t far_ms = std::min(max_step_ms_, kUnusualStepMs);
  const int64_t apart_ms = std::abs(own_.time - its_clock);
  if (own_.time - its_clock > far_ms && !majority_agrees_)
    return own_.history.MergeSlow(report ? report->history : ClockHistory(), its_clock, own_.time);
  if (!report || apart_ms > far_ms) return;
  const WallTime latest = own_.time + ClockSteps::kToleranceMs;
  own_.restored_at = std::max(own_.restored_at, std::min(report->restored_at, own_.time + far_ms));
  // An operator has confirmed the peer's clock, which says nothing about a later time.
  for (const auto event : {&ClockReport::confirmed_at, &ClockReport::released_at})
    if ((*report).*event <= latest) own_.*event = std::max(own_.*event, (*report).*event);
  for (ClockHistory* history : {&own_.history, &report->history})
    history->Believe(max_step_ms_, own_.released_at);
  // Only a peer whose clock agrees is a witness for this one.
  if (apart_ms <= ClockSteps::kToleranceMs) {
    own_.history.Merge(std::move(report->history));
    if (report->corrections.LatestEnd() <= latest) steps_.corrections().Merge(report->corrections);
    // A broker with an empty disk has not seen the step that the others hold.
    if (!knows_past_ && report->held_ms > 0) {
      // A confirmation that is younger than the step's length has followed the step.
      const bool confirmed = own_.time - own_.confirmed_at < report->held_ms;
      const WallTime end = confirmed ? std::min(own_.confirmed_at, own_.time) : own_.time;
      const WallTime begin = end - std::min(report->held_ms, end.value());
      steps_.Note(begin, end);
      absences_.Note(begin, end);
      knows_past_ = true;
    }
  }
  steps_.ProveSince(own_.history.watched_since());
  steps_.corrections().Forget(0, own_.released_at);
}

// It takes more than half of the brokers to say that a clock is wrong.
void ClockWatch::Judge() {
  const bool judges = heard_.size() + 1 >= kFewestToJudge;
  absl::InlinedVector<int64_t, 8> leads{0};
  for (const auto& [node, sample] : heard_)
    leads.push_back(sample.wall - own_.time + (now_ - sample.at) / kMillisecond);
  std::ranges::sort(leads);
  const auto agrees = [](int64_t lead) { return std::abs(lead) <= kMostOffMs; };
  const int64_t lower = leads[(leads.size() - 1) / 2];
  const int64_t upper = leads[leads.size() / 2];
  const int64_t nearer = std::abs(lower) < std::abs(upper) ? lower : upper;
  median_lead_ms_ = agrees(nearer) ? 0 : nearer;
  majority_agrees_ = judges && 2 * std::ranges::count_if(leads, agrees) > std::ssize(leads);
  if (median_lead_ms_ != 0) {
    astray_by_ms_ = median_lead_ms_;
    if (!astray_since_) astray_since_ = now_;
    if (now_ - *astray_since_ >= kOffAfter) off_ = true;
  } else if (judges || !off_) {
    off_ = false;
    astray_since_.reset();
  }
}

std::string ClockWatch::WhyAstray() const {
  return StrCat("the wall clock is ", std::abs(astray_by_ms_), " ms ",
                astray_by_ms_ < 0 ? "ahead of" : "behind", " the median of the brokers");
}

std::string ClockWatch::Off() {
  std::lock_guard lock(mutex_);
  Look();
  return off_ ? WhyAstray() : "";
}

absl::Status ClockWatch::AdmitData() {
  std::lock_guard lock(mutex_);
  Look();
  return astray_since_ ? MakeError(Reason::CLOCK_OFF, WhyAstray()) : absl::OkStatus();
}

}  // namespace varve::server
