#include "server/cluster/clock_history.h"

#include <algorithm>
#include <utility>

namespace varve::server {

int64_t ClockHistory::LagSince(WallTime since) const {
  const auto at = std::ranges::upper_bound(lags_, since, {}, &Lag::until);
  return at == lags_.end() ? 0 : at->ms;
}

int64_t ClockHistory::UnprovenMs(WallTime since) const {
  const int64_t jump_ms = since < watched_since_ ? jump_ms_ : 0;
  return jump_ms + LagSince(since - jump_ms);
}

WallTime ClockHistory::LatestJump() const {
  return std::max(jump_ms_ > 0 ? watched_since_ : WallTime{},
                  lags_.empty() ? WallTime{} : lags_.back().until);
}

void ClockHistory::NoteLag(WallTime until, int64_t ms) {
  const Lag added{std::clamp(until, WallTime{1}, kLatestClockReading),
                  std::min(ms, kLatestClockReading.value())};
  if (added.ms <= LagSince(added.until - 1)) return;
  std::erase_if(lags_,
                [&](const Lag& lag) { return lag.until <= added.until && lag.ms <= added.ms; });
  lags_.insert(std::ranges::upper_bound(lags_, added.until, {}, &Lag::until), added);
  if (lags_.size() > kMaxLags) JoinTwoLags();
}

void ClockHistory::ShortenTo(size_t bytes) {
  while (lags_.size() > 1 && 2 * sizeof(int64_t) + 1 + lags_.size() * sizeof(Lag) > bytes)
    JoinTwoLags();
}

// Picks the neighbours whose joining delays deletion least.
void ClockHistory::JoinTwoLags() {
  const auto cost = [this](size_t i) {
    return static_cast<double>(lags_[i].ms - lags_[i + 1].ms) *
           static_cast<double>(lags_[i + 1].until - lags_[i].until);
  };
  size_t best = 0;
  for (size_t i = 1; i + 1 < lags_.size(); ++i)
    if (cost(i) < cost(best)) best = i;
  lags_[best + 1].ms = lags_[best].ms;
  lags_.erase(lags_.begin() + static_cast<ptrdiff_t>(best));
}

// The shift must not carry a lag into the future. A step back cancels an equal step forwards.
void ClockHistory::ShiftLags(int64_t ms, WallTime now) {
  for (const Lag& lag : std::exchange(lags_, {}))
    NoteLag(std::min(lag.until + ms, std::max(lag.until, now)), lag.ms + ms);
  NoteLag(now, ms);
}

void ClockHistory::TurnJumpIntoLag() {
  if (jump_ms_ > 0) ShiftLags(std::exchange(jump_ms_, 0), watched_since_);
}

void ClockHistory::NoteJump(WallTime from, WallTime to) {
  TurnJumpIntoLag();
  if (to < from) ShiftLags(to - from, to);
  // The encoding gives the times 0 and 1 another meaning.
  jump_ms_ = std::max<int64_t>(to - std::max(from, WallTime{2}), 0);
  watched_since_ = to;
}

void ClockHistory::NoteStep(WallTime to) {
  TurnJumpIntoLag();
  watched_since_ = to;
}

void ClockHistory::Merge(ClockHistory other) {
  if (other.watched_since_ <= jumped_from()) jump_ms_ = 0;
  if (watched_since_ <= other.jumped_from()) other.jump_ms_ = 0;
  // Two brokers that return from an outage together may both still hear a third one.
  if (jump_ms_ == 0 || other.jump_ms_ == 0) {
    TurnJumpIntoLag();
    other.TurnJumpIntoLag();
    watched_since_ = std::min(watched_since_, other.watched_since_);
  }
  for (const Lag& lag : other.lags_) NoteLag(lag.until, lag.ms);
}

void ClockHistory::MergeSlow(ClockHistory other, WallTime its_clock, WallTime now) {
  other.NoteJump(its_clock, now);
  other.TurnJumpIntoLag();
  Merge(std::move(other));
}

void ClockHistory::Believe(int64_t max_ms, WallTime released_at) {
  std::erase_if(lags_,
                [&](const Lag& lag) { return lag.ms <= max_ms || lag.until <= released_at; });
  if (watched_since_ <= released_at) watched_since_ = {};
  if (jump_ms_ <= max_ms || watched_since_ == WallTime{}) jump_ms_ = 0;
}

void ClockHistory::Encode(ByteWriter* out) const {
  out->Put<int64_t>(jump_ms_ > 0 ? jumped_from().value() : 0);
  out->Put<int64_t>(watched_since_.value());
  out->Put(static_cast<uint8_t>(lags_.size()));
  for (const Lag& lag : lags_) {
    out->Put<int64_t>(lag.until.value());
    out->Put<int64_t>(lag.ms);
  }
}

std::optional<ClockHistory> ClockHistory::Decode(ByteReader* in) {
  const WallTime from{in->Get<int64_t>()};
  const WallTime to{in->Get<int64_t>()};
  if (from < WallTime{} || to < from || to > kLatestClockReading) return std::nullopt;
  ClockHistory history(to);
  // Release 0.3.0 wrote 1 if it had no history, which is no jump.
  if (from > WallTime{1}) history.jump_ms_ = to - from;
  for (int left = in->Get<uint8_t>(); left > 0 && in->ok(); --left) {
    const WallTime until{in->Get<int64_t>()};
    history.NoteLag(until, in->Get<int64_t>());
  }
  if (!in->ok()) return std::nullopt;
  return history;
}

}  // namespace varve::server
