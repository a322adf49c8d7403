#include "client/cli/topics/topic_output.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

// The partition's leader knows better than the broker that answered about the topic.
void AddLeadersView(const PartitionView& view, Json* json) {
  const Json all = PartitionViewJson(view);
  if (view.leader() != nullptr)
    for (const char* known :
         {"leader_node", "leader_epoch", "log_start", "high_watermark", "size_bytes"})
      (*json)[known] = all[known];
  for (const char* more : {"log_end", "serving", "under_replicated", "configuration_change",
                           "replicas", "reported_by", "local_start", "remote_bytes"})
    (*json)[more] = all[more];
}

// A broker without a replica reports zeros. No log has the size 0, since even its header counts.
bool HasLogFigures(const PartitionDescription& partition) {
  return partition.size_bytes > 0 || partition.high_watermark > 0;
}

Json PartitionJson(const PartitionDescription& partition) {
  Json json;
  json["partition"] = partition.partition;
  json["group_id"] = partition.group_id;
  json["leader_node"] = partition.leader_node == 0 ? Json(nullptr) : Json(partition.leader_node);
  json["leader_epoch"] = partition.leader_epoch;
  json["replica_nodes"] = partition.replica_nodes;
  json["log_start"] = partition.log_start;
  json["high_watermark"] = partition.high_watermark;
  json["size_bytes"] = partition.size_bytes;
  if (!HasLogFigures(partition))
    for (const char* unknown : {"log_start", "high_watermark", "size_bytes"})
      json[unknown] = nullptr;
  return json;
}

Json TopicJson(const TopicDescription& topic, bool with_partitions, const PartitionSurvey* survey) {
  Json json;
  json["name"] = topic.name;
  json["id"] = topic.id;
  json["partition_count"] = topic.partition_count;
  json["replication_factor"] = topic.replication_factor;
  if (!topic.state.empty()) json["state"] = topic.state;  // brokers leave it out of lists
  json["created"] = FormatTime(topic.created_ms);
  json["max_batch_bytes"] = topic.settings.max_batch_bytes;
  json["segment_bytes"] = topic.settings.segment_bytes;
  if (!with_partitions) return json;
  json["settings"] = Json::object();
  for (const TopicSetting& setting : topic.named_settings)
    json["settings"][setting.name] = setting.value;
  json["partitions"] = EachAsJson(topic.partitions, PartitionJson);
  if (survey == nullptr) return json;
  const std::vector<PartitionView> views = JoinPartitions({topic}, *survey);
  for (size_t i = 0; i < views.size(); ++i) AddLeadersView(views[i], &json["partitions"][i]);
  return json;
}

std::string RenderJson(const std::vector<TopicDescription>& topics, OutputFormat format,
                       bool with_partitions, const PartitionSurvey* survey) {
  const auto convert = [&](const auto& topic) { return TopicJson(topic, with_partitions, survey); };
  return DumpJson(EachAsJson(topics, convert), format);
}

std::string SettingText(uint64_t bytes) { return bytes == 0 ? "default" : HumanSize(bytes); }

struct PartitionRow {
  PartitionDescription known;  // by the leader, if it answered
  std::string replicas, marks;
  int64_t local_start = 0;
  uint64_t remote_bytes = 0;
};

std::vector<PartitionRow> RowsOf(const TopicDescription& topic, const PartitionSurvey* survey) {
  std::vector<PartitionRow> rows;
  rows.reserve(topic.partitions.size());
  for (const PartitionDescription& partition : topic.partitions)
    rows.push_back(
        {partition, absl::StrJoin(partition.replica_nodes, ","), "", partition.log_start});
  if (survey == nullptr) return rows;
  const std::vector<PartitionView> views = JoinPartitions({topic}, *survey);
  for (size_t i = 0; i < views.size(); ++i) {
    rows[i].replicas = ReplicasText(views[i]);
    rows[i].marks = MarksText(views[i]);
    const PartitionStatus* leader = views[i].leader();
    if (leader == nullptr) continue;
    rows[i].known.leader_node = leader->node;
    rows[i].known.leader_epoch = static_cast<uint32_t>(leader->term);
    rows[i].known.log_start = leader->log_start;
    rows[i].known.high_watermark = leader->high_watermark;
    rows[i].known.size_bytes = leader->size_bytes;
    rows[i].local_start = leader->local_start;
    rows[i].remote_bytes = leader->remote_bytes;
  }
  return rows;
}

// Brokers do not tell how many offsets a restore has left unused.
std::string RecordsText(const PartitionDescription& partition) {
  constexpr int64_t kLeastRestoreGap = int64_t{1} << 38;
  const int64_t offsets = std::max<int64_t>(0, partition.high_watermark - partition.log_start);
  return offsets >= kLeastRestoreGap ? "unknown" : HumanCount(static_cast<double>(offsets));
}

