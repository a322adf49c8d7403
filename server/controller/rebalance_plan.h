// The rebalancing plan: which replicas should move, as a pure function of the metadata.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_
#define VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_

#include <optional>
#include <set>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/api/rebalance_messages.h"
#include "server/cluster/catalogue.h"
#include "server/controller/placement.h"

namespace varve::server {

struct PlannedMove {
  GroupId group;
  std::vector<NodeId> from;
  std::vector<NodeId> to;  // a replica that stays keeps its position
  MoveReason reason = MoveReason::kBalance;
};

// The live leader of a partition, if it has one.
using LeaderLookup = absl::FunctionRef<std::optional<NodeId>(GroupId)>;

// Returns at most one move for each partition, the most urgent first. In order of priority, the
// plan
//
//   1. replaces the replicas on `dead` brokers,
//   2. spreads each partition over as many racks as possible,
//   3. evens out each topic's replicas over the live brokers, to a difference of one, and
//   4. evens out the totals, without the internal topics, in the same way.
//
// No step undoes an earlier one, so repeated planning ends with an empty plan. Steps 3 and 4 wait
// while a broker is leaving. Pinned partitions and those without a leader never move, and those
// that are moving or have a replica on a silent broker take part only in step 1. Where they have
// the choice, steps 3 and 4 move followers, and one replica of a partition.
//
// Equal inputs give equal plans. The time is at most proportional to replicas times brokers.
std::vector<PlannedMove> PlanRebalance(const std::vector<TopicRef>& topics, const Brokers& brokers,
                                       const std::set<NodeId>& dead, LeaderLookup leader_of);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCE_PLAN_H_
