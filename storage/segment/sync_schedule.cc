#include "storage/segment/sync_schedule.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace varve::storage {

void SyncSchedule::Add(std::shared_ptr<ReplicaFiles> replica, MonoTime now) {
  if (waiting_.size() == in_pass_) since_ = now;
  waiting_.push_back(std::move(replica));
}

SyncSchedule::Replicas SyncSchedule::TakeDue(MonoTime now) {
  if (in_pass_ == 0) {
    if (MayWait(now)) return {};
    in_pass_ = waiting_.size();
    slice_ = std::max(kSmallestSlice, (in_pass_ + kMostSlices - 1) / kMostSlices);
  }
  return Take(std::min(slice_, in_pass_));
}

SyncSchedule::Replicas SyncSchedule::TakeAll() { return Take(waiting_.size()); }

Nanos SyncSchedule::pause() const {
  return in_pass_ == 0 ? interval_ : interval_ / static_cast<Nanos>(kMostSlices);
}

bool SyncSchedule::MayWait(MonoTime now) const {
  const Nanos wait = std::min(static_cast<Nanos>(waiting_.size()) * kWaitPerReplica, longest_wait_);
  return wait >= 2 * interval_ && now + interval_ <= since_ + wait;
}

SyncSchedule::Replicas SyncSchedule::Take(size_t count) {
  const auto end = waiting_.begin() + static_cast<ptrdiff_t>(count);
  Replicas taken(std::make_move_iterator(waiting_.begin()), std::make_move_iterator(end));
  waiting_.erase(waiting_.begin(), end);
  in_pass_ -= std::min(in_pass_, count);
  return taken;
}

}  // namespace varve::storage
