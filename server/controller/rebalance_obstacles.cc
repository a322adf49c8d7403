#include "server/controller/rebalance_obstacles.h"

#include <map>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

// How many partitions each cause holds up.
using ObstacleCounts = std::map<std::string, size_t>;

constexpr char kLeaderlessObstacle[] = "there is no leader to copy from";

std::vector<std::string> ObstacleSentences(const ObstacleCounts& counts, std::string_view verb) {
  std::vector<std::string> out;
  out.reserve(counts.size());
  for (const auto& [cause, count] : counts)
    out.push_back(
        StrCat(count, count == 1 ? " partition " : " partitions ", verb, ", but ", cause));
  return out;
}

std::string WhyNotPlanned(const PlannedMove& move, const PartitionPlacement& placement,
                          const Brokers& brokers, LeaderLookup leader_of) {
  if (IsPinned(placement, brokers)) return "a pin forbids it";
  if (!leader_of(move.group)) return kLeaderlessObstacle;
  std::set<NodeId> needed(move.to.begin(), move.to.end());
  if (move.reason != MoveReason::kDeadBroker) needed.insert(move.from.begin(), move.from.end());
  for (const NodeId node : needed) {
    if (brokers.records.at(node).maintenance) return StrCat("node ", node, " is in maintenance");
    if (!brokers.live.contains(node)) return StrCat("node ", node, " is down");
  }
  for (const NodeId node : move.to)
    if (!placement.MayBeOn(node) &&
        !brokers.disks.Fits(node, brokers.size_of(move.group), kDiskLeeway))
      return StrCat("the disk of node ", node, " is too close to its limit");
  return "the disks would then be unevenly full";
}

}  // namespace

std::vector<std::string> ObstaclesOfMoves(const Catalogue& catalogue, const Brokers& brokers,
                                          LeaderLookup leader_of) {
  ObstacleCounts counts;
  for (const GroupId group : catalogue.MovingGroups()) {
    const auto at = catalogue.FindPlacement(group);
    if (!at) continue;
    if (!leader_of(group)) ++counts[kLeaderlessObstacle];
    for (const NodeId node : AddedNodes(NodesBeforeMove(at->placement()), at->placement().nodes()))
      if (!brokers.live.contains(node)) ++counts[StrCat("node ", node, " is down")];
  }
  return ObstacleSentences(counts, "began to move");
}

Async<std::vector<std::string>> ObstaclesOfBalance(
    Slicer& slicer, const std::vector<TopicRef>& topics, const Catalogue& catalogue,
    const Brokers& brokers, const std::set<NodeId>& dead, LeaderLookup leader_of) {
  ObstacleCounts counts;
  const RebalancePlan plan = co_await PlanUnhindered(slicer, topics, brokers, dead);
  for (const PlannedMove& move : plan.moves) {
    co_await slicer.Spend(2);
    if (const auto at = catalogue.FindPlacement(move.group))
      ++counts[WhyNotPlanned(move, at->placement(), brokers, leader_of)];
  }
  std::vector<std::string> out = ObstacleSentences(counts, "should move");
  for (const auto& [node, record] : brokers.records) {
    if (catalogue.CountReplicas(node) == 0) continue;
    if (record.duty == BrokerDuty::kLeaving) {
      out.push_back(StrCat("node ", node, " is being removed, and still has replicas"));
    } else if (dead.contains(node) && !record.maintenance) {
      out.push_back(StrCat("node ", node, " is dead, and no other broker can take its replicas"));
    } else if (brokers.disks.AboveMean(node) > kDiskRelievedAbove) {
      out.push_back(
          StrCat("the disk of node ", node,
                 " is fuller than the others, but none of its replicas can go elsewhere"));
    }
  }
  co_return out;
}

}  // namespace varve::server
