// Placement: on which brokers a partition's replicas are to be.
#ifndef VARVE_SERVER_CONTROLLER_PLACEMENT_H_
#define VARVE_SERVER_CONTROLLER_PLACEMENT_H_

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "common/base/types.h"
#include "server/cluster/racks.h"
#include "server/controller/disks.h"
#include "server/controller/entity_values.h"

namespace varve::server {

// What a choice of brokers looks at.
struct Brokers {
  std::map<NodeId, BrokerRecord> records;
  std::set<NodeId> live;
  Racks racks;  // of the active brokers
  // How many replicas each has, choices made since included: in all, and of the topic at hand.
  std::map<NodeId, int64_t> replicas;
  std::map<NodeId, int64_t> in_topic;
  Disks disks = {};  // likewise with the choices made since
  // The bytes of one replica of a partition.
  std::function<int64_t(GroupId)> size_of = [](GroupId) { return 0; };

  // May get replicas.
  [[nodiscard]] bool IsActive(NodeId node) const;
  // Fills `in_topic`.
  void CountTopic(const TopicEntry& topic);
  // Records that the broker gets (1) or gives up (-1) a replica of so many bytes.
  void Count(NodeId node, int change, int64_t bytes = 0);
  // The best live active broker with space for a replica of `bytes` beside `others`: not in
  // maintenance, then in the rack with the fewest of them, then with a disk that is not fuller than
  // most, then with the fewest replicas of the topic, then in all, then with the lowest node id.
  // A repair takes a disk beyond its limit only if no other is as good for the racks.
  [[nodiscard]] std::optional<NodeId> LeastLoaded(const std::vector<NodeId>& others,
                                                  int64_t bytes = 0,
                                                  CopyPurpose purpose = CopyPurpose::kMove) const;
  // Whether a live active broker is not among `others`, whatever space it has.
  [[nodiscard]] bool HasSpare(const std::vector<NodeId>& others) const;
};

// Chooses brokers for one new partition of a topic after another, in as many racks as possible.
// A disk at its limit is used only if too few others exist, and one that is fuller than most only
// for the sake of racks. Among equal disks without racks, a topic that was placed by it alone has
// at most one replica, and one first leader, more on one broker than on another.
class TopicSpread {
 public:
  // Of equal `brokers`, earlier ones are taken.
  TopicSpread(const std::vector<BrokerInfo>& brokers, const Disks& disks,
              const std::vector<PartitionPlacement>& present);
  // The first one is to lead. `replicas`: from 1 to the number of brokers.
  std::vector<NodeId> Next(size_t replicas);

 private:
  struct Candidate {
    NodeId node;
    size_t rack = 0;
    size_t replicas = 0;
    size_t leaders = 0;
    bool full = false;
    bool fuller = false;  // than the mean
  };
  [[nodiscard]] bool IsBetter(const Candidate& a, const Candidate& b,
                              const std::vector<size_t>& used) const;

  Racks racks_;
  std::vector<Candidate> candidates_;
  std::vector<size_t> rack_replicas_;
};

// A replica in the node's present directory, with the partition's next epoch.
PlacedReplica NewReplica(NodeId node, const Brokers& brokers, PartitionPlacement* placement);

// Whether the replica was given to another directory than the node has now.
bool IsOfFormerDirectory(const PlacedReplica& placed, const Brokers& brokers);

// The first `count` of `nodes` that are spread over the most racks, in their order.
std::vector<NodeId> KeptNodes(std::vector<NodeId> nodes, size_t count, const Racks& racks);

// Whether rebalancing must leave the partition alone. A record from below feature level 5 does not
// say. It counts as pinned if only an operator's move explains how it differs from its initial
// replicas.
bool IsPinned(const PartitionPlacement& placement, const Brokers& brokers);

// Those of `to` that are not in `from`.
std::vector<NodeId> AddedNodes(const std::vector<NodeId>& from, std::vector<NodeId> to);

// Where a moving partition was before its move.
std::vector<NodeId> NodesBeforeMove(const PartitionPlacement& placement);

// The partition with its replicas on `nodes`, in that order: who is there stays as it is, who comes
// back before it was gone comes back as it was, others get an epoch that was never given before,
// and who is not named leaves. The nodes are known and differ.
PartitionPlacement WithReplicasOn(PartitionPlacement now, const std::vector<NodeId>& nodes,
                                  const Brokers& brokers);

// The same, and it records the nodes before the move, so that the move can be listed and cancelled.
PartitionPlacement Reassigned(const PartitionPlacement& now, const std::vector<NodeId>& nodes,
                              const Brokers& brokers, MoveReason reason = MoveReason::kOther);

// A replica that lost its data, or is of no use any more.
using SuspectReplicas = std::set<std::pair<GroupId, ReplicaId>>;

// Whether a replica is on a broker that leaves, was on a former directory, or is suspect.
bool NeedsRenewal(const PartitionPlacement& placement, const SuspectReplicas& suspects,
                  const Brokers& brokers);

struct Renewal {
  std::optional<PartitionPlacement> next;  // none: nothing can change now
  bool lacks_space = false;                // a replica waits for a disk with room
};
// What is to change by itself: replicas on brokers that leave move to others, and those that were
// on a former directory of their node, or are suspect, begin anew under another epoch. A replica
// that does not fit its node's new directory moves too. Nothing changes where nobody else could
// take over: see `can_lose`, asked for each replica that would begin anew.
Renewal RenewedPlacement(const PartitionPlacement& now, const SuspectReplicas& suspects,
                         const std::function<bool(ReplicaId)>& can_lose, Brokers* brokers);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_PLACEMENT_H_
