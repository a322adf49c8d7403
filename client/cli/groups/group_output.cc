#include "client/cli/groups/group_output.h"

#include <algorithm>

#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/table.h"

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

Json SummaryJson(const GroupSummary& group) {
  Json json;
  json["group"] = group.group;
  json["state"] = StateName(group.state);
  json["members"] = group.members;
  json["type"] = group.type;
  return json;
}

Json MemberJson(const GroupMember& member) {
  Json json;
  json["member"] = member.member;
  json["client_id"] = member.client_id;
  json["instance_id"] = member.instance_id;
  json["client_host"] = member.client_host;
  json["epoch"] = member.epoch;
  json["joined"] = FormatTime(member.joined_ms);
  json["silent_ms"] = member.silent_ms;
  json["topics"] = member.topics;
  json["pattern"] = member.pattern;
  json["assigned"] = EachAsJson(member.assigned, TopicPartitionJson);
  json["giving_up"] = EachAsJson(member.giving_up, TopicPartitionJson);
  json["awaited"] = EachAsJson(member.awaited, TopicPartitionJson);
  return json;
}

Json PartitionJson(const GroupPartition& partition) {
  Json json;
  json["topic"] = partition.partition.topic;
  json["partition"] = partition.partition.partition;
  json["committed"] = partition.committed < 0 ? Json(nullptr) : Json(partition.committed);
  json["committed_at"] =
      partition.committed < 0 ? Json(nullptr) : Json(FormatTime(partition.committed_ms));
  json["metadata"] = partition.metadata;
  json["lag_records"] = OrNull(partition.lag_records);
  json["lag_ms"] = OrNull(partition.lag_ms);
  json["member"] = partition.member.empty() ? Json(nullptr) : Json(partition.member);
  json["pending"] = nullptr;
  if (partition.pending)
    json["pending"] = {{"offset", partition.pending->offset},
                       {"transactional_id", partition.pending->transactional_id}};
  return json;
}

Json ResetJson(const OffsetResetResult& result) {
  Json json;
  json["topic"] = result.partition.topic;
  json["partition"] = result.partition.partition;
  json["former_offset"] = result.former_offset < 0 ? Json(nullptr) : Json(result.former_offset);
  json["offset"] = result.status.ok() ? Json(result.offset) : Json(nullptr);
  json["error"] = result.status.ok() ? Json(nullptr) : Json(result.status.reason());
  return json;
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

// Many members of a share group read each partition, so its table names none.
std::string LagTable(const GroupDescription& group, bool bold) {
  const bool share = group.summary.type == "share";
  const bool any_pending =
      std::any_of(group.partitions.begin(), group.partitions.end(),
                  [](const GroupPartition& row) { return row.pending.has_value(); });
  std::vector<Table::Column> columns = {{"TOPIC"},
                                        {"PARTITION", Align::kRight},
                                        {share ? "START" : "COMMITTED", Align::kRight},
                                        {"LAG", Align::kRight},
                                        {"BEHIND", Align::kRight}};
  if (!share) columns.push_back({"MEMBER"});
  if (any_pending) columns.push_back({"PENDING"});
  Table table(std::move(columns));
  for (const GroupPartition& row : group.partitions) {
    std::vector<std::string> cells = {
        row.partition.topic, std::to_string(row.partition.partition),
        row.committed < 0 ? "-" : std::to_string(row.committed),
        row.lag_records ? std::to_string(*row.lag_records) : "?",
        row.lag_ms ? AgeText(static_cast<uint64_t>(*row.lag_ms)) : "?"};
    if (!share) cells.push_back(row.member.empty() ? "-" : row.member);
    if (any_pending)
      cells.push_back(row.pending ? std::to_string(row.pending->offset) + " in " +
                                        row.pending->transactional_id
                                  : "-");
    table.AddRow(std::move(cells));
  }
  return table.Render(bold);
}

}  // namespace

