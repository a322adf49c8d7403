#include "client/cli/cluster/rebalance_output.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

Cell DiskUseCell(uint64_t used, uint64_t total) {
  if (total == 0) return ShownAs(used, "-");
  return ShownAs(used,
                 Fixed(100 * static_cast<double>(used) / static_cast<double>(total), 0) + " %");
}

Row BrokerShareRow(const BrokerShare& broker) {
  const uint64_t total = broker.disk_total_bytes;
  return {{"node", "NODE", broker.node},
          {"rack", "RACK", NullIfEmpty(broker.rack)},
          {"state", "STATE", broker.state},
          {"leaders", "LEADERS", broker.leaders},
          {"replicas", "REPLICAS", broker.replicas},
          {"planned_replicas", "PLANNED", broker.planned_replicas},
          {"disk_total_bytes", "DISK", DashUnless(total != 0, SizeCell(total))},
          {"disk_used_bytes", "USED", DiskUseCell(broker.disk_used_bytes, total)},
          {"planned_disk_used_bytes", "PLANNED USE",
           DiskUseCell(broker.planned_disk_used_bytes, total)},
          {"leader_bytes_per_second", "LEADER TRAFFIC",
           DashUnless(total != 0, ByteRateCell(broker.leader_bytes_per_second))}};
}

Row PartitionMoveRow(const PartitionMove& move) {
  return {{"topic", "TOPIC", move.partition.topic},
          {"partition", "PARTITION", move.partition.partition},
          {"from_nodes", "FROM", {move.from_nodes, absl::StrJoin(move.from_nodes, ",")}},
          {"to_nodes", "TO", {move.to_nodes, absl::StrJoin(move.to_nodes, ",")}},
          {"reason", "REASON", move.reason},
          {"active", "STATE", ShownAs(move.active, move.active ? "moving" : "planned")},
          {"bytes", "SIZE", SizeCell(move.bytes)},
          {"copied_bytes", "COPIED", DashUnless(move.active, SizeCell(move.copied_bytes))}};
}

Row PinRow(const TopicPartition& pinned) {
  return {{"topic", "PINNED TOPIC", pinned.topic}, {"partition", "PARTITION", pinned.partition}};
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
          {"brokers", RowsJson(progress.brokers, BrokerShareRow)},
          {"moves", RowsJson(progress.moves, PartitionMoveRow)},
          {"pinned", RowsJson(progress.pinned, PinRow)}};
}

// `listed` are the first of `all` items.
template <class Items, class RowOf>
std::string ShortenedTable(const Items& listed, uint64_t all, const RowOf& row_of, bool bold) {
  const bool more = !listed.empty() && all > listed.size();
  return FurtherTable(listed, row_of, bold) +
         (more ? StrCat("and ", all - listed.size(), " more\n") : "");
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
  const uint64_t moves = progress.active_moves + progress.planned_moves;
  return RowsTable(progress.brokers, BrokerShareRow, bold) +
         ShortenedTable(FirstOf(progress.moves, shown), moves, PartitionMoveRow, bold) +
         ShortenedTable(FirstOf(progress.pinned, shown), progress.pinned_partitions, PinRow, bold) +
         "\n" + summary + "\n" + RebalanceRemarks(progress);
}

}  // namespace varve::cli
