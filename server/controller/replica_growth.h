// The choice of brokers for the additional replicas of a higher replication factor.
#ifndef VARVE_SERVER_CONTROLLER_REPLICA_GROWTH_H_
#define VARVE_SERVER_CONTROLLER_REPLICA_GROWTH_H_

#include <cstddef>
#include <vector>

#include "server/controller/placement.h"
#include "server/controller/slicer.h"

namespace varve::server {

enum class Growth { kComplete, kLacksSpace, kLacksBrokers };

// Appends the least loaded brokers to `nodes` until there are `replicas`, and counts them.
Growth GrowReplicas(GroupId group, size_t replicas, std::vector<NodeId>* nodes, Brokers* brokers);

// The partitions of the topics that cannot get their due replicas, because no disk has space.
Async<std::vector<GroupId>> GrowthLackingSpace(Slicer& slicer, const std::vector<TopicRef>& topics,
                                               Brokers brokers);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_REPLICA_GROWTH_H_
