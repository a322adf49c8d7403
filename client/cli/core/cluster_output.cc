#include "client/cli/core/cluster_output.h"

#include <algorithm>
#include <map>

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

std::string SyncText(const ReplicaStatus& replica) {
  if (replica.membership == "missing") return "missing";
  // Only voters count as in sync, and a broker beyond the metadata's voters stays a learner.
  const bool caught_up =
      replica.membership == "learner" && replica.live && replica.lag_entries == 0;
  std::string text = replica.state == "leader" ? "leader"
                     : replica.in_sync         ? "in sync"
                     : caught_up               ? "caught up"
                     : replica.live            ? "behind"
                                               : "unresponsive";
  if (replica.membership != "voter") text += " " + replica.membership;
  return text;
}

// A replica as the leader knows it.
Row ReplicaRow(const ReplicaStatus& replica) {
  return {{"node", "NODE", replica.node},
          {"epoch", "EPOCH", replica.epoch},
          {"membership", "MEMBER", replica.membership},
          {"state", "STATE", replica.state},
          {"live", replica.live},
          {"in_sync", "SYNC", ShownAs(replica.in_sync, SyncText(replica))},
          {"match_index", "MATCH", replica.match_index},
          {"commit_index", "COMMIT", replica.commit_index},
          {"lag_entries", "LAG", replica.lag_entries},
          {"lag_bytes", "LAG SIZE", SizeCell(replica.lag_bytes)},
          {"behind_ms", "BEHIND", AgeCell(replica.behind_ms)},
          {"stalled_ms", replica.stalled_ms},
          {"full", replica.full}};
}

// What a replica says of itself.
Row OwnRow(const PartitionStatus& own) {
  return {{"node", "ANSWERED BY", own.node},
          {"epoch", own.epoch},
          {"role", "ROLE", own.role},
          {"term", "TERM", own.term},
          {"leader_node", "FOLLOWS", NodeCell(own.leader_node)},
          {"log_start", "START", own.log_start},
          {"high_watermark", "HIGH WATERMARK", own.high_watermark},
          {"log_end", "END", own.log_end},
          {"commit_index", own.commit_index},
          {"durable_index", "DURABLE", own.durable_index},
          {"last_index", "LAST", own.last_index},
          {"size_bytes", own.size_bytes},
          {"damaged_ranges", "DAMAGED", own.damaged_ranges}};
}

Row PartitionViewRow(const PartitionView& partition) {
  const bool led = !partition.leaderless();
  const PartitionStatus none;
  const PartitionStatus& leader = led ? *partition.leader() : none;
  const bool held = led && leader.holding_producer_id >= 0;
  const auto known = [led](Cell cell) { return NullUnless(led, std::move(cell)); };
  return {{"topic", "TOPIC", partition.topic},
          {"partition", "PARTITION", partition.placed.partition},
          {"group_id", partition.placed.group_id},
          {"leader_node", "LEADER", known(leader.node)},
          {"leader_epoch", "EPOCH", known(leader.term)},
          {"serving", led && leader.serving},
          {"under_replicated", partition.under_replicated()},
          {"replica_nodes", partition.placed.replica_nodes},
          {"log_start", "START", known(leader.log_start)},
          {"high_watermark", "END", known(leader.high_watermark)},
          {"log_end", kNoHeading, known(leader.log_end)},
          {"size_bytes", kNoHeading, known(leader.size_bytes)},
          {"local_start", kNoHeading, known(leader.local_start)},
          {"remote_bytes", kNoHeading, known(leader.remote_bytes)},
          {"configuration_change", kNoHeading, known(leader.configuration_change)},
          {"last_stable_offset", kNoHeading,
           NullUnless(led && leader.last_stable_offset >= 0, leader.last_stable_offset)},
          {"holding_producer_id", kNoHeading, NullUnless(held, leader.holding_producer_id)},
          {"holding_producer_epoch", kNoHeading, NullUnless(held, leader.holding_producer_epoch)},
          {kNoKey, "REPLICAS", ReplicasText(partition)},
          {kNoKey, "MARKS", MarksText(partition)}};
}

Row PeerRow(const PeerStatus& peer) {
  const Cell ahead = ShownAs(peer.clock_ahead_ms, std::to_string(peer.clock_ahead_ms) + " ms");
  return {
      {"node", "PEER", peer.node},
      {"address", "ADDRESS", peer.address},
      {"live", "LIVE", peer.live},
      {"silent_ms", "SILENT", NullUnless(peer.heard, AgeCell(peer.silent_ms), "no contact yet")},
      {"clock_ahead_ms", "CLOCK AHEAD", NullUnless(peer.heard, ahead)}};
}

