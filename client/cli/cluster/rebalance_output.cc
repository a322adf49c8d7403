#include "client/cli/cluster/rebalance_output.h"

#include <algorithm>
#include <vector>

#include "client/cli/core/status_json.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

std::string NodeListText(const std::vector<uint32_t>& nodes) {
  std::string text;
  for (const uint32_t node : nodes) text += (text.empty() ? "" : ",") + std::to_string(node);
  return text;
}

Json RebalanceJson(const RebalanceStatus& status) {
  Json json = {{"automatic", status.automatic},
               {"running", status.running},
               {"active_moves", status.active_moves},
               {"planned_moves", status.planned_moves},
               {"pinned_partitions", status.pinned_partitions},
               {"brokers", Json::array()},
               {"moves", Json::array()},
               {"pinned", Json::array()}};
  for (const BrokerShare& broker : status.brokers) {
    json["brokers"].push_back({{"node", broker.node},
                               {"rack", broker.rack.empty() ? Json(nullptr) : Json(broker.rack)},
                               {"state", broker.state},
                               {"replicas", broker.replicas},
                               {"planned_replicas", broker.planned_replicas},
                               {"leaders", broker.leaders}});
  }
  for (const PartitionMove& move : status.moves) {
    json["moves"].push_back({{"topic", move.partition.topic},
                             {"partition", move.partition.partition},
                             {"from_nodes", move.from_nodes},
                             {"to_nodes", move.to_nodes},
                             {"reason", move.reason},
                             {"active", move.active}});
  }
  for (const TopicPartition& pinned : status.pinned)
    json["pinned"].push_back({{"topic", pinned.topic}, {"partition", pinned.partition}});
  return json;
}

std::string ShareTable(const RebalanceStatus& status, bool bold) {
  Table table({{"NODE", Align::kRight},
               {"RACK"},
               {"STATE"},
               {"LEADERS", Align::kRight},
               {"REPLICAS", Align::kRight},
               {"PLANNED", Align::kRight}});
  for (const BrokerShare& broker : status.brokers)
    table.AddRow({std::to_string(broker.node), broker.rack.empty() ? "-" : broker.rack,
                  broker.state, std::to_string(broker.leaders), std::to_string(broker.replicas),
                  std::to_string(broker.planned_replicas)});
  return table.Render(bold);
}

std::string MoreText(uint64_t all, size_t listed) {
  return all > listed ? "and " + std::to_string(all - listed) + " more\n" : "";
}

std::string MoveTable(const RebalanceStatus& status, size_t shown, bool bold) {
  const size_t listed = std::min(shown, status.moves.size());
  if (listed == 0) return "";
  Table table({{"TOPIC"}, {"PARTITION", Align::kRight}, {"FROM"}, {"TO"}, {"REASON"}, {"STATE"}});
  for (size_t i = 0; i < listed; ++i) {
    const PartitionMove& move = status.moves[i];
    table.AddRow({move.partition.topic, std::to_string(move.partition.partition),
                  NodeListText(move.from_nodes), NodeListText(move.to_nodes), move.reason,
                  move.active ? "moving" : "planned"});
  }
  return "\n" + table.Render(bold) + MoreText(status.active_moves + status.planned_moves, listed);
}

std::string PinTable(const RebalanceStatus& status, size_t shown, bool bold) {
  const size_t listed = std::min(shown, status.pinned.size());
  if (listed == 0) return "";
  Table table({{"PINNED TOPIC"}, {"PARTITION", Align::kRight}});
  for (size_t i = 0; i < listed; ++i)
    table.AddRow({status.pinned[i].topic, std::to_string(status.pinned[i].partition)});
  return "\n" + table.Render(bold) + MoreText(status.pinned_partitions, listed);
}

}  // namespace

std::string RebalanceProgressText(const RebalanceStatus& status) {
  if (status.active_moves + status.planned_moves == 0) return "no partition needs to move";
  return std::to_string(status.active_moves) +
         (status.active_moves == 1 ? " partition is" : " partitions are") + " moving, and " +
         std::to_string(status.planned_moves) + (status.planned_moves == 1 ? " is" : " are") +
         " waiting";
}

std::string RenderRebalance(const RebalanceStatus& status, size_t shown, OutputFormat format,
                            bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(RebalanceJson(status), 2);
  std::string text = ShareTable(status, bold) + MoveTable(status, shown, bold) +
                     PinTable(status, shown, bold) + "\n" + RebalanceProgressText(status) + "\n";
  if (!status.running && status.planned_moves > 0)
    text += "rebalance.auto is off; 'varve cluster rebalance' starts these moves\n";
  if (std::any_of(status.brokers.begin(), status.brokers.end(),
                  [](const BrokerShare& broker) { return broker.state == "leaving"; }))
    text += "a broker is leaving; the replicas are evened out once it has left\n";
  return text;
}

}  // namespace varve::cli
