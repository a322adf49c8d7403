// Finds the voters that a partition's leader lacks, because they are down or not added yet.
#ifndef VARVE_SERVER_PARTITION_MISSING_VOTERS_H_
#define VARVE_SERVER_PARTITION_MISSING_VOTERS_H_

#include <algorithm>
#include <cstddef>

#include "raft/core/quorum.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/internal_topics.h"
#include "server/partition/partition.h"

namespace varve::server {

struct VoterCount {
  size_t present = 0;
  size_t assigned = 0;
  size_t promised = 0;  // Also counts the replicas that wait for their broker to join.
};

// Call it on the partition's shard. All counts are 0 unless this replica leads a topic's partition.
inline VoterCount CountVoters(const Partition& partition, const Catalogue& catalogue,
                              const ClusterView& view) {
  constexpr size_t kInternalReplicas = 3;
  if (partition.core().role() != raft::Role::kLeader) return {};
  const auto at = catalogue.FindPlacement(partition.group());
  if (!at) return {};
  size_t assigned = at->placement().replicas.size();
  // The controller is about to give an internal topic a replica on each broker that stays.
  if (IsInternalTopic(at->topic->name) && assigned < kInternalReplicas) {
    const auto staying = std::ranges::count_if(view.brokers(), [&](const BrokerInfo& broker) {
      return view.IsLive(broker.node) && !view.LeavingFor(broker.node);
    });
    assigned = std::clamp(static_cast<size_t>(staying), assigned, kInternalReplicas);
  }
  return {partition.core().log().configuration().voters.size(), assigned,
          std::max<size_t>(assigned, at->topic->promised_replication_factor)};
}

// A leader that is cut off may not have noticed yet that it is deposed.
inline bool ServesWithMajority(const Partition& partition, const ClusterView& view) {
  return partition.serving() && partition.suspicion().ok() &&
         raft::HasMajority(partition.core().log().configuration(),
                           [&](ReplicaId voter) { return view.IsLive(voter.node); });
}

// Whether the partition is led here, and has voters out of sync only on brokers in maintenance.
inline bool AwaitsOnlyMaintenance(Partition& partition, const ClusterView& view) {
  const size_t missing = partition.VotersOutOfSync();
  const auto resting = [&](ReplicaId voter) { return view.InMaintenance(voter.node); };
  if (missing == 0 || std::ranges::none_of(partition.core().log().configuration().voters, resting))
    return false;
  return std::ranges::all_of(partition.DescribeReplicas(), [&](const ReplicaStatus& one) {
    return one.membership != Membership::kVoter || one.in_sync || resting(one.replica);
  });
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_MISSING_VOTERS_H_