std::string ConditionsText(const std::vector<Condition>& conditions) {
  if (conditions.empty()) return "none";
  std::map<std::string, size_t> counts;
  for (const Condition& condition : conditions) ++counts[condition.code];
  std::string text;
  for (const auto& [code, count] : counts)
    text += (text.empty() ? "" : ", ") + std::to_string(count) + " " + code;
  return text + "; see varve doctor";
}

// A broker that joined between two requests has the defaults.
BrokerRegistration MemberOf(const std::vector<BrokerRegistration>& members, uint32_t node) {
  const auto at = std::ranges::find(members, node, &BrokerRegistration::node);
  return at == members.end() ? BrokerRegistration() : *at;
}

// What follows a broker's state.
std::string MemberText(const BrokerRegistration& member) {
  return std::string(member.leaving ? ", leaving" : "") +
         (member.maintenance ? ", maintenance" : "");
}

// Appends the columns of an answer. If there was none, the JSON has an error in their place.
void AppendAnswer(Row& row, const Status& status, Row answer) {
  row.emplace_back("answered", status.ok());
  if (!status.ok()) {
    row.emplace_back("error", Json{{"reason", status.reason()}, {"message", status.message()}});
    for (Column& column : answer) {
      column.key = kNoKey;
      column.cell.text = "-";
    }
  }
  AppendColumns(row, std::move(answer));
}

Row BrokerRow(const BrokerStatus& broker, const BrokerRegistration& member, bool controller,
              bool shows_registration) {
  const std::string state =
      broker.status.ok() ? broker.state + (controller ? ", controller" : "") : "does not answer";
  Row row = {{"node", "NODE", broker.node},
             {"address", "ADDRESS", broker.address},
             {kNoKey, "STATE", state + MemberText(member)}};
  AppendAnswer(row, broker.status,
               {{"peer_address", broker.peer_address},
                {"state", broker.state},
                {"leaders", "LEADERS", broker.leaders},
                {"replicas", "REPLICAS", broker.replicas},
                {"data_bytes", "SIZE", SizeCell(broker.data_bytes)},
                {"directory_id", broker.directory_id},
                {"directory_state", "DISK", broker.directory_state},
                {"uptime_ms", "UP", AgeCell(broker.uptime_ms)},
                {"process_epoch", broker.process_epoch},
                {"version", "VERSION", broker.version},
                {"controller_node", NodeJson(broker.controller_node)},
                {"conditions_total", "CONDITIONS", broker.conditions_total}});
  const bool registered = member.node != 0;
  const auto key = [registered](std::string_view name) { return registered ? name : kNoKey; };
  const NeededIf shown{shows_registration};
  AppendColumns(row, {{key("max_feature_level"), "MAX LEVEL",
                       NullUnless(registered, member.max_feature_level), shown},
                      {key("rack"), "RACK", NullIfEmpty(member.rack), shown},
                      {key("leaving"), member.leaving},
                      {key("maintenance"), member.maintenance}});
  return row;
}

auto BrokerRows(const ClusterStatus& cluster, const std::vector<BrokerRegistration>& members,
                bool shows_registration) {
  return [&cluster, &members, shows_registration](const BrokerStatus& broker) {
    return BrokerRow(broker, MemberOf(members, broker.node), broker.node == cluster.controller_node,
                     shows_registration);
  };
}

Json MetadataJson(const PartitionReport& metadata) {
  PartitionView view;
  view.placed.group_id = metadata.group_id;
  view.report = metadata;
  Json json = PartitionViewJson(view);
  json.erase("topic");
  json.erase("replica_nodes");
  return json;
}

Row ReachedRow(const ReachedCluster& reached) {
  const ClusterStatus none;
  const ClusterStatus& cluster = reached.cluster.ok() ? *reached.cluster : none;
  Row row = {{"server", "SERVER", reached.server},
             {kNoKey, "CLUSTER", reached.cluster.ok() ? cluster.cluster_id : "does not answer"}};
  AppendAnswer(row, reached.cluster.status(),
               {{"cluster_id", cluster.cluster_id},
                {"broker_count", "BROKERS", cluster.brokers.size()},
                {"controller_node", "CONTROLLER", NodeCell(cluster.controller_node)},
                {"healthy", "HEALTHY", cluster.conditions.empty()}});
  return row;
}

}  // namespace

Json BrokerJson(const BrokerStatus& broker) { return RowJson(BrokerRow(broker, {}, false, false)); }

Json PartitionViewJson(const PartitionView& partition) {
  Json json = RowJson(PartitionViewRow(partition));
  json["replicas"] = Json::array();
  if (!partition.leaderless())
    json["replicas"] = RowsJson(partition.leader()->replicas, ReplicaRow);
  json["reported_by"] = RowsJson(partition.report.replicas, OwnRow);
  return json;
}

