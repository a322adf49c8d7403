// Partitions whose replicas are lost for good, and how they continue. All functions are pure.
#ifndef VARVE_SERVER_CONTROLLER_LOST_REPLICAS_H_
#define VARVE_SERVER_CONTROLLER_LOST_REPLICAS_H_

#include <optional>
#include <set>
#include <string>

#include "server/controller/placement.h"

namespace varve::server {

// A replica is lost if its broker has rejoined with another data directory, or is down and being
// removed from the cluster.
struct LostReplicas {
  std::set<NodeId> nodes;
  // They are too many for an election, and the brokers of all other replicas are running.
  bool majority = false;
  // The broker of the oldest remaining replica, since newer ones may not have caught up.
  std::optional<NodeId> survivor;
};
LostReplicas FindLostReplicas(const PartitionPlacement& placement, const Brokers& brokers);
// Names the lost replicas and, if they are a majority, says what remains.
std::string LossText(const LostReplicas& lost);

// The replica in the node's present directory that the partition counts on; null if there is none.
const PlacedReplica* RemainingReplica(const PartitionPlacement& placement, NodeId node,
                                      const Brokers& brokers);

// The partition as it continues from the remaining replica on `node`, which requires feature level
// 6, or else from an empty one there. All other replicas get new epochs and are refilled.
PartitionPlacement RecoveredPlacement(const TopicEntry& topic, PartitionId partition, NodeId node,
                                      const Brokers& brokers, WallTime time);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_LOST_REPLICAS_H_
