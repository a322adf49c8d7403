#include "client/cli/groups/group_output.h"

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"

namespace varve::cli {
namespace {

std::string StateName(GroupState state) {
  switch (state) {
    case GroupState::kEmpty:
      return "empty";
    case GroupState::kRebalancing:
      return "rebalancing";
    case GroupState::kStable:
      return "stable";
    case GroupState::kUnknown:
      break;
  }
  return "unknown";
}

std::string PartitionsText(const std::vector<TopicPartition>& partitions) {
  std::string text;
  std::string topic;
  for (const TopicPartition& partition : partitions) {
    if (partition.topic != topic) text += (text.empty() ? "" : " ") + partition.topic + "/";
    if (partition.topic == topic) text += ",";
    topic = partition.topic;
    text += std::to_string(partition.partition);
  }
  return text.empty() ? "-" : text;
}

Cell PartitionsCell(const std::vector<TopicPartition>& partitions) {
  return {EachAsJson(partitions, TopicPartitionJson), PartitionsText(partitions)};
}

Row GroupRow(const GroupSummary& group) {
  return {{"group", "GROUP", group.group},
          {"state", "STATE", StateName(group.state)},
          {"members", "MEMBERS", group.members},
          {"type", "TYPE", DashIfEmpty(group.type)}};
}

Row MemberRow(const GroupMember& member) {
  return {{"member", "MEMBER", member.member},
          {"client_id", "CLIENT", member.client_id},
          {"instance_id", member.instance_id},
          {"client_host", member.client_host},
          {"epoch", member.epoch},
          {"joined", FormatTime(member.joined_ms)},
          {"silent_ms", "SILENT", AgeCell(member.silent_ms)},
          {"topics", member.topics},
          {"pattern", member.pattern},
          {"assigned", "READS", PartitionsCell(member.assigned)},
          {"giving_up", "GIVES UP", PartitionsCell(member.giving_up)},
          {"awaited", "AWAITS", PartitionsCell(member.awaited)}};
}

Cell PendingCell(const GroupPartition& row) {
  if (!row.pending) return {nullptr, "-"};
  return {
      Json{{"offset", row.pending->offset}, {"transactional_id", row.pending->transactional_id}},
      std::to_string(row.pending->offset) + " in " + row.pending->transactional_id};
}

// Many members of a share group read each partition, so its table names none.
auto LagRows(const GroupDescription& group) {
  return [share = group.summary.type == "share"](const GroupPartition& row) -> Row {
    const bool committed = row.committed >= 0;
    const int64_t lag_ms = row.lag_ms.value_or(0);
    const Cell behind = ShownAs(lag_ms, AgeText(static_cast<uint64_t>(lag_ms)));
    return {{"topic", "TOPIC", row.partition.topic},
            {"partition", "PARTITION", row.partition.partition},
            {"committed", share ? "START" : "COMMITTED", NullUnless(committed, row.committed)},
            {"committed_at", kNoHeading, NullUnless(committed, TimeCell(row.committed_ms))},
            {"metadata", row.metadata},
            {"lag_records", "LAG",
             NullUnless(row.lag_records.has_value(), row.lag_records.value_or(0), "?")},
            {"lag_ms", "BEHIND", NullUnless(row.lag_ms.has_value(), behind, "?")},
            {"member", share ? kNoHeading : "MEMBER", NullIfEmpty(row.member)},
            {"pending", "PENDING", PendingCell(row), NeededIf{row.pending.has_value()}}};
  };
}

Row GroupSettingRow(const GroupSetting& setting) {
  return {{"name", "SETTING", setting.name},
          {"value", "VALUE", setting.value},
          {"source", "SOURCE", setting.is_default ? "default" : "group"}};
}

Row ResetRow(const OffsetResetResult& result) {
  const Status& status = result.status;
  return {{"topic", "TOPIC", result.partition.topic},
          {"partition", "PARTITION", result.partition.partition},
          {"former_offset", "FROM", NullUnless(result.former_offset >= 0, result.former_offset)},
          {"offset", "TO", NullUnless(status.ok(), result.offset)},
          {"error", "ERROR",
           NullUnless(!status.ok(), {status.reason(), std::string(status.message())}, "")}};
}

}  // namespace

std::string RenderGroupList(const std::vector<GroupSummary>& groups, OutputFormat format,
                            bool bold) {
  return RenderRows(groups, GroupRow, format, bold);
}

std::string RenderGroup(const GroupDescription& group, OutputFormat format, bool bold) {
  const GroupSummary& summary = group.summary;
  const bool has_letters = group.dead_letters > 0 || !group.dead_letter_topics.empty();
  Row facts = {{"group", "GROUP", summary.group},
               {"state", "state", StateName(summary.state)},
               {"type", "type", summary.type, NeededIf{!summary.type.empty()}},
               {"protocol_type", "protocol type", group.protocol_type,
                NeededIf{!group.protocol_type.empty()}},
               {"id", group.id},
               {"epoch", "epoch", group.epoch},
               {"assignor", "assignor", group.assignor},
               {"dead_letters", "dead letters", group.dead_letters, NeededIf{has_letters}},
               {"dead_letter_topics", group.dead_letter_topics}};
  for (const std::string& topic : group.dead_letter_topics)
    facts.emplace_back(kNoKey, "dead-letter topic", topic);
  if (format == OutputFormat::kTable)
    return FactsTable(facts, bold) + FurtherTable(group.members, MemberRow, bold) +
           FurtherTable(group.partitions, LagRows(group), bold);
  facts.emplace_back("members", RowsJson(group.members, MemberRow));
  facts.emplace_back("partitions", RowsJson(group.partitions, LagRows(group)));
  return RenderRow(std::move(facts), format, bold);
}

std::string RenderGroupLag(const GroupDescription& group, OutputFormat format, bool bold) {
  return RenderRows(group.partitions, LagRows(group), format, bold);
}

std::string RenderGroupSettings(const std::vector<GroupSetting>& settings, OutputFormat format,
                                bool bold) {
  return RenderRows(settings, GroupSettingRow, format, bold);
}

std::string RenderResets(const std::vector<OffsetResetResult>& results, OutputFormat format,
                         bool bold) {
  return RenderRows(results, ResetRow, format, bold);
}

}  // namespace varve::cli