std::string SubjectText(const Condition& condition) {
  std::string text;
  if (!condition.topic.empty()) {
    text = condition.topic + "/" + std::to_string(condition.partition);
  } else if (condition.group_id != 0) {
    text = "metadata";
  }
  if (condition.node != 0)
    text += (text.empty() ? "" : ", ") + ("node " + std::to_string(condition.node));
  return text;
}

std::string AgeText(uint64_t ms) {
  constexpr std::pair<uint64_t, const char*> kUnits[] = {
      {86'400'000, " d"}, {3'600'000, " h"}, {60'000, " min"}, {1'000, " s"}};
  for (const auto& [unit, name] : kUnits)
    if (ms >= 2 * unit || (unit == 1'000 && ms >= unit)) return std::to_string(ms / unit) + name;
  return std::to_string(ms) + " ms";
}

std::vector<PartitionView> JoinPartitions(const std::vector<TopicDescription>& topics,
                                          const PartitionSurvey& survey) {
  std::map<std::pair<std::string, uint32_t>, const PartitionReport*> reports;
  for (const PartitionReport& report : survey.partitions)
    reports[{report.topic, report.partition}] = &report;
  std::vector<PartitionView> out;
  for (const TopicDescription& topic : topics) {
    for (const PartitionDescription& partition : topic.partitions) {
      PartitionView& view = out.emplace_back();
      view.topic = topic.name;
      view.placed = partition;
      const auto at = reports.find({topic.name, partition.partition});
      if (at != reports.end()) view.report = *at->second;
    }
  }
  return out;
}

std::string ReplicasText(const PartitionView& partition) {
  const PartitionStatus* leader = partition.leader();
  std::string text;
  if (leader == nullptr) {
    std::vector<uint32_t> nodes = partition.placed.replica_nodes;
    std::sort(nodes.begin(), nodes.end());
    for (const uint32_t node : nodes) {
      const auto own =
          std::find_if(partition.report.replicas.begin(), partition.report.replicas.end(),
                       [&](const PartitionStatus& p) { return p.node == node; });
      text += (text.empty() ? "" : ", ") + std::to_string(node) + " " +
              (own == partition.report.replicas.end() ? "unresponsive" : own->role);
    }
    return text;
  }
  for (const ReplicaStatus& replica : leader->replicas) {
    text += (text.empty() ? "" : ", ") + std::to_string(replica.node) + " " + SyncText(replica);
    if (replica.lag_entries > 0 && !replica.in_sync)
      text += " -" + std::to_string(replica.lag_entries) + " " + replica.state;
  }
  return text;
}

std::string MarksText(const PartitionView& partition) {
  const PartitionStatus* leader = partition.leader();
  if (leader == nullptr) return "leaderless";
  std::string text;
  const auto add = [&](const std::string& mark) { text += (text.empty() ? "" : ", ") + mark; };
  if (!leader->serving) add("not serving");
  if (leader->under_replicated) add("under-replicated");
  if (leader->configuration_change != "none") add(leader->configuration_change);
  for (const PartitionStatus& own : partition.report.replicas) {
    if (own.role == "suspect") add("suspect on " + std::to_string(own.node));
    if (own.damaged_ranges > 0) add("damaged on " + std::to_string(own.node));
  }
  return text;
}

std::string RenderClusterList(const std::vector<ReachedCluster>& reached, OutputFormat format,
                              bool bold) {
  return RenderRows(reached, ReachedRow, format, bold);
}

std::string RenderCluster(const ClusterStatus& cluster, const PartitionReport& metadata,
                          const std::vector<PartitionView>& partitions, OutputFormat format,
                          bool bold, const std::vector<BrokerRegistration>& members) {
  const auto leaderless = std::ranges::count_if(partitions, &PartitionView::leaderless);
  const auto under = std::ranges::count_if(partitions, &PartitionView::under_replicated);
  const auto broker_row = BrokerRows(cluster, members, !members.empty());
  const uint32_t controller = cluster.controller_node;
  const Json counts = {
      {"total", partitions.size()}, {"leaderless", leaderless}, {"under_replicated", under}};
  const Row facts = {
      {"cluster_id", "CLUSTER", cluster.cluster_id},
      {"controller_node", "controller",
       NullUnless(controller != 0, ShownAs(controller, StrCat("node ", controller)), "unknown")},
      {"feature_level", "feature level", cluster.feature_level},
      {"brokers", RowsJson(cluster.brokers, broker_row)},
      {"partitions", "partitions", {counts, StrCat(partitions.size())}},
      {kNoKey, "leaderless", leaderless},
      {kNoKey, "under-replicated", under},
      {"metadata", MetadataJson(metadata)},
      {"conditions",
       "conditions",
       {EachAsJson(cluster.conditions, ConditionJson), ConditionsText(cluster.conditions)}}};
  if (format != OutputFormat::kTable) return DumpObject(RowJson(facts), format);
  std::string text = FactsTable(facts, bold) + "\n" + RowsTable(cluster.brokers, broker_row, bold);
  if (const PartitionStatus* leader = metadata.leader(); leader != nullptr)
    text += "\nmetadata group, term " + std::to_string(leader->term) + "\n" +
            RowsTable(leader->replicas, ReplicaRow, bold);
  return text;
}

std::string RenderBrokerList(const ClusterStatus& cluster, OutputFormat format, bool bold,
                             const std::vector<BrokerRegistration>& members) {
  return RenderRows(cluster.brokers, BrokerRows(cluster, members, false), format, bold);
}

std::string RenderBroker(const ClusterStatus& cluster, const BrokerStatus& broker,
                         OutputFormat format, bool bold,
                         const std::vector<BrokerRegistration>& members) {
  if (format != OutputFormat::kTable) {
    Json json = RowJson(BrokerRows(cluster, members, false)(broker));
    if (broker.status.ok()) {
      json["peers"] = RowsJson(broker.peers, PeerRow);
      json["conditions"] = EachAsJson(broker.conditions, ConditionJson);
    }
    return DumpObject(json, format);
  }
  Table facts({{"BROKER"}, {std::to_string(broker.node)}});
  facts.AddRow({"address", broker.address});
  if (!broker.status.ok()) {
    facts.AddRow({"state", "does not answer: " + std::string(broker.status.message())});
    return facts.Render(bold);
  }
  facts.AddRow({"peer address", broker.peer_address.empty() ? "-" : broker.peer_address});
  facts.AddRow({"state", broker.state + MemberText(MemberOf(members, broker.node))});
  facts.AddRow({"controller", broker.node == cluster.controller_node ? "yes" : "no"});
  facts.AddRow({"version", broker.version});
  facts.AddRow({"up", AgeText(broker.uptime_ms)});
  facts.AddRow({"process epoch", std::to_string(broker.process_epoch)});
  facts.AddRow({"data directory", broker.directory_id + ", " + broker.directory_state});
  facts.AddRow({"leaders", std::to_string(broker.leaders)});
  facts.AddRow({"replicas", std::to_string(broker.replicas)});
  facts.AddRow({"size", HumanSize(broker.data_bytes)});
  facts.AddRow({"conditions", ConditionsText(broker.conditions)});
  return facts.Render(bold) + FurtherTable(broker.peers, PeerRow, bold);
}

std::string RenderPartitionList(const std::vector<PartitionView>& partitions, OutputFormat format,
                                bool bold) {
  if (format == OutputFormat::kTable) return RowsTable(partitions, PartitionViewRow, bold);
  return DumpJson(EachAsJson(partitions, PartitionViewJson), format);
}

std::string RenderPartition(const PartitionView& partition, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) return DumpObject(PartitionViewJson(partition), format);
  const PartitionStatus* leader = partition.leader();
  Table facts(
      {{"PARTITION"}, {partition.topic + "/" + std::to_string(partition.placed.partition)}});
  facts.AddRow({"group", std::to_string(partition.placed.group_id)});
  facts.AddRow({"leader", leader == nullptr ? "none" : "node " + std::to_string(leader->node)});
  if (leader != nullptr) {
    facts.AddRow({"leader epoch", std::to_string(leader->term)});
    facts.AddRow({"log start", std::to_string(leader->log_start)});
    facts.AddRow({"high watermark", std::to_string(leader->high_watermark)});
    if (leader->holding_producer_id >= 0)
      facts.AddRow({"last stable offset",
                    std::to_string(leader->last_stable_offset) + ", held by producer " +
                        std::to_string(leader->holding_producer_id) + "; see varve txn list"});
    facts.AddRow({"log end", std::to_string(leader->log_end)});
    facts.AddRow({"size", HumanSize(leader->size_bytes)});
    if (leader->remote_bytes > 0) {
      facts.AddRow({"local start", std::to_string(leader->local_start)});
      facts.AddRow({"remote size", HumanSize(leader->remote_bytes)});
    }
    facts.AddRow({"configuration change", leader->configuration_change});
  }
  const std::string marks = MarksText(partition);
  facts.AddRow({"marks", marks.empty() ? "none" : marks});
  std::string text = facts.Render(bold);
  if (leader != nullptr) text += "\n" + RowsTable(leader->replicas, ReplicaRow, bold);
  return text + FurtherTable(partition.report.replicas, OwnRow, bold);
}

}  // namespace varve::cli
