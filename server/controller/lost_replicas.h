// Partitions whose replicas are lost for good, and how they continue. All functions are pure.
#ifndef VARVE_SERVER_CONTROLLER_LOST_REPLICAS_H_
#define VARVE_SERVER_CONTROLLER_LOST_REPLICAS_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/api/peer_service.h"
#include "server/controller/placement.h"

namespace varve::server {

// A replica is lost if its broker has rejoined with another data directory, or is down and being
// removed from the cluster.
struct LostReplicas {
  std::set<NodeId> nodes;
  // They are too many for an election, and the brokers of all other replicas are running.
  bool majority = false;
  // The remaining replicas on live brokers.
  struct Survivor {
    ReplicaId replica;
    std::optional<ReplicaEnd> end = {};  // absent: unknown
  };
  std::vector<Survivor> survivors;
};
LostReplicas FindLostReplicas(const PartitionPlacement& placement, const Brokers& brokers);

// Fills in the survivors' ends and sorts them, the one to continue from first. As in an election,
// that is the log with the highest last term, and of those the longest. A suspect replica cannot
// lead, and comes after all others that hold anything.
void RankSurvivors(absl::FunctionRef<std::optional<ReplicaEnd>(NodeId)> end_on, LostReplicas* lost);
// A survivor whose unknown end leaves the choice open, if there is one.
std::optional<NodeId> AwaitedSurvivor(const LostReplicas& lost);
// Says where each survivor ends.
std::string SurvivorsText(const LostReplicas& lost);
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
