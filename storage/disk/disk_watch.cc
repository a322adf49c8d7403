#include "storage/disk/disk_watch.h"

#include <algorithm>
#include <utility>

namespace varve::storage {
namespace {

// A process that stands still for two of these is noticed, before that could be a notable stall.
constexpr Nanos kDiskWatchTick = kNotableStall / 2;

}  // namespace

DiskWatch::DiskWatch(std::string directory, Executor* executor, const Clock& clock,
                     Nanos stall_after)
    : directory_(std::move(directory)),
      clock_(clock),
      stall_after_(stall_after),
      executor_(executor) {}

void DiskWatch::AddListener(Listener listener) {
  const std::lock_guard lock(mutex_);
  if (executor_ == nullptr) return;
  executor_->Post([weak = weak_from_this(), listener = std::move(listener)]() mutable {
    const auto self = weak.lock();
    if (self == nullptr) return;
    const DiskWatchStats now = self->stats();
    if (now.slow) listener({DiskEvent::Kind::kSlow, self->directory_, now.stalled});
    self->listeners_.push_back(std::move(listener));
  });
}

MonoTime DiskWatch::Begin() {
  const std::lock_guard lock(mutex_);
  under_way_.push_back(clock_.Now());
  if (!armed_ && !stats_.slow) Arm(under_way_.front() + stall_after_);
  return under_way_.back();
}

bool DiskWatch::TimerIsLate(MonoTime now) const { return armed_ && now - due_ >= kDiskWatchTick; }

MonoTime DiskWatch::CountedFrom(MonoTime begun, MonoTime now) const {
  return TimerIsLate(now) && !stats_.slow ? now : std::max(begun, resumed_);
}

// A stall that ends just before the timer runs is told all the same.
void DiskWatch::End(MonoTime begun) {
  const std::lock_guard lock(mutex_);
  under_way_.erase(std::find(under_way_.begin(), under_way_.end(), begun));
  if (executor_ == nullptr) return;
  const MonoTime now = clock_.Now();
  begun = CountedFrom(begun, now);
  Remember(now, (now - begun) / kMillisecond);
  if (!under_way_.empty()) {
    const MonoTime overdue = CountedFrom(under_way_.front(), now) + stall_after_;
    if (now >= overdue) return;  // the stall goes on
    if (!armed_) Arm(overdue);
  }
  if (!stats_.slow) begun_ = begun;
  const Nanos duration = now - begun_;
  if (duration >= kNotableStall) ++stats_.notable;
  if (duration < stall_after_) {
    if (duration >= kNotableStall) Report(DiskEvent::Kind::kBrief);
    return;
  }
  if (!stats_.slow) Report(DiskEvent::Kind::kSlow);
  Report(DiskEvent::Kind::kOk);
  stats_.stalled += duration;
}

// mutex_ held.
void DiskWatch::Remember(MonoTime now, int64_t duration_ms) {
  if (duration_ms == 0) return;
  std::erase_if(recent_ms_, [&](const auto& call) {
    return call.second <= duration_ms || now - call.first > stall_after_;
  });
  recent_ms_.emplace_back(now, duration_ms);
}

void DiskWatch::Detach() {
  const std::lock_guard lock(mutex_);
  executor_ = nullptr;
}

// mutex_ held.
void DiskWatch::Arm(MonoTime when) {
  if (executor_ == nullptr) return;
  armed_ = true;
  due_ = std::min(when, clock_.Now() + kDiskWatchTick);
  executor_->RunAt(due_, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Look();
  });
}

void DiskWatch::Look() {
  const std::lock_guard lock(mutex_);
  if (TimerIsLate(clock_.Now())) resumed_ = clock_.Now();
  armed_ = false;
  if (under_way_.empty() || stats_.slow) return;
  begun_ = std::max(under_way_.front(), resumed_);
  if (clock_.Now() < begun_ + stall_after_) return Arm(begun_ + stall_after_);
  Report(DiskEvent::Kind::kSlow);
}

// mutex_ held.
void DiskWatch::Report(DiskEvent::Kind kind) {
  stats_.slow = kind == DiskEvent::Kind::kSlow;
  if (stats_.slow) ++stats_.stalls;
  if (executor_ == nullptr) return;
  executor_->Post(
      [weak = weak_from_this(), event = DiskEvent{kind, directory_, clock_.Now() - begun_}] {
        if (const auto self = weak.lock()) self->Tell(event);
      });
}

void DiskWatch::Tell(const DiskEvent& event) {
  for (Listener& listener : listeners_) listener(event);
}

DiskWatchStats DiskWatch::stats() const {
  const std::lock_guard lock(mutex_);
  DiskWatchStats stats = stats_;
  const MonoTime now = clock_.Now();
  if (stats.slow) stats.stalled += now - begun_;
  int64_t longest =
      under_way_.empty() ? 0 : (now - CountedFrom(under_way_.front(), now)) / kMillisecond;
  for (const auto& [end, duration] : recent_ms_)
    if (now - end <= stall_after_) longest = std::max(longest, duration);
  stats.latency_ms = static_cast<uint32_t>(std::min<int64_t>(longest, UINT32_MAX));
  return stats;
}

}  // namespace varve::storage