std::string RenderGroupList(const std::vector<GroupSummary>& groups, OutputFormat format,
                            bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(groups, SummaryJson), format);
  Table table({{"GROUP"}, {"STATE"}, {"MEMBERS", Align::kRight}, {"TYPE"}});
  for (const GroupSummary& group : groups)
    table.AddRow({group.group, StateName(group.state), std::to_string(group.members),
                  group.type.empty() ? "-" : group.type});
  return table.Render(bold);
}

std::string RenderGroup(const GroupDescription& group, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) {
    Json json = SummaryJson(group.summary);
    json["id"] = group.id;
    json["epoch"] = group.epoch;
    json["assignor"] = group.assignor;
    json["protocol_type"] = group.protocol_type;
    json["dead_letters"] = group.dead_letters;
    json["dead_letter_topics"] = group.dead_letter_topics;
    json["members"] = EachAsJson(group.members, MemberJson);
    json["partitions"] = EachAsJson(group.partitions, PartitionJson);
    return DumpObject(json, format);
  }
  Table facts({{"GROUP"}, {group.summary.group}});
  facts.AddRow({"state", StateName(group.summary.state)});
  if (!group.summary.type.empty()) facts.AddRow({"type", group.summary.type});
  if (!group.protocol_type.empty()) facts.AddRow({"protocol type", group.protocol_type});
  facts.AddRow({"epoch", std::to_string(group.epoch)});
  facts.AddRow({"assignor", group.assignor});
  if (group.dead_letters > 0 || !group.dead_letter_topics.empty())
    facts.AddRow({"dead letters", std::to_string(group.dead_letters)});
  for (const std::string& topic : group.dead_letter_topics)
    facts.AddRow({"dead-letter topic", topic});
  std::string text = facts.Render(bold);
  if (!group.members.empty()) {
    Table members(
        {{"MEMBER"}, {"CLIENT"}, {"SILENT", Align::kRight}, {"READS"}, {"GIVES UP"}, {"AWAITS"}});
    for (const GroupMember& member : group.members)
      members.AddRow({member.member, member.client_id, AgeText(member.silent_ms),
                      PartitionsText(member.assigned), PartitionsText(member.giving_up),
                      PartitionsText(member.awaited)});
    text += "\n" + members.Render(bold);
  }
  if (!group.partitions.empty()) text += "\n" + LagTable(group, bold);
  return text;
}

std::string RenderGroupLag(const GroupDescription& group, OutputFormat format, bool bold) {
  if (format == OutputFormat::kTable) return LagTable(group, bold);
  return DumpJson(EachAsJson(group.partitions, PartitionJson), format);
}

std::string RenderGroupSettings(const std::vector<GroupSetting>& settings, OutputFormat format,
                                bool bold) {
  Table table({{"SETTING"}, {"VALUE"}, {"SOURCE"}});
  std::vector<Json> objects;
  for (const GroupSetting& setting : settings) {
    const std::string source = setting.is_default ? "default" : "group";
    table.AddRow({setting.name, setting.value, source});
    objects.push_back({{"name", setting.name}, {"value", setting.value}, {"source", source}});
  }
  return format == OutputFormat::kTable ? table.Render(bold) : DumpJson(objects, format);
}

std::string RenderResets(const std::vector<OffsetResetResult>& results, OutputFormat format,
                         bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(results, ResetJson), format);
  Table table({{"TOPIC"},
               {"PARTITION", Align::kRight},
               {"FROM", Align::kRight},
               {"TO", Align::kRight},
               {"ERROR"}});
  for (const OffsetResetResult& result : results)
    table.AddRow({result.partition.topic, std::to_string(result.partition.partition),
                  result.former_offset < 0 ? "-" : std::to_string(result.former_offset),
                  result.status.ok() ? std::to_string(result.offset) : "-",
                  std::string(result.status.message())});
  return table.Render(bold);
}

}  // namespace varve::cli
