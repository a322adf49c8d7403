#include "server/cluster/clock_lags.h"

#include <algorithm>
#include <utility>

namespace varve::server {

void ClockLags::Note(WallTime until, int64_t ms) {
  const Lag added{std::clamp(until, WallTime{1}, kLatestClockReading),
                  std::min(ms, kLatestClockReading.value())};
  if (added.ms <= MsSince(added.until - 1)) return;
  std::erase_if(lags_,
                [&](const Lag& lag) { return lag.until <= added.until && lag.ms <= added.ms; });
  lags_.insert(std::ranges::upper_bound(lags_, added.until, {}, &Lag::until), added);
  if (lags_.size() > kMaxLags) JoinTwo();
}

void ClockLags::Merge(const ClockLags& other) {
  for (const Lag& lag : other.lags_) Note(lag.until, lag.ms);
}

// The shift must not carry a lag into the future.
void ClockLags::Shift(int64_t ms, WallTime now) {
  for (const Lag& lag : std::exchange(lags_, {}))
    Note(std::min(lag.until + ms, std::max(lag.until, now)), lag.ms + ms);
  Note(now, ms);
}

void ClockLags::EndBy(WallTime now) {
  for (const Lag& lag : std::exchange(lags_, {})) Note(std::min(lag.until, now), lag.ms);
}

void ClockLags::Forget(int64_t max_ms, WallTime released_at) {
  std::erase_if(lags_,
                [&](const Lag& lag) { return lag.ms <= max_ms || lag.until <= released_at; });
}

int64_t ClockLags::MsSince(WallTime since) const {
  const auto at = std::ranges::upper_bound(lags_, since, {}, &Lag::until);
  return at == lags_.end() ? 0 : at->ms;
}

WallTime ClockLags::LatestTimeOf(WallTime date) const {
  WallTime latest = date;
  for (const Lag& lag : lags_)
    if (date < lag.until) latest = std::max(latest, std::min(date + lag.ms, lag.until));
  return latest;
}

void ClockLags::ShortenTo(size_t bytes) {
  while (lags_.size() > 1 && 1 + lags_.size() * sizeof(Lag) > bytes) JoinTwo();
}

// Picks the neighbours whose joining delays deletion least.
void ClockLags::JoinTwo() {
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

void ClockLags::Encode(ByteWriter* out) const {
  out->Put(static_cast<uint8_t>(lags_.size()));
  for (const Lag& lag : lags_) {
    out->Put<int64_t>(lag.until.value());
    out->Put<int64_t>(lag.ms);
  }
}

ClockLags ClockLags::Decode(ByteReader* in) {
  ClockLags lags;
  for (int left = in->Get<uint8_t>(); left > 0 && in->ok(); --left) {
    const WallTime until{in->Get<int64_t>()};
    lags.Note(until, in->Get<int64_t>());
  }
  return in->ok() ? lags : ClockLags();
}

}  // namespace varve::server