// The result of a dry run lists no partitions.
std::string TotalSizeText(const std::vector<PartitionRow>& rows) {
  uint64_t bytes = 0;
  bool complete = true;
  for (const PartitionRow& row : rows) {
    bytes += row.known.size_bytes;
    complete = complete && HasLogFigures(row.known);
  }
  if (bytes == 0) return "unknown";
  return (complete ? "" : "at least ") + HumanSize(bytes);
}

std::string PartitionTable(const std::vector<PartitionRow>& rows, bool marks, bool bold) {
  std::vector<Table::Column> columns = {{"PARTITION", Align::kRight}, {"LEADER", Align::kRight},
                                        {"EPOCH", Align::kRight},     {"START", Align::kRight},
                                        {"END", Align::kRight},       {"RECORDS", Align::kRight},
                                        {"SIZE", Align::kRight},      {"REPLICAS"}};
  const bool tiered = std::any_of(rows.begin(), rows.end(),
                                  [](const PartitionRow& row) { return row.remote_bytes > 0; });
  if (tiered)
    columns.insert(columns.end() - 1, {{"LOCAL START", Align::kRight}, {"REMOTE", Align::kRight}});
  if (marks) columns.push_back({"MARKS"});
  Table table(std::move(columns));
  for (const PartitionRow& row : rows) {
    const PartitionDescription& p = row.known;
    const auto figure = [&p](const std::string& text) { return HasLogFigures(p) ? text : "-"; };
    std::vector<std::string> cells = {std::to_string(p.partition),
                                      NodeText(p.leader_node),
                                      std::to_string(p.leader_epoch),
                                      figure(std::to_string(p.log_start)),
                                      figure(std::to_string(p.high_watermark)),
                                      figure(RecordsText(p)),
                                      figure(HumanSize(p.size_bytes)),
                                      row.replicas};
    if (tiered)
      cells.insert(cells.end() - 1,
                   {figure(std::to_string(row.local_start)), figure(HumanSize(row.remote_bytes))});
    if (marks) cells.push_back(row.marks);
    table.AddRow(std::move(cells));
  }
  return table.Render(bold);
}

}  // namespace

std::string RenderTopicList(const std::vector<TopicDescription>& topics, OutputFormat format,
                            bool bold) {
  if (format != OutputFormat::kTable) return RenderJson(topics, format, false, nullptr);
  Table table(
      {{"NAME"}, {"PARTITIONS", Align::kRight}, {"REPLICATION", Align::kRight}, {"CREATED"}});
  for (const TopicDescription& topic : topics) {
    table.AddRow({topic.name, std::to_string(topic.partition_count),
                  std::to_string(topic.replication_factor), FormatTime(topic.created_ms)});
  }
  return table.Render(bold);
}

std::string RenderTopicDescriptions(const std::vector<TopicDescription>& topics,
                                    const PartitionSurvey* survey, OutputFormat format, bool bold,
                                    const std::vector<TopicSetting>& defaults) {
  if (format != OutputFormat::kTable) return RenderJson(topics, format, true, survey);
  std::string text;
  for (const TopicDescription& topic : topics) {
    if (!text.empty()) text += "\n";
    const std::vector<PartitionRow> rows = RowsOf(topic, survey);
    Table facts({{"TOPIC"}, {topic.name}});
    facts.AddRow({"id", topic.id});
    facts.AddRow({"state", topic.state});
    facts.AddRow({"created", FormatTime(topic.created_ms)});
    facts.AddRow({"partitions", std::to_string(topic.partition_count)});
    facts.AddRow({"replication factor", std::to_string(topic.replication_factor)});
    facts.AddRow({"max batch bytes", SettingText(topic.settings.max_batch_bytes)});
    facts.AddRow({"segment bytes", SettingText(topic.settings.segment_bytes)});
    for (const TopicSetting& setting : topic.named_settings) {
      const auto is_inherited = [&setting](const TopicSetting& each) {
        return !each.is_default && each.name == setting.name && each.value == setting.value;
      };
      if (!setting.is_default)
        facts.AddRow({setting.name, setting.value});
      else if (std::ranges::any_of(defaults, is_inherited))
        facts.AddRow({setting.name, setting.value + " (cluster default)"});
    }
    facts.AddRow({"size", TotalSizeText(rows)});
    text += facts.Render(bold) + "\n" + PartitionTable(rows, survey != nullptr, bold);
  }
  return text;
}

std::string TwoReplicasWarning(const std::string& topic) {
  return "warning: with two replicas, a partition of \"" + topic +
         "\" stops while either broker is down; on three brokers, run 'varve topic alter " + topic +
         " --replication 3'";
}

}  // namespace varve::cli
