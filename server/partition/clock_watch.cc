#include "server/partition/clock_watch.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "common/base/error.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Fewer have no median that could tell which of them is wrong.
constexpr size_t kFewestToJudge = 3;
// The year 9999: a clock beyond it, or before 1970, says nothing.
constexpr WallTime kLatest{253'402'300'799'999};

}  // namespace

ClockWatch::ClockWatch(const Clock& clock, WallTime newest_append_time)
    : clock_(clock), stamp_clock_(*this) {
  Trust();
  const int64_t gap = wall_ - newest_append_time;
  if (newest_append_time > WallTime{} && gap > kMostGapMs)
    Pause(StrCat("the wall clock at the start was ", gap / 1000,
                 " s beyond the newest record of the data directory"));
}

void ClockWatch::Trust() {
  wall_ = clock_.Wall();
  monotonic_ = clock_.Now();
  why_.clear();
}

void ClockWatch::Pause(std::string why) {
  why_ = std::move(why);
  paused_at_ = clock_.Now();
}

// --- The median
// -----------------------------------------------------------------------------------

void ClockWatch::Hear(NodeId node, WallTime its_clock) {
  std::lock_guard lock(mutex_);
  if (its_clock < WallTime{} || its_clock > kLatest) return void(heard_.erase(node));
  const MonoTime now = clock_.Now();
  const auto [at, fresh] = heard_.try_emplace(node, Sample{its_clock, now});
  Sample& best = at->second;
  const bool more = its_clock - best.wall >= (now - best.at) / kMillisecond;
  if (!fresh && (more || now - best.at > kSampleAge)) best = {its_clock, now};
  LookAtDrift();
  Judge();
}

void ClockWatch::Forget(NodeId node) {
  std::lock_guard lock(mutex_);
  heard_.erase(node);
}

// How far the clocks in the middle are ahead of this one.
std::optional<ClockWatch::Middle> ClockWatch::FindMiddle() const {
  if (heard_.size() + 1 < kFewestToJudge) return std::nullopt;
  const MonoTime now = clock_.Now();
  const WallTime wall = clock_.Wall();
  absl::InlinedVector<int64_t, 8> leads{0};
  for (const auto& [node, sample] : heard_)
    leads.push_back(sample.wall - wall + (now - sample.at) / kMillisecond);
  std::sort(leads.begin(), leads.end());
  const int64_t lower = leads[(leads.size() - 1) / 2];
  const int64_t upper = leads[leads.size() / 2];
  const auto agreeing = static_cast<size_t>(
      std::ranges::count_if(leads, [](int64_t lead) { return std::abs(lead) <= kMostOffMs; }));
  return Middle{std::abs(lower) < std::abs(upper) ? lower : upper, 2 * agreeing > leads.size()};
}

// It takes more than half of the brokers to say that a clock is wrong, and as many to say that it
// is right after it jumped.
void ClockWatch::Judge() {
  const std::optional<Middle> lead = FindMiddle();
  if (!lead) {
    if (!off_) astray_since_.reset();
    return;
  }
  if (std::abs(lead->nearer) <= kMostOffMs) {
    astray_since_.reset();
    off_ = false;
    if (!why_.empty() && lead->majority_agrees) Trust();
    return;
  }
  lead_ms_ = lead->nearer;
  if (!astray_since_) astray_since_ = clock_.Now();
  if (clock_.Now() - *astray_since_ >= kOffAfter) off_ = true;
}

std::string ClockWatch::WhyAstray() const {
  return StrCat("the wall clock is ", std::abs(lead_ms_), " ms ",
                lead_ms_ < 0 ? "ahead of" : "behind", " the median of the brokers");
}

WallTime ClockWatch::Stamp() {
  std::lock_guard lock(mutex_);
  Judge();
  return astray_since_ ? WallTime{} : clock_.Wall();
}

WallTime ClockWatch::BestWall() {
  std::lock_guard lock(mutex_);
  const std::optional<Middle> lead = FindMiddle();
  return clock_.Wall() + (lead && std::abs(lead->nearer) > kMostOffMs ? lead->nearer : 0);
}

std::string ClockWatch::Off() {
  std::lock_guard lock(mutex_);
  Judge();
  return off_ ? WhyAstray() : "";
}

absl::Status ClockWatch::AdmitData() {
  std::lock_guard lock(mutex_);
  Judge();
  return astray_since_ ? MakeError(Reason::CLOCK_OFF, WhyAstray()) : absl::OkStatus();
}

// --- The pause
// ------------------------------------------------------------------------------------

void ClockWatch::LookAtDrift() {
  const MonoTime now = clock_.Now();
  const WallTime wall = clock_.Wall();
  const int64_t drift = (wall - wall_) - (now - monotonic_) / kMillisecond;
  if (drift > kMostDriftMs || drift < -kMostDriftMs) {
    wall_ = wall;
    monotonic_ = now;
    Pause(StrCat("the wall clock jumped by ", drift / 1000, " s"));
  } else if (!why_.empty() && now - paused_at_ >= kLongestPause) {
    Trust();
  }
}

std::string ClockWatch::Check() {
  std::lock_guard lock(mutex_);
  LookAtDrift();
  Judge();
  if (astray_since_) return WhyAstray();
  return !forced_why_.empty() && clock_.Wall() < forced_until_ ? forced_why_ : why_;
}

void ClockWatch::PauseUntil(WallTime until, std::string why) {
  std::lock_guard lock(mutex_);
  forced_until_ = until;
  forced_why_ = std::move(why);
}

bool ClockWatch::Confirm() {
  std::lock_guard lock(mutex_);
  const bool paused = !std::exchange(forced_why_, {}).empty() || !why_.empty();
  Trust();
  return paused;
}

}  // namespace varve::server
