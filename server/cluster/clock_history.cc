#include "server/cluster/clock_history.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

WallTime WithinClockRange(WallTime time) {
  return std::clamp(time, WallTime{1}, kLatestClockReading);
}

}  // namespace

int64_t ClockHistory::LagSince(WallTime since) const {
  const auto at = std::ranges::upper_bound(lags_, since, {}, &Lag::until);
  return at == lags_.end() ? 0 : at->ms;
}

int64_t ClockHistory::gap_ms() const {
  return gap_ && gap_->from != WallTime{} ? gap_->to - gap_->from : 0;
}

int64_t ClockHistory::UnprovenMs(WallTime since) const {
  const int64_t gap = WatchedSince(since) ? 0 : gap_ms();
  return gap + LagSince(since - gap);
}

void ClockHistory::NoteLag(WallTime until, int64_t ms) {
  const Lag added{WithinClockRange(until), std::min(ms, kLatestClockReading.value())};
  if (added.ms <= LagSince(added.until - 1)) return;
  std::erase_if(lags_,
                [&](const Lag& lag) { return lag.until <= added.until && lag.ms <= added.ms; });
  lags_.insert(std::ranges::upper_bound(lags_, added.until, {}, &Lag::until), added);
  if (lags_.size() > kMaxLags) JoinTwoLags();
}

void ClockHistory::ShortenTo(size_t bytes) {
  while (lags_.size() > 1 && sizeof(Gap) + 1 + lags_.size() * sizeof(Lag) > bytes) JoinTwoLags();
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

void ClockHistory::NoteStep(int64_t ms, WallTime now) {
  for (const Lag& lag : std::exchange(lags_, {})) NoteLag(lag.until + ms, lag.ms + ms);
  NoteLag(now, ms);
  if (!gap_) return;
  if (gap_->from != WallTime{}) gap_->from = WithinClockRange(gap_->from + ms);
  gap_->to = WithinClockRange(gap_->to + ms);
}

void ClockHistory::NoteGap(WallTime from, WallTime to) {
  if (from != WallTime{} && to - from <= kLeastGapMs) return;
  // Nobody has testified to the previous gap, so it becomes a lag.
  if (const int64_t gap = gap_ms(); gap > 0) {
    const int64_t later = LagSince(gap_->to);
    for (const Lag& lag : std::exchange(lags_, {})) {
      const int64_t shift = lag.until <= gap_->to ? gap : 0;
      // The shift must not carry a lag beyond the gap, and so into the future.
      NoteLag(std::min(lag.until + shift, std::max(lag.until, gap_->to)), lag.ms + shift);
    }
    NoteLag(gap_->to, gap + later);
  }
  gap_ = Gap{from, WithinClockRange(to)};
}

void ClockHistory::Merge(const ClockHistory& other) {
  for (const Lag& lag : other.lags_) NoteLag(lag.until, lag.ms);
  if (!gap_) return;
  if (!other.gap_) return gap_.reset();
  gap_ = Gap{std::max(gap_->from, other.gap_->from), std::min(gap_->to, other.gap_->to)};
  if (gap_->to <= gap_->from) gap_.reset();
}

void ClockHistory::Encode(ByteWriter* out) const {
  const Gap gap = gap_.value_or(Gap{});
  out->Put<int64_t>(gap.from.value());
  out->Put<int64_t>(gap.to.value());
  out->Put(static_cast<uint8_t>(lags_.size()));
  for (const Lag& lag : lags_) {
    out->Put<int64_t>(lag.until.value());
    out->Put<int64_t>(lag.ms);
  }
}

std::optional<ClockHistory> ClockHistory::Decode(ByteReader* in) {
  ClockHistory history;
  const Gap gap{WallTime{in->Get<int64_t>()}, WallTime{in->Get<int64_t>()}};
  if (gap.from < WallTime{} || gap.to < gap.from || gap.to > kLatestClockReading)
    return std::nullopt;
  if (gap.to != WallTime{}) history.gap_ = gap;
  for (int left = in->Get<uint8_t>(); left > 0 && in->ok(); --left) {
    const WallTime until{in->Get<int64_t>()};
    history.NoteLag(until, in->Get<int64_t>());
  }
  if (!in->ok()) return std::nullopt;
  return history;
}

}  // namespace varve::server
