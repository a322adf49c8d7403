#include "server/listeners/kafka/produce_window.h"

#include <algorithm>

namespace varve::server::kafka {

ProduceWindow::Claim::~Claim() { window_.Release(*this); }

void ProduceWindow::Claim::Add(const PartitionKey& partition, size_t bytes) {
  if (bytes > 0) needs_.push_back({partition, bytes});
}

bool ProduceWindow::Claim::Acquire(Task granted) {
  if (needs_.empty()) return true;
  std::sort(needs_.begin(), needs_.end(),
            [](const Need& a, const Need& b) { return a.partition < b.partition; });
  // A request may name a partition twice, and must not wait for itself.
  size_t total = 0;
  size_t distinct = 0;
  for (const Need& need : needs_) {
    total += need.bytes;
    if (distinct > 0 && needs_[distinct - 1].partition == need.partition)
      needs_[distinct - 1].bytes += need.bytes;
    else
      needs_[distinct++] = need;
  }
  needs_.resize(distinct);
  needs_.push_back({std::nullopt, total});
  // The Gate does not count small requests, so they need not wait behind large ones for other
  // partitions. They share the window of a partition that cannot exist.
  if (total <= limits::kUncountedCallBytes / 2)
    needs_.back().partition = PartitionKey{TopicId{}, PartitionId(UINT32_MAX)};
  const std::lock_guard lock(window_.mutex_);
  if (window_.Advance(*this)) return true;
  granted_ = std::move(granted);
  return false;
}

// The first claim always fits, or a large one would never be granted.
bool ProduceWindow::Fits(const Usage& usage, const Claim::Need& need) const {
  return usage.bytes == 0 ||
         usage.bytes + need.bytes <= (need.partition ? kPartitionBytes : total_bytes_);
}

bool ProduceWindow::Advance(Claim& claim) {
  for (; claim.held_ < claim.needs_.size(); ++claim.held_) {
    const Claim::Need& need = claim.needs_[claim.held_];
    Usage& usage = usage_[need.partition];
    if (!usage.waiting.empty() || !Fits(usage, need)) {
      usage.waiting.push_back(&claim);
      return false;
    }
    usage.bytes += need.bytes;
  }
  return true;
}

void ProduceWindow::Release(const Claim& claim) {
  std::vector<Task> granted;
  std::unique_lock lock(mutex_);
  for (size_t i = 0; i < claim.held_; ++i) {
    const auto entry = usage_.find(claim.needs_[i].partition);
    Usage& usage = entry->second;
    usage.bytes -= claim.needs_[i].bytes;
    while (!usage.waiting.empty()) {
      Claim& next = *usage.waiting.front();
      if (!Fits(usage, next.needs_[next.held_])) break;
      usage.waiting.pop_front();
      usage.bytes += next.needs_[next.held_++].bytes;
      if (Advance(next)) granted.push_back(std::exchange(next.granted_, nullptr));
    }
    if (usage.bytes == 0) usage_.erase(entry);
  }
  lock.unlock();
  for (Task& task : granted) task();
}

}  // namespace varve::server::kafka
