#include "server/partition/clock_watch.h"

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "common/base/error.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Fewer have no median that could tell which of them is wrong.
constexpr size_t kFewestToJudge = 3;

bool IsClockReading(WallTime time) { return time >= WallTime{} && time <= kLatestClockReading; }

bool HasDatedGap(const ClockHistory& history) {
  ClockHistory without_gap = history;
  without_gap.Merge(ClockHistory());
  return history.UnprovenMs(WallTime{}) > without_gap.UnprovenMs(WallTime{});
}

// The doubts of a peer whose time is `behind_ms` behind, in this broker's time and as a history
// that testifies to nothing. Rounding down keeps two brokers from raising each other's lags for
// ever.
ClockHistory LagsOf(ClockHistory peer, int64_t behind_ms) {
  constexpr int64_t kUnit = ClockWatch::kMostDriftMs;
  peer.NoteGap(WallTime{}, kLatestClockReading);
  peer.NoteStep(behind_ms - (behind_ms % kUnit + kUnit) % kUnit, WallTime{});
  peer.NoteGap(WallTime{}, kLatestClockReading);
  return peer;
}

}  // namespace

ClockWatch::ClockWatch(const Clock& clock, WallTime newest_append_time) : clock_(clock) {
  ReadClocks();
  boot_time_ = wall_ - uptime_ms_;
  NoteGap(newest_append_time);
}

// A process that is frozen between two readings must not take that for a jump.
void ClockWatch::ReadClocks() {
  const auto uptime_ms = [this] {
    now_ = clock_.Now();
    return (now_.value() + (suspended_ ? suspended_() : 0)) / kMillisecond;
  };
  uptime_ms_ = uptime_ms();
  wall_ = clock_.Wall();
  if (std::abs(wall_ - (boot_time_ + uptime_ms_) - jump_ms_) <= kMostOffMs) return;
  for (int tries = 0; tries < 3; ++tries) {
    const int64_t before = std::exchange(uptime_ms_, uptime_ms());
    if (uptime_ms_ - before < kMostOffMs / 10) return;
    wall_ = clock_.Wall();
  }
}

void ClockWatch::Look() {
  ReadClocks();
  LookAtDrift();
  Judge();
}

// --- Restarts

void ClockWatch::CountSuspension(std::function<Nanos()> suspended) {
  std::lock_guard lock(mutex_);
  const Nanos before = suspended_ ? suspended_() : 0;
  suspended_ = std::move(suspended);
  boot_time_ = boot_time_ - (suspended_() - before) / kMillisecond;
}

void ClockWatch::NoteGap(WallTime from) {
  const WallTime to = boot_time_ + uptime_ms_;
  history_.NoteGap(from, to);
  if (from > WallTime{} && to - from > kMostGapMs)
    Pause(StrCat("the wall clock at the start was ", (to - from) / 1000,
                 " s beyond the last time that the data directory knows"));
}

void ClockWatch::Resume(const ClockRecord& record, bool same_boot) {
  std::lock_guard lock(mutex_);
  ReadClocks();
  why_.clear();
  jump_ms_ = 0;
  history_ = record.report.history;
  const WallTime last = record.report.time;
  if (same_boot && uptime_ms_ >= record.uptime_ms) {
    boot_time_ = last - record.uptime_ms;
  } else {
    // The jump may have been undone meanwhile. Take the earliest time that is possible.
    const WallTime lower = wall_ - std::max<int64_t>(record.jump_ms, 0);
    const WallTime upper = wall_ - std::min<int64_t>(record.jump_ms, 0);
    const WallTime least = last - kMostDriftMs;
    boot_time_ = (lower >= least ? lower : upper >= least ? upper : last) - uptime_ms_;
    NoteGap(last);
  }
  LookAtDrift();
}

// A gap that began with the broker's own logs would refute the doubts of a peer with older ones.
void ClockWatch::DoubtThePast() {
  std::lock_guard lock(mutex_);
  Look();
  history_ = {};
  history_.NoteGap(WallTime{1}, time());
}

ClockRecord ClockWatch::Record() {
  std::lock_guard lock(mutex_);
  Look();
  return {uptime_ms_, jump_ms_, {time(), history_}};
}

// --- Jumps

void ClockWatch::Pause(std::string why) {
  why_ = std::move(why);
  paused_at_ = now_;
}

