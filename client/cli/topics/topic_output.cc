#include "client/cli/topics/topic_output.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_join.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

// A broker without a replica reports zeros. No log has the size 0, since even its header counts.
bool HasLogFigures(const PartitionDescription& partition) {
  return partition.size_bytes > 0 || partition.high_watermark > 0;
}

std::string SettingText(uint64_t bytes) { return bytes == 0 ? "default" : HumanSize(bytes); }

struct TopicPartitionView {
  PartitionDescription known;  // by the leader, if it answered
  std::optional<PartitionView> surveyed = {};
};

// The partition's leader knows better than the broker that answered about the topic.
std::vector<TopicPartitionView> ViewsOf(const TopicDescription& topic,
                                        const PartitionSurvey* survey) {
  std::vector<TopicPartitionView> views;
  if (survey == nullptr) {
    for (const PartitionDescription& partition : topic.partitions) views.push_back({partition});
    return views;
  }
  for (PartitionView& view : JoinPartitions({topic}, *survey)) {
    PartitionDescription known = view.placed;
    if (const PartitionStatus* leader = view.leader(); leader != nullptr) {
      known.leader_node = leader->node;
      known.leader_epoch = static_cast<uint32_t>(leader->term);
      known.log_start = leader->log_start;
      known.high_watermark = leader->high_watermark;
      known.size_bytes = leader->size_bytes;
    }
    views.push_back({std::move(known), std::move(view)});
  }
  return views;
}

// Brokers do not tell how many offsets a restore has left unused.
std::string RecordsText(const PartitionDescription& partition) {
  constexpr int64_t kLeastRestoreGap = int64_t{1} << 38;
  const int64_t offsets = std::max<int64_t>(0, partition.high_watermark - partition.log_start);
  return offsets >= kLeastRestoreGap ? "unknown" : HumanCount(static_cast<double>(offsets));
}

// The result of a dry run lists no partitions.
std::string TotalSizeText(const std::vector<TopicPartitionView>& rows) {
  uint64_t bytes = 0;
  bool complete = true;
  for (const TopicPartitionView& row : rows) {
    bytes += row.known.size_bytes;
    complete = complete && HasLogFigures(row.known);
  }
  if (bytes == 0) return "unknown";
  return (complete ? "" : "at least ") + HumanSize(bytes);
}

Row TopicPartitionRow(const TopicPartitionView& view, bool shows_marks) {
  const PartitionDescription& p = view.known;
  const PartitionStatus* leader = view.surveyed ? view.surveyed->leader() : nullptr;
  const auto figure = [&](Cell cell) {
    return DashUnless(HasLogFigures(p),
                      NullUnless(HasLogFigures(p) || leader != nullptr, std::move(cell)));
  };
  const uint64_t remote_bytes = leader == nullptr ? 0 : leader->remote_bytes;
  const NeededIf tiered{remote_bytes > 0};
  const std::string replicas =
      view.surveyed ? ReplicasText(*view.surveyed) : absl::StrJoin(p.replica_nodes, ",");
  return {
      {"partition", "PARTITION", p.partition},
      {"group_id", p.group_id},
      {"leader_node", "LEADER", NodeCell(p.leader_node)},
      {"leader_epoch", "EPOCH", p.leader_epoch},
      {"replica_nodes", p.replica_nodes},
      {"log_start", "START", figure(p.log_start)},
      {"high_watermark", "END", figure(p.high_watermark)},
      {kNoKey, "RECORDS", figure(RightAligned(RecordsText(p)))},
      {"size_bytes", "SIZE", figure(SizeCell(p.size_bytes))},
      {kNoKey, "LOCAL START", figure(leader == nullptr ? p.log_start : leader->local_start),
       tiered},
      {kNoKey, "REMOTE", figure(SizeCell(remote_bytes)), tiered},
      {kNoKey, "REPLICAS", replicas},
      {kNoKey, shows_marks ? "MARKS" : kNoHeading, view.surveyed ? MarksText(*view.surveyed) : ""}};
}

Json TopicPartitionViewJson(const TopicPartitionView& view) {
  Json json = RowJson(TopicPartitionRow(view, false));
  if (!view.surveyed) return json;
  const Json all = PartitionViewJson(*view.surveyed);
  for (const char* more : {"log_end", "serving", "under_replicated", "configuration_change",
                           "replicas", "reported_by", "local_start", "remote_bytes"})
    json[more] = all[more];
  return json;
}

Row TopicRow(const TopicDescription& topic) {
  return {{"name", "NAME", topic.name},
          {"id", topic.id},
          {"partition_count", "PARTITIONS", topic.partition_count},
          {"replication_factor", "REPLICATION", topic.replication_factor},
          {topic.state.empty() ? kNoKey : "state", topic.state},  // brokers leave it out of lists
          {"created", "CREATED", TimeCell(topic.created_ms)},
          {"max_batch_bytes", topic.settings.max_batch_bytes},
          {"segment_bytes", topic.settings.segment_bytes}};
}

}  // namespace

Json DescribedTopicJson(const TopicDescription& topic, const PartitionSurvey* survey) {
  Json json = RowJson(TopicRow(topic));
  json["settings"] = Json::object();
  for (const TopicSetting& setting : topic.named_settings)
    json["settings"][setting.name] = setting.value;
  json["partitions"] = EachAsJson(ViewsOf(topic, survey), TopicPartitionViewJson);
  return json;
}

std::string RenderTopicList(const std::vector<TopicDescription>& topics, OutputFormat format,
                            bool bold) {
  return RenderRows(topics, TopicRow, format, bold);
}

std::string RenderTopicDescriptions(const std::vector<TopicDescription>& topics,
                                    const PartitionSurvey* survey, OutputFormat format, bool bold,
                                    const std::vector<TopicSetting>& defaults) {
  const auto to_json = [survey](const auto& topic) { return DescribedTopicJson(topic, survey); };
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(topics, to_json), format);
  std::string text;
  for (const TopicDescription& topic : topics) {
    if (!text.empty()) text += "\n";
    const std::vector<TopicPartitionView> rows = ViewsOf(topic, survey);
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
    const auto row_of = [survey](const auto& row) {
      return TopicPartitionRow(row, survey != nullptr);
    };
    text += facts.Render(bold) + "\n" + RowsTable(rows, row_of, bold);
  }
  return text;
}

std::string TwoReplicasWarning(const std::string& topic) {
  return "warning: with two replicas, a partition of \"" + topic +
         "\" stops while either broker is down; on three brokers, run 'varve topic alter " + topic +
         " --replication 3'";
}

}  // namespace varve::cli
