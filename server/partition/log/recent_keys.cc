#include "server/partition/log/recent_keys.h"

#include <iterator>

#include "server/api/defect.h"

namespace varve::server {
namespace {

// Half of the broker's limit is kept for partitions that remember fewer records than this.
constexpr size_t kFewRecentKeys = 256;

}  // namespace

void RecentKeys::Add(std::span<const uint64_t> key_hashes) {
  for (const uint64_t hash : key_hashes) {
    const bool grows = TryGrow();
    records_.push_back(hash);
    end_ = end_ + 1;
    ends_[hash] = end_;
    if (!grows) EvictOldest();
  }
}

Offset RecentKeys::EndOf(uint64_t key_hash) const {
  const auto known = ends_.find(key_hash);
  return known == ends_.end() ? Offset{} : known->second;
}

bool RecentKeys::TryGrow() {
  const ClientLimitOptions& options = limits_->options;
  if (records_.size() >= options.max_recent_keys_per_partition) return false;
  const size_t most = options.max_recent_keys / (records_.size() < kFewRecentKeys ? 1 : 2);
  if (limits_->recent_keys.fetch_add(1) < most) return true;
  --limits_->recent_keys;
  return false;
}

void RecentKeys::EvictOldest() {
  const auto oldest = ends_.find(records_.front());
  records_.pop_front();
  if (end_ - oldest->second < std::ssize(records_)) return;  // A later record has the same key.
  if (!Planted(Defect::kEvictionUnnoticed)) unknown_below_ = oldest->second;
  ends_.erase(oldest);
}

}  // namespace varve::server
