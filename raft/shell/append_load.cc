#include "raft/shell/append_load.h"

#include <algorithm>

namespace varve::raft {
namespace {

// In hundredths of a late append for each round trip.
constexpr int64_t kLoadedFrom = 30;
// One round trip counts for less than that, so that a stall or a burst starts no waiting.
constexpr int64_t kMostLateAppends = 2;

int64_t MovingAverage(int64_t average, int64_t sample) { return (7 * average + sample) / 8; }

}  // namespace

void AppendLoad::OnSubmitted(MonoTime now) {
  if (followed_ && now - followed_->sent_at > round_trip_ / 2) ++followed_->late_appends;
}

void AppendLoad::OnSent(GroupId group, Index last, MonoTime now) {
  if (followed_ && now - followed_->sent_at < kPatience) return;
  if (group != answered_group_ || last > answered_last_) followed_ = {group, last, now};
}

std::optional<Nanos> AppendLoad::OnReply(GroupId group, Index received, MonoTime now) {
  if (!followed_ || followed_->group != group || received < followed_->last) return std::nullopt;
  const Nanos took = now - followed_->sent_at;
  round_trip_ =
      round_trip_ == 0
          ? took
          : MovingAverage(round_trip_, std::min(took, 2 * round_trip_ + kShortestInterval));
  late_appends_ =
      MovingAverage(late_appends_, 100 * std::min(followed_->late_appends, kMostLateAppends));
  answered_group_ = group;
  answered_last_ = received;
  followed_.reset();
  if (late_appends_ < kLoadedFrom || round_trip_ < kShortestInterval) return 0;
  return std::min(round_trip_, kLongestInterval);
}

}  // namespace varve::raft
