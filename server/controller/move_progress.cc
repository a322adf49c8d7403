#include "server/controller/move_progress.h"

#include <cmath>

namespace varve::server {

void MoveProgress::Note(MonoTime now, std::map<GroupId, Move> moves) {
  constexpr Nanos kRateWindow = 30 * kSecond;
  for (const auto& [group, move] : moves_)
    if (!moves.contains(group)) completed_ += move.bytes;
  moves_ = std::move(moves);
  uint64_t copied = completed_;
  for (const auto& [group, move] : moves_) copied += move.copied;
  samples_.emplace_back(now, copied);
  while (now - samples_.front().first > kRateWindow) samples_.pop_front();
}

uint64_t MoveProgress::remaining() const {
  uint64_t bytes = 0;
  for (const auto& [group, move] : moves_) bytes += move.bytes - move.copied;
  return bytes;
}

std::optional<uint64_t> MoveProgress::SecondsFor(uint64_t bytes) const {
  if (samples_.empty() || samples_.back().second <= samples_.front().second) return std::nullopt;
  const double seconds =
      static_cast<double>(samples_.back().first - samples_.front().first) / kSecond;
  const auto copied = static_cast<double>(samples_.back().second - samples_.front().second);
  return static_cast<uint64_t>(std::ceil(static_cast<double>(bytes) * seconds / copied));
}

}  // namespace varve::server
