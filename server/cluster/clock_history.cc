#include "server/cluster/clock_history.h"

#include <algorithm>
#include <utility>

namespace varve::server {

int64_t ClockHistory::UnprovenMs(WallTime since) const {
  const int64_t jump_ms = since < watched_since_ ? jump_ms_ : 0;
  return jump_ms + lags_.MsSince(since - jump_ms);
}

WallTime ClockHistory::LatestJump() const {
  return std::max(jump_ms_ > 0 ? watched_since_ : WallTime{}, lags_.LatestEnd());
}

void ClockHistory::ShortenTo(size_t bytes) {
  lags_.ShortenTo(bytes - std::min(bytes, 2 * sizeof(int64_t)));
}

void ClockHistory::TurnJumpIntoLag() {
  if (jump_ms_ > 0) lags_.Shift(std::exchange(jump_ms_, 0), watched_since_);
}

void ClockHistory::NoteJump(WallTime from, WallTime to) {
  TurnJumpIntoLag();
  if (to < from) lags_.Shift(to - from, to);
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
  lags_.Merge(other.lags_);
}

void ClockHistory::MergeSlow(ClockHistory other, WallTime its_clock, WallTime now) {
  other.NoteJump(its_clock, now);
  other.TurnJumpIntoLag();
  Merge(std::move(other));
}

void ClockHistory::Believe(int64_t max_ms, WallTime released_at) {
  lags_.Forget(max_ms, released_at);
  if (watched_since_ <= released_at) watched_since_ = {};
  if (jump_ms_ <= max_ms || watched_since_ == WallTime{}) jump_ms_ = 0;
}

void ClockHistory::Encode(ByteWriter* out) const {
  out->Put<int64_t>(jump_ms_ > 0 ? jumped_from().value() : 0);
  out->Put<int64_t>(watched_since_.value());
  lags_.Encode(out);
}

std::optional<ClockHistory> ClockHistory::Decode(ByteReader* in) {
  const WallTime from{in->Get<int64_t>()};
  const WallTime to{in->Get<int64_t>()};
  if (from < WallTime{} || to < from || to > kLatestClockReading) return std::nullopt;
  ClockHistory history(to);
  // Release 0.3.0 wrote 1 if it had no history, which is no jump.
  if (from > WallTime{1}) history.jump_ms_ = to - from;
  history.lags_ = ClockLags::Decode(in);
  if (!in->ok()) return std::nullopt;
  return history;
}

}  // namespace varve::server
