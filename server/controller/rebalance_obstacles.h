// What holds rebalancing up, in sentences for an operator. They name no topic.
#ifndef VARVE_SERVER_CONTROLLER_REBALANCE_OBSTACLES_H_
#define VARVE_SERVER_CONTROLLER_REBALANCE_OBSTACLES_H_

#include <set>
#include <string>
#include <vector>

#include "server/controller/rebalance_plan.h"

namespace varve::server {

class Catalogue;

// Why moves in progress cannot end.
std::vector<std::string> ObstaclesOfMoves(const Catalogue& catalogue, const Brokers& brokers,
                                          LeaderLookup leader_of);

// Why the cluster is not balanced although the plan for `topics` is empty. It costs as much as a
// plan.
Async<std::vector<std::string>> ObstaclesOfBalance(
    Slicer& slicer, const std::vector<TopicRef>& topics, const Catalogue& catalogue,
    const Brokers& brokers, const std::set<NodeId>& dead, LeaderLookup leader_of);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REBALANCE_OBSTACLES_H_
