// The rebalancing plan: which replicas should move, as a pure function of the metadata and the
// load.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_
#define VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_

#include <optional>
#include <set>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/controller/placement.h"
#include "server/controller/slicer.h"

namespace varve::server {

struct PlannedMove {
  GroupId group;
  std::vector<NodeId> from;
  std::vector<NodeId> to;  // a replica that stays keeps its position
  MoveReason reason = MoveReason::kBalance;
};

struct RebalancePlan {
  std::vector<PlannedMove> moves;      // at most one for each partition, the most urgent first
  std::vector<GroupId> lacking_space;  // on a dead broker, and no disk has room for the replica
  bool limited_by_space = false;       // other disk sizes might give another plan
};

// The live leader of a partition, if it has one.
using LeaderLookup = absl::FunctionRef<std::optional<NodeId>(GroupId)>;

// The plan
//
//   1. replaces the replicas on `dead` brokers,
//   2. spreads each partition over as many racks as possible,
//   3. evens out each topic's replicas over the live brokers, to a difference of one,
//   4. evens out the totals, without the internal topics, in the same way, and
//   5. relieves the disks that are far fuller than the mean, or beyond their limit.
//
// Only step 1 may pass a disk's limit. No step undoes step 1 or 2, and steps 3 and 4 keep the disks
// near the mean, so repeated planning ends with an empty plan. Steps 3 to 5 wait while a broker is
// leaving. A broker in maintenance neither gives nor takes. Pinned partitions and those without a
// leader never move, and those that are moving or have a replica on a silent broker take part only
// in step 1. Where they have the choice, steps 3 and 4 move followers, and one replica of a
// partition.
//
// Equal inputs give equal plans. The time is at most proportional to replicas times brokers.
// The arguments must outlive the coroutine. Each partition's leader and size are read once.
Async<RebalancePlan> PlanRebalance(Slicer& slicer, const std::vector<TopicRef>& topics,
                                   const Brokers& brokers, const std::set<NodeId>& dead,
                                   LeaderLookup leader_of);

// The plan if no pin, disk, missing leader or absent broker were in the way.
Async<RebalancePlan> PlanUnhindered(Slicer& slicer, const std::vector<TopicRef>& topics,
                                    Brokers brokers, const std::set<NodeId>& dead);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_
