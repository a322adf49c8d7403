#include "server/cluster/replica_lag.h"

#include <algorithm>
#include <cstdint>
#include <mutex>
#include <utility>

namespace varve::server {
namespace {

// Groups whose ids differ by at most `step` share a range.
LagReport LagRangesOf(NodeId follower, const std::set<GroupId>& groups, uint64_t step) {
  LagReport ranges;
  for (const GroupId group : groups) {
    if (ranges.empty() || group.value() - ranges.back().last.value() > step)
      ranges.push_back({follower, group, group});
    ranges.back().last = group;
  }
  return ranges;
}

}  // namespace

LagReport SummarizeLag(const std::map<NodeId, std::set<GroupId>>& lagging) {
  if (lagging.size() > kMaxLagRanges) {
    std::set<GroupId> all;
    for (const auto& [follower, groups] : lagging) all.insert(groups.begin(), groups.end());
    return SummarizeLag({{NodeId{}, all}});
  }
  LagReport report;
  for (const auto& [follower, groups] : lagging) {
    LagReport ranges = LagRangesOf(follower, groups, 1);
    for (uint64_t step = 3; ranges.size() > kMaxLagRanges / lagging.size(); step = 2 * step + 1)
      ranges = LagRangesOf(follower, groups, step);
    report.insert(report.end(), ranges.begin(), ranges.end());
  }
  return report;
}

void ReplicaLag::Set(NodeId leader, LagReport report) {
  const std::lock_guard lock(mutex_);
  reports_[leader] = std::move(report);
}

LagReport ReplicaLag::ReportOf(NodeId leader) const {
  const std::shared_lock lock(mutex_);
  const auto at = reports_.find(leader);
  return at == reports_.end() ? LagReport{} : at->second;
}

bool ReplicaLag::Lags(NodeId leader, GroupId group, NodeId follower) const {
  const std::shared_lock lock(mutex_);
  const auto at = reports_.find(leader);
  if (at == reports_.end() || follower == leader) return false;
  return std::any_of(at->second.begin(), at->second.end(), [&](const LagRange& range) {
    return (range.follower == follower || range.follower == NodeId{}) && range.first <= group &&
           group <= range.last;
  });
}

}  // namespace varve::server
