#include "server/controller/move_events.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace varve::server {
namespace {

constexpr EventKind kMoveStarted{"move_started", EventLevel::kInfo, "a replica move started"};
constexpr EventKind kRepairStarted{"repair_started", EventLevel::kInfo,
                                   "the rebuild of a lost replica started"};
constexpr EventKind kMoveCancelled{"move_cancelled", EventLevel::kInfo,
                                   "a replica move was taken back"};
constexpr EventKind kMoveCompleted{"move_completed", EventLevel::kInfo,
                                   "a replica move or repair is complete"};

// The first replica of `placement` that `other` lacks. Its node is 0 if there is none.
PlacedReplica FirstReplicaOnlyIn(const PartitionPlacement& placement,
                                 const PartitionPlacement& other) {
  for (const PlacedReplica& placed : placement.replicas)
    if (std::ranges::count(other.replicas, placed) == 0) return placed;
  return {};
}

std::string ReplicaNodesText(const PartitionPlacement& placement) {
  std::string text;
  for (const NodeId node : placement.nodes()) text += StrCat(text.empty() ? "" : ",", node);
  return text;
}

Event ReassignmentEvent(const EventKind& kind, const PartitionPlacement& now,
                        const PartitionPlacement& next, std::string why) {
  return Event(kind, std::move(why))
      .Broker("from", FirstReplicaOnlyIn(now, next).replica.node)
      .Broker("to", FirstReplicaOnlyIn(next, now).replica.node)
      .Partition(now.group)
      .Detail("replicas", ReplicaNodesText(next));
}

}  // namespace

Event MoveStarted(const PartitionPlacement& now, const PartitionPlacement& next, std::string why) {
  return ReassignmentEvent(kMoveStarted, now, next, std::move(why));
}

Event MoveCancelled(const PartitionPlacement& now, const PartitionPlacement& next,
                    std::string why) {
  return ReassignmentEvent(kMoveCancelled, now, next, std::move(why));
}

Event MoveCompleted(const PartitionPlacement& now) {
  return Event(kMoveCompleted, "all replicas of the target assignment vote")
      .Partition(now.group)
      .Detail("replicas", ReplicaNodesText(now));
}

Event PlannedMoveStarted(const PartitionPlacement& now, const PartitionPlacement& next,
                         MoveReason reason) {
  if (reason == MoveReason::kDeadBroker)
    return ReassignmentEvent(kRepairStarted, now, next,
                             "the broker has been unresponsive for rebalance.dead_after");
  if (reason == MoveReason::kRack) return MoveStarted(now, next, "replicas share a rack");
  if (reason == MoveReason::kDisk)
    return MoveStarted(now, next, "the broker's disk is fuller than the others");
  return MoveStarted(now, next, "the brokers hold uneven numbers of replicas");
}

Event RenewalStarted(const PartitionPlacement& now, const PartitionPlacement& next,
                     const Brokers& brokers) {
  if (next.replicas == now.replicas)
    return Event(kRepairStarted,
                 "the broker that the replica is leaving has a new data directory, so no pause or "
                 "rate limits the move")
        .Partition(now.group)
        .Detail("replicas", ReplicaNodesText(next));
  if (next.last_epoch == now.last_epoch && next.move_reason == MoveReason::kOther &&
      now.move_reason == MoveReason::kLeaving)
    return MoveCancelled(now, next, "the removal of the broker was cancelled");
  const PlacedReplica former = FirstReplicaOnlyIn(now, next);
  if (!brokers.IsActive(former.replica.node))
    return MoveStarted(now, next, "the broker is being removed");
  return ReassignmentEvent(kRepairStarted, now, next,
                           IsOfFormerDirectory(former, brokers)
                               ? "the broker has a new data directory"
                               : "the replica is suspect");
}

}  // namespace varve::server
