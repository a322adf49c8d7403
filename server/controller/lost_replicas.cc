#include "server/controller/lost_replicas.h"

#include "common/base/strings.h"
#include "server/cluster/new_history.h"

namespace varve::server {

const PlacedReplica* RemainingReplica(const PartitionPlacement& placement, NodeId node,
                                      const Brokers& brokers) {
  const PlacedReplica* newest = nullptr;
  for (const auto* list : {&placement.leaving, &placement.replicas})
    for (const PlacedReplica& placed : *list)
      if (placed.replica.node == node) newest = &placed;
  const bool remains = newest != nullptr && !IsOfFormerDirectory(*newest, brokers) &&
                       !placement.IsAbandoned(newest->replica);
  return remains ? newest : nullptr;
}

LostReplicas FindLostReplicas(const PartitionPlacement& placement, const Brokers& brokers) {
  LostReplicas lost;
  bool may_return = false;
  const PlacedReplica* oldest = nullptr;
  for (const auto* list : {&placement.replicas, &placement.leaving}) {
    for (const PlacedReplica& placed : *list) {
      if (placement.IsAbandoned(placed.replica)) continue;
      const NodeId node = placed.replica.node;
      const bool live = brokers.live.contains(node);
      if (IsOfFormerDirectory(placed, brokers) || (!live && !brokers.IsActive(node))) {
        lost.nodes.insert(node);
      } else if (!live) {
        may_return = true;
      } else if (RemainingReplica(placement, node, brokers) == &placed &&
                 (oldest == nullptr || placed.replica.epoch < oldest->replica.epoch)) {
        oldest = &placed;
      }
    }
  }
  lost.majority = !may_return && 2 * lost.nodes.size() >= placement.replicas.size();
  if (oldest != nullptr) lost.survivor = oldest->replica.node;
  return lost;
}

std::string LossText(const LostReplicas& lost) {
  std::string nodes;
  for (const NodeId node : lost.nodes) nodes += StrCat(nodes.empty() ? "" : ", ", node);
  const std::string text = lost.nodes.size() == 1
                               ? StrCat("the replica on node ", nodes, " is lost")
                               : StrCat("the replicas on nodes ", nodes, " are lost");
  if (!lost.majority) return text + " and not rebuilt yet";
  if (lost.survivor)
    return StrCat(text, "; the partition can continue with what node ", *lost.survivor, " holds");
  return text + "; the partition can only start again empty, so keep any old data directory";
}

PartitionPlacement RecoveredPlacement(const TopicEntry& topic, PartitionId partition, NodeId node,
                                      const Brokers& brokers, WallTime time) {
  const PartitionPlacement& now = topic.partitions[partition.value()];
  PartitionPlacement next = now;
  // The survivor of an earlier recovery may have skipped 1,000 terms of its own accord.
  constexpr uint64_t kUnknownTerms = 2'000;
  if (brokers.feature_level >= kFeatureLevel10)
    next.recovery_term = FirstTermAfter(LeastTermOf(topic, now) + kUnknownTerms, time);
  if (brokers.feature_level >= kPlacementFeatureLevel) next.pinned = IsPinned(now, brokers);
  if (brokers.feature_level >= kFeatureLevel6) next.abandoned_through = now.last_epoch;
  const PlacedReplica* remaining = RemainingReplica(now, node, brokers);
  const PlacedReplica first = remaining != nullptr ? *remaining : NewReplica(node, brokers, &next);
  next.founders = {first.replica};
  next.moved_from.clear();
  next.move_reason = MoveReason::kOther;
  next.leaving.insert(next.leaving.end(), now.replicas.begin(), now.replicas.end());
  std::erase(next.leaving, first);
  next.replicas = {first};
  for (const NodeId other : now.nodes())
    if (other != node && next.replicas.size() < now.replicas.size())
      next.replicas.push_back(NewReplica(other, brokers, &next));
  return next;
}

}  // namespace varve::server
