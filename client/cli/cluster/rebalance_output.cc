#include "client/cli/cluster/rebalance_output.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/strings.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

Json BrokerShareJson(const BrokerShare& broker) {
  return {{"node", broker.node},
          {"rack", broker.rack.empty() ? Json(nullptr) : Json(broker.rack)},
          {"state", broker.state},
          {"replicas", broker.replicas},
          {"planned_replicas", broker.planned_replicas},
          {"leaders", broker.leaders},
          {"disk_total_bytes", broker.disk_total_bytes},
          {"disk_used_bytes", broker.disk_used_bytes},
          {"planned_disk_used_bytes", broker.planned_disk_used_bytes},
          {"leader_bytes_per_second", broker.leader_bytes_per_second}};
}

Json PartitionMoveJson(const PartitionMove& move) {
  return {{"topic", move.partition.topic}, {"partition", move.partition.partition},
          {"from_nodes", move.from_nodes}, {"to_nodes", move.to_nodes},
          {"reason", move.reason},         {"active", move.active},
          {"bytes", move.bytes},           {"copied_bytes", move.copied_bytes}};
}

Json RebalanceJson(const RebalanceStatus& progress) {
  return {{"automatic", progress.automatic},
          {"running", progress.running},
          {"paused", progress.paused},
          {"rate", progress.rate},
          {"max_disk_use", progress.max_disk_use},
          {"active_moves", progress.active_moves},
          {"planned_moves", progress.planned_moves},
          {"waiting_repairs", progress.waiting_repairs},
          {"obstacles", progress.obstacles},
          {"copied_bytes", progress.copied_bytes},
          {"remaining_bytes", progress.remaining_bytes},
          {"remaining_seconds", OrNull(progress.remaining_seconds)},
          {"pinned_partitions", progress.pinned_partitions},
          {"brokers", EachAsJson(progress.brokers, BrokerShareJson)},
          {"moves", EachAsJson(progress.moves, PartitionMoveJson)},
          {"pinned", EachAsJson(progress.pinned, TopicPartitionJson)}};
}

std::string DiskUseText(uint64_t used, uint64_t total) {
  if (total == 0) return "-";
  return Fixed(100 * static_cast<double>(used) / static_cast<double>(total), 0) + " %";
}

std::string ShareTable(const RebalanceStatus& progress, bool bold) {
  Table table({{"NODE", Align::kRight},
               {"RACK"},
               {"STATE"},
               {"LEADERS", Align::kRight},
               {"REPLICAS", Align::kRight},
               {"PLANNED", Align::kRight},
               {"DISK", Align::kRight},
               {"USED", Align::kRight},
               {"PLANNED USE", Align::kRight},
               {"LEADER TRAFFIC", Align::kRight}});
  for (const BrokerShare& broker : progress.brokers) {
    const uint64_t total = broker.disk_total_bytes;
    table.AddRow({std::to_string(broker.node), broker.rack.empty() ? "-" : broker.rack,
                  broker.state, std::to_string(broker.leaders), std::to_string(broker.replicas),
                  std::to_string(broker.planned_replicas), total == 0 ? "-" : HumanSize(total),
                  DiskUseText(broker.disk_used_bytes, total),
                  DiskUseText(broker.planned_disk_used_bytes, total),
                  total == 0 ? "-" : HumanSize(broker.leader_bytes_per_second) + "/s"});
  }
  return table.Render(bold);
}

std::string MoreText(uint64_t all, size_t listed) {
  return all > listed ? "and " + std::to_string(all - listed) + " more\n" : "";
}

std::string MoveTable(const RebalanceStatus& progress, size_t shown, bool bold) {
  const size_t listed = std::min(shown, progress.moves.size());
  if (listed == 0) return "";
  Table table({{"TOPIC"},
               {"PARTITION", Align::kRight},
               {"FROM"},
               {"TO"},
               {"REASON"},
               {"STATE"},
               {"SIZE", Align::kRight},
               {"COPIED", Align::kRight}});
  for (size_t i = 0; i < listed; ++i) {
    const PartitionMove& move = progress.moves[i];
    table.AddRow({move.partition.topic, std::to_string(move.partition.partition),
                  absl::StrJoin(move.from_nodes, ","), absl::StrJoin(move.to_nodes, ","),
                  move.reason, move.active ? "moving" : "planned", HumanSize(move.bytes),
                  move.active ? HumanSize(move.copied_bytes) : "-"});
  }
  return "\n" + table.Render(bold) +
         MoreText(progress.active_moves + progress.planned_moves, listed);
}

