#include "server/partition/producers/loss_horizon.h"

#include <algorithm>

#include "server/partition/producers/state_rebuilder.h"

namespace varve::server {

// Append times never decrease, so any later entry is a bound.
std::optional<WallTime> LossHorizon::Find(const StateItems& items) {
  const Offset end = EndOfSkipped(items);
  if (end == Offset{}) return WallTime{};
  if (std::exchange(end_, end) == end) return time_;
  time_.reset();
  log_.ReadOffset(std::max(end, log_.start().offset), log_.end().last_index, 1,
                  lifetime_.Guard([this, end](const absl::StatusOr<storage::ReadResult>& read) {
                    if (end != end_) return;
                    time_ = read.ok() && !read->entries.empty()
                                ? read->entries.front().header.append_time
                                : log_.end().append_time;
                    found_();
                  }));
  return std::nullopt;
}

}  // namespace varve::server
