#include "server/cluster/replication_throttle.h"

#include <algorithm>
#include <set>
#include <vector>
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

// A waiting copy notices a new rate within this time.
constexpr Nanos kThrottleReview = 250 * kMillisecond;

// The topics' lists of throttled replicas, each parsed once.
class ThrottledReplicaLists {
 public:
  bool Names(const Catalogue::GroupAt& at, std::string_view setting, NodeId node) {
    const auto text = at.topic->config.texts.find(setting);
    if (text == at.topic->config.texts.end()) return false;
    const auto [list, fresh] = lists_.try_emplace({at.topic->id, setting});
    if (fresh)
      for (const std::string_view item : SettingListItems(text->second)) list->second.emplace(item);
    return list->second.contains("*") || list->second.contains(StrCat(at.partition, ":", node));
  }

 private:
  std::map<std::pair<TopicId, std::string_view>, std::set<std::string>> lists_;
};

// The replacement of a replica records no former nodes, and gives the new one the highest epoch.
bool IsAddedByMove(const PartitionPlacement& placement, ReplicaId replica) {
  const std::vector<NodeId>& before = placement.moved_from;
  if (before.empty()) return replica.epoch == placement.last_epoch;
  return std::count(before.begin(), before.end(), replica.node) == 0;
}

}  // namespace

void ReplicationThrottle::ComputeShares() {
  std::map<std::pair<NodeId, std::string_view>, std::vector<Copy>> limited;  // by node and rate
  ThrottledReplicaLists lists;
  const bool paused = settings_.rebalance_control().paused;
  shares_.clear();
  for (const GroupId group : catalogue_.MovingGroups()) {
    const auto at = catalogue_.FindPlacement(group);
    if (!at) continue;
    const NodeId leader = view_.LeaderOf(group).value_or(ClusterView::Leader{}).node;
    for (const ReplicaId replica : at->placement().goal()) {
      if (!IsAddedByMove(at->placement(), replica)) continue;
      if (paused && at->placement().rebalancing()) {
        shares_[{group, replica.node}] = 0;
        continue;
      }
      if (at->placement().move_reason != MoveReason::kOther)
        limited[{replica.node, kRebalanceRate}].emplace_back(group, replica.node);
      if (lists.Names(*at, "leader.replication.throttled.replicas", leader))
        limited[{leader, kLeaderThrottleRate}].emplace_back(group, replica.node);
      if (lists.Names(*at, "follower.replication.throttled.replicas", replica.node))
        limited[{replica.node, kFollowerThrottleRate}].emplace_back(group, replica.node);
    }
  }
  for (const auto& [limit, copies] : limited) {
    const std::optional<int64_t> rate = settings_.Effective(limit.first, limit.second);
    if (!rate) continue;
    // A target that seems to be down takes nothing from the others' shares. It is still limited,
    // because a copy can begin before the target's first heartbeat arrives.
    const auto live = std::ranges::count_if(
        copies, [this](const Copy& copy) { return view_.IsLive(copy.second); });
    const double share = static_cast<double>(*rate) / std::max(static_cast<double>(live), 1.0);
    for (const Copy& copy : copies) {
      double& lowest = shares_.try_emplace(copy, share).first->second;
      lowest = std::min(lowest, share);
    }
  }
}

std::optional<double> ReplicationThrottle::RateOf(Copy copy) {
  if (settings_.empty()) return std::nullopt;
  const std::lock_guard lock(mutex_);
  const std::pair version(catalogue_.revision(), view_.changes());
  if (std::exchange(computed_for_, version) != version) ComputeShares();
  const auto at = shares_.find(copy);
  return at == shares_.end() ? std::nullopt : std::optional(at->second);
}

void ReplicationThrottle::Await(Copy copy, double bytes, Executor& shard,
                                std::function<bool()> wanted, Task then) {
  const std::optional<double> rate = bytes > 0 ? RateOf(copy) : std::nullopt;
  if (!rate) return then();
  const double left = bytes - *rate * kThrottleReview / kSecond;
  const Nanos wait = left > 0 ? kThrottleReview : static_cast<Nanos>(bytes / *rate * kSecond);
  shard.RunAt(clock_.Now() + wait, [this, copy, left, &shard, wanted = std::move(wanted),
                                    then = std::move(then)]() mutable {
    if (wanted()) Await(copy, left, shard, std::move(wanted), std::move(then));
  });
}

}  // namespace varve::server