std::string PinTable(const RebalanceStatus& status, size_t shown, bool bold) {
  const size_t listed = std::min(shown, status.pinned.size());
  if (listed == 0) return "";
  Table table({{"PINNED TOPIC"}, {"PARTITION", Align::kRight}});
  for (size_t i = 0; i < listed; ++i)
    table.AddRow({status.pinned[i].topic, std::to_string(status.pinned[i].partition)});
  return "\n" + table.Render(bold) + MoreText(status.pinned_partitions, listed);
}

std::string WaitingRepairsText(uint64_t partitions) {
  return StrCat("the repair of ", CountText(partitions, "partition"), " waits for disk space");
}

std::string RebalanceRemarks(const RebalanceStatus& progress) {
  std::string text;
  for (const std::string& obstacle : progress.obstacles) text += obstacle + "\n";
  if (progress.paused) {
    text += "rebalancing is paused; 'varve cluster rebalance --resume' continues it\n";
  } else if (!progress.running && progress.planned_moves > 0) {
    text += "rebalance.auto is off; 'varve cluster rebalance' starts these moves\n";
  }
  if (progress.waiting_repairs > 0) text += WaitingRepairsText(progress.waiting_repairs) + "\n";
  if (progress.rate != 0)
    text += "a broker receives at most " + HumanSize(progress.rate) + "/s for moves\n";
  if (progress.max_disk_use != 0)
    text += StrCat("no move fills a disk beyond ", progress.max_disk_use, " %\n");
  if (std::ranges::count(progress.brokers, "leaving", &BrokerShare::state) > 0)
    text += "a broker is leaving; the replicas are evened out once it has left\n";
  return text;
}

}  // namespace

std::string RebalanceBytesText(const RebalanceStatus& progress) {
  if (progress.remaining_bytes == 0) return "";
  std::string text = HumanSize(progress.copied_bytes) + " of " +
                     HumanSize(progress.copied_bytes + progress.remaining_bytes) + " copied";
  if (progress.remaining_seconds && !progress.paused)
    text +=
        ", about " + AgeText(1000 * std::max<uint64_t>(*progress.remaining_seconds, 1)) + " left";
  return text;
}

std::string RebalanceProgressText(const RebalanceStatus& progress) {
  if (progress.active_moves + progress.planned_moves == 0)
    return progress.waiting_repairs > 0 ? "no partition can move" : "no partition needs to move";
  const std::string bytes = RebalanceBytesText(progress);
  return StrCat(progress.active_moves,
                progress.active_moves == 1 ? " partition is" : " partitions are", " moving, and ",
                progress.planned_moves, progress.planned_moves == 1 ? " is" : " are", " waiting",
                bytes.empty() ? "" : "; ", bytes);
}

Status RebalanceObstacle(const RebalanceStatus& progress) {
  if (progress.paused)
    return LocalError("rebalancing is paused", 0, "Run 'varve cluster rebalance --resume'.");
  if (progress.waiting_repairs == 0) return Status();
  return LocalError(WaitingRepairsText(progress.waiting_repairs), 0,
                    "Add a broker, grow a disk, delete records, or raise the limit with 'varve "
                    "cluster rebalance --max-disk-use'.");
}

std::string RenderRebalance(const RebalanceStatus& progress, size_t shown, OutputFormat format,
                            bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(RebalanceJson(progress), 2);
  const bool stuck =
      !progress.obstacles.empty() && progress.active_moves + progress.planned_moves == 0;
  const std::string summary = stuck ? "no partition can move" : RebalanceProgressText(progress);
  return ShareTable(progress, bold) + MoveTable(progress, shown, bold) +
         PinTable(progress, shown, bold) + "\n" + summary + "\n" + RebalanceRemarks(progress);
}

}  // namespace varve::cli