void ClockWatch::FollowWallClock() {
  const int64_t step_ms = wall_ - (boot_time_ + uptime_ms_);
  if (std::exchange(jump_ms_, 0) != 0) why_.clear();
  if (std::abs(step_ms) <= kMostOffMs) return;
  boot_time_ = boot_time_ + step_ms;
  history_.NoteStep(step_ms, wall_);
}

void ClockWatch::LookAtDrift() {
  const int64_t jump_ms = wall_ - (boot_time_ + uptime_ms_);
  if (std::abs(jump_ms) <= kMostDriftMs) {
    FollowWallClock();
  } else if (std::abs(jump_ms - std::exchange(jump_ms_, jump_ms)) > kMostDriftMs) {
    Pause(StrCat("the wall clock jumped ", jump_ms > 0 ? "ahead" : "back", " by ",
                 (std::abs(jump_ms) + 500) / 1000, " s"));
  }
  if (why_.empty() || astray_since_ || now_ - paused_at_ < kLongestPause) return;
  FollowWallClock();
  why_.clear();
}

std::string ClockWatch::PauseReason() const {
  return !forced_why_.empty() && wall_ < forced_until_ ? forced_why_ : why_;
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

void ClockWatch::PauseUntil(WallTime until, std::string why) {
  std::lock_guard lock(mutex_);
  forced_until_ = until;
  forced_why_ = std::move(why);
}

// The operator's word does not outweigh the median.
bool ClockWatch::Confirm() {
  std::lock_guard lock(mutex_);
  Look();
  const bool paused = !std::exchange(forced_why_, {}).empty() || !why_.empty();
  if (astray_since_ && jump_ms_ != 0) return paused;
  FollowWallClock();
  why_.clear();
  return paused;
}

// --- Ages

WallTime ClockWatch::BestTime() const {
  const std::optional<Middle> lead = FindMiddle(/*of_wall_clocks=*/false);
  return time() + (lead && std::abs(lead->nearer) > kMostOffMs ? lead->nearer : 0);
}

WallTime ClockWatch::BestWall() {
  std::lock_guard lock(mutex_);
  Look();
  return BestTime();
}

WallTime ClockWatch::Stamp() {
  std::lock_guard lock(mutex_);
  Look();
  return astray_since_ ? WallTime{} : time();
}

// What the median is ahead of this broker's time is unproven, too.
int64_t ClockWatch::UnprovenMs(WallTime since) {
  std::lock_guard lock(mutex_);
  Look();
  const int64_t lead_ms = BestTime() - time();
  return std::max<int64_t>(history_.UnprovenMs(since - lead_ms) + lead_ms, 0);
}

WallTime ClockWatch::TimeForLimit(int64_t limit_ms) {
  std::lock_guard lock(mutex_);
  Look();
  const WallTime since = time() - std::clamp<int64_t>(limit_ms, 0, kLatestClockReading.value());
  return std::max(std::min(time() - history_.UnprovenMs(since), BestTime()), WallTime{});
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
  const int64_t behind_ms = wall_ - its_clock;
  return behind_ms > kMostOffMs && behind_ms <= contact.silence_ms + kMostOffMs;
}

void ClockWatch::Hear(NodeId node, WallTime its_clock, const std::optional<ClockReport>& report) {
  std::lock_guard lock(mutex_);
  if (!IsClockReading(its_clock) || (report && !IsClockReading(report->time)))
    return void(heard_.erase(node));
  ReadClocks();
  if (MayBeHeldUp(node, its_clock)) return;
  const auto [at, fresh] = heard_.try_emplace(node, Sample{its_clock, now_});
  Sample& best = at->second;
  const bool more = its_clock - best.wall >= (now_ - best.at) / kMillisecond;
  if (!fresh && (more || now_ - best.at > kSampleAge)) best = {its_clock, now_};
  // The sample that stays may be from before a jump back, so it is compared and not the new one.
  const int64_t jump_ms = report ? wall_ + LeadOf(best) - report->time : 0;
  best.jump_ms = std::abs(jump_ms) > kMostDriftMs / 2 ? jump_ms : 0;
  best.history = report ? report->history : ClockHistory();
  best.has_history = report.has_value();
  LookAtDrift();
  Judge();
  Learn(best);
}

void ClockWatch::Forget(NodeId node) {
  std::lock_guard lock(mutex_);
  heard_.erase(node);
}

// How far the peer's wall clock is ahead of this one.
int64_t ClockWatch::LeadOf(const Sample& sample) const {
  return sample.wall - wall_ + (now_ - sample.at) / kMillisecond;
}

// A peer whose time is behind dates records too early, unless a majority that agrees with this
// clock stops it. Without that majority, a broker on a new disk also needs the doubts of such a
// peer.
void ClockWatch::Learn(const Sample& sample) {
  const int64_t lead_ms = LeadOf(sample);
  const int64_t behind_ms = sample.jump_ms - lead_ms - jump_ms_;
  if (std::abs(behind_ms) <= kMostDriftMs) {
    // An older release keeps no history, and so is no witness.
    if (sample.has_history) history_.Merge(sample.history);
    return;
  }
  const std::optional<Middle> middle = FindMiddle(/*of_wall_clocks=*/true);
  if (middle && middle->majority_agrees && std::abs(lead_ms) > kMostOffMs) return;
  // A broker with a gap has a history of its own. It would get that gap back and add it again.
  if (!HasDatedGap(history_)) history_.Merge(LagsOf(sample.history, behind_ms));
  // The margins keep the history from changing with every heartbeat.
  if (behind_ms > history_.UnprovenMs(time() + kMostOffMs))
    history_.NoteLag(time() + 10 * kMostOffMs, behind_ms + kMostOffMs);
}

// How far the clocks in the middle are ahead of this one.
std::optional<ClockWatch::Middle> ClockWatch::FindMiddle(bool of_wall_clocks) const {
  if (heard_.size() + 1 < kFewestToJudge) return std::nullopt;
  absl::InlinedVector<int64_t, 8> leads{0};
  for (const auto& [node, sample] : heard_)
    leads.push_back(LeadOf(sample) + (of_wall_clocks ? 0 : jump_ms_ - sample.jump_ms));
  std::sort(leads.begin(), leads.end());
  const int64_t lower = leads[(leads.size() - 1) / 2];
  const int64_t upper = leads[leads.size() / 2];
  const auto agreeing = static_cast<size_t>(
      std::ranges::count_if(leads, [](int64_t lead) { return std::abs(lead) <= kMostOffMs; }));
  return Middle{std::abs(lower) < std::abs(upper) ? lower : upper, 2 * agreeing > leads.size()};
}

// Clocks that share a wrong source jump together, so a peer that agrees must have seen no jump.
bool ClockWatch::PeersConfirmJump() const {
  const WallTime jumped_at = wall_ - (now_ - paused_at_) / kMillisecond;
  return std::ranges::any_of(heard_, [&](const auto& heard) {
    const Sample& sample = heard.second;
    return std::abs(LeadOf(sample)) <= kMostOffMs && sample.jump_ms == 0 &&
           sample.history.WatchedSince(jumped_at);
  });
}

// It takes more than half of the brokers to say that a clock is wrong, and as many to say that it
// is right after it jumped.
void ClockWatch::Judge() {
  const std::optional<Middle> lead = FindMiddle(/*of_wall_clocks=*/true);
  if (lead && std::abs(lead->nearer) > kMostOffMs) {
    lead_ms_ = lead->nearer;
    if (!astray_since_) astray_since_ = now_;
    if (now_ - *astray_since_ >= kOffAfter) off_ = true;
    return;
  }
  const bool was_off = lead && std::exchange(off_, false);
  if (!off_) astray_since_.reset();
  if (why_.empty() || (lead && !lead->majority_agrees)) return;
  if (jump_ms_ == 0) {
    if (lead) why_.clear();
    return;
  }
  if (!PeersConfirmJump()) return;
  FollowWallClock();
  // A clock that was off has dated nothing that the others do not know of.
  if (was_off) {
    history_ = {};
    history_.NoteGap(WallTime{}, wall_);
  }
  for (const auto& [node, sample] : heard_) Learn(sample);
}

std::string ClockWatch::WhyAstray() const {
  return StrCat("the wall clock is ", std::abs(lead_ms_), " ms ",
                lead_ms_ < 0 ? "ahead of" : "behind", " the median of the brokers");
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
