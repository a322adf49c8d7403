#include "server/cluster/disk_comparison.h"

#include <utility>

namespace varve::server {

bool DiskComparison::Update(bool stalled, uint32_t latency_ms) {
  constexpr uint32_t kLeastRatio = 3;
  constexpr uint32_t kHighLatencyMs = 500;
  if (!stalled && faster_.empty()) return false;
  std::set<NodeId> faster;
  for (const auto& [node, theirs] : latencies_ms_) {
    const bool counts = stalled || (latency_ms >= kHighLatencyMs && faster_.contains(node));
    if (counts && theirs <= latency_ms / kLeastRatio) faster.insert(node);
  }
  if (faster == faster_) return false;
  faster_ = std::move(faster);
  return true;
}

}  // namespace varve::server
