#include "server/controller/replica_growth.h"

#include <algorithm>

#include "server/cluster/placement_conditions.h"

namespace varve::server {

Growth GrowReplicas(GroupId group, size_t replicas, std::vector<NodeId>* nodes, Brokers* brokers) {
  while (nodes->size() < replicas) {
    const int64_t bytes = brokers->size_of(group);
    const auto node = brokers->LeastLoaded(*nodes, bytes, CopyPurpose::kRepair);
    if (!node) return brokers->HasSpare(*nodes) ? Growth::kLacksSpace : Growth::kLacksBrokers;
    brokers->Count(*node, 1, bytes);
    nodes->push_back(*node);
  }
  return Growth::kComplete;
}

// A topic grows as a whole, so all its partitions wait if one does not fit.
Async<std::vector<GroupId>> GrowthLackingSpace(Slicer& slicer, const std::vector<TopicRef>& topics,
                                               Brokers brokers) {
  const auto active = static_cast<size_t>(std::ranges::count_if(
      brokers.records, [&](const auto& each) { return brokers.IsActive(each.first); }));
  const Disks disks = brokers.disks;
  std::vector<GroupId> groups;
  for (const TopicRef& topic : topics) {
    co_await slicer.Spend(1);
    const size_t due = std::min(DueReplicas(*topic, active), active);
    if (due <= topic->replication_factor) continue;
    co_await slicer.Spend(topic->partitions.size() * active);
    brokers.disks = disks;
    brokers.CountTopic(*topic);
    const auto lacks_space = [&](const PartitionPlacement& placement) {
      std::vector<NodeId> nodes = placement.nodes();
      return GrowReplicas(placement.group, due, &nodes, &brokers) == Growth::kLacksSpace;
    };
    if (std::ranges::none_of(topic->partitions, lacks_space)) continue;
    for (const PartitionPlacement& placement : topic->partitions) groups.push_back(placement.group);
  }
  co_return groups;
}

}  // namespace varve::server
