#include "server/cluster/rack_conditions.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/racks.h"

namespace varve::server {

void AddSharedRacks(const Catalogue& catalogue, const ClusterView& view,
                    std::vector<Condition>* out) {
  Racks racks;
  std::map<NodeId, std::string> names;
  for (const BrokerInfo& broker : view.brokers()) {
    if (view.LeavingFor(broker.node)) continue;
    racks.Add(broker.node, broker.rack);
    names[broker.node] = broker.rack;
  }
  if (racks.size() == names.size()) return;
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      const std::vector<NodeId> nodes = topic->partitions[i].nodes();
      const std::optional<NodeId> crowded = racks.FindCrowded(nodes);
      if (!crowded) continue;
      std::string cause =
          StrCat("rack \"", names[*crowded], "\" holds ", racks.CountBeside(*crowded, nodes),
                 " of ", nodes.size(), " replicas:");
      for (const NodeId node : nodes)
        if (racks.Of(node) == racks.Of(*crowded)) cause += StrCat(" node ", node);
      out->push_back({ConditionCode::kSharedRack, 0, std::move(cause), NodeId{},
                      topic->partitions[i].group, topic->name, PartitionId(i)});
    }
  }
}

void AddTwoReplicas(const Catalogue& catalogue, std::vector<Condition>* out) {
  const auto has_two = [](const PartitionPlacement& p) { return p.replicas.size() == 2; };
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name) || topic->promised_replication_factor > 2) continue;
    const auto& partitions = topic->partitions;
    const auto first = std::ranges::find_if(partitions, has_two);
    if (first == partitions.end()) continue;
    out->push_back({ConditionCode::kTwoReplicas, 0,
                    StrCat("topic \"", topic->name, "\" has two replicas in ",
                           std::ranges::count_if(partitions, has_two), " of its ",
                           partitions.size(), " partitions, and needs both for a majority"),
                    NodeId{}, first->group, topic->name,
                    PartitionId(static_cast<uint32_t>(first - partitions.begin()))});
  }
}

}  // namespace varve::server
