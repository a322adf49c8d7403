#include "server/cluster/rack_conditions.h"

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

}  // namespace varve::server
