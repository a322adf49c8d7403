#include "client/cli/cluster/top_output.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/strings.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct TopSection {
  struct Row {
    std::pair<double, double> load;
    std::vector<std::string> cells;
  };
  std::string name;
  std::vector<std::string> headings;
  std::vector<Row> rows = {};  // in order of name
  size_t shown = 0;
};

std::string TopName(std::string_view name) { return EscapeText(name, 32); }

template <class Number>
std::string TopCount(std::optional<Number> count) {
  return count ? HumanCount(static_cast<double>(*count)) : "-";
}
std::string TopCount(uint64_t count) { return HumanCount(static_cast<double>(count)); }

TopSection QueueSection(const TopFrame& frame) {
  TopSection queues{"queues", {"QUEUE", "CONSUMERS", "READY", "UNACKED", "IN/S", "ACKS/S"}};
  const bool shows_hosts = std::any_of(frame.queues.begin(), frame.queues.end(),
                                       [](const auto& entry) { return entry.first.first != "/"; });
  if (shows_hosts) queues.headings.emplace_back("VHOST");
  for (const auto& [key, queue] : frame.queues) {
    const auto& [virtual_host, name] = key;
    const QueueStatistics& has = queue.statistics;
    queues.rows.push_back(
        {{static_cast<double>(has.ready), queue.published_per_second.value_or(0)},
         {TopName(name), TopCount(has.consumers), TopCount(has.ready), TopCount(has.unacknowledged),
          TopCount(queue.published_per_second), TopCount(queue.acknowledged_per_second)}});
    if (shows_hosts) queues.rows.back().cells.push_back(TopName(virtual_host));
  }
  return queues;
}

std::vector<TopSection> TopSections(const TopFrame& frame) {
  TopSection brokers{"brokers",
                     {"BROKER", "STATE", "DISK", "LEADERS", "REPLICAS", "DATA", "RECORDS/S"}};
  for (const auto& [node, broker] : frame.brokers) {
    const BrokerStatus& is = broker.status;
    std::vector<std::string> cells = {TopName(StrCat(node, " ", is.address)),
                                      is.state,
                                      is.directory_state,
                                      TopCount(is.leaders),
                                      TopCount(is.replicas),
                                      HumanSize(is.data_bytes),
                                      TopCount(broker.records_per_second)};
    if (!is.status.ok()) cells = {cells.front(), "no answer", "-", "-", "-", "-", "-"};
    brokers.rows.push_back(
        {{is.status.ok() ? 0 : 1, broker.records_per_second.value_or(0)}, std::move(cells)});
  }
  TopSection topics{"topics", {"TOPIC", "PARTITIONS", "UNHEALTHY", "SIZE", "RECORDS/S", "BYTES/S"}};
  for (const auto& [name, topic] : frame.topics) {
    const auto bytes = static_cast<uint64_t>(topic.bytes_per_second.value_or(0));
    topics.rows.push_back(
        {{topic.records_per_second.value_or(0), static_cast<double>(topic.size_bytes)},
         {TopName(name), TopCount(topic.partitions), TopCount(topic.unhealthy),
          HumanSize(topic.size_bytes), TopCount(topic.records_per_second),
          topic.bytes_per_second ? HumanSize(bytes) : "-"}});
  }
  TopSection groups{"groups", {"GROUP", "MEMBERS", "LAG", "RECORDS/S"}};
  for (const auto& [name, group] : frame.groups) {
    groups.rows.push_back(
        {{static_cast<double>(group.lag_records.value_or(0)), group.records_per_second.value_or(0)},
         {TopName(name), TopCount(group.members), TopCount(group.lag_records),
          TopCount(group.records_per_second)}});
  }
  return {std::move(brokers), std::move(topics), std::move(groups), QueueSection(frame)};
}

// Gives each section one line in turn. A section that is cut uses its last line to say so.
void ShareLines(std::vector<TopSection>& sections, size_t lines) {
  for (bool gave = true; gave;) {
    gave = false;
    for (TopSection& section : sections) {
      if (lines == 0 || section.shown == section.rows.size()) continue;
      ++section.shown;
      --lines;
      gave = true;
    }
  }
  for (TopSection& section : sections)
    if (section.shown > 0 && section.shown < section.rows.size()) --section.shown;
}

std::string RenderTopSection(TopSection section, const TopView& view, bool colour) {
  if (section.rows.empty()) return "no " + section.name + "\n";
  if (view.sort == "load")
    std::stable_sort(section.rows.begin(), section.rows.end(),
                     [](const auto& a, const auto& b) { return a.load > b.load; });
  std::vector<Table::Column> columns;
  columns.reserve(section.headings.size());
  for (std::string& heading : section.headings)
    columns.push_back({std::move(heading), columns.empty() ? Align::kLeft : Align::kRight});
  Table table(std::move(columns));
  for (size_t i = 0; i < section.shown; ++i) table.AddRow(std::move(section.rows[i].cells));
  const size_t hidden = section.rows.size() - section.shown;
  return table.Render(colour) + (hidden == 0 ? "" : StrCat("and ", hidden, " more\n"));
}

}  // namespace

std::string RenderTop(const TopFrame& frame, const TopView& view, bool colour, size_t max_lines) {
  std::optional<double> total;
  size_t answered = 0;
  for (const auto& [node, broker] : frame.brokers) {
    answered += broker.status.status.ok() ? 1 : 0;
    if (broker.records_per_second) total = total.value_or(0) + *broker.records_per_second;
  }
  std::string out =
      StrCat(FormatTime(frame.time_ms).substr(11, 8), " UTC  ", answered, " of ",
             frame.brokers.size(), " brokers up, ", TopCount(total), " records/s, ",
             frame.conditions == 0 ? "healthy"
                                   : StrCat("conditions: ", frame.conditions, " (varve doctor)"),
             "\n");
  for (const std::string& warning : frame.warnings) out += "warning: " + EscapeText(warning) + "\n";
  std::vector<TopSection> sections = TopSections(frame);
  std::erase_if(sections, [&](const TopSection& section) {
    return view.section == "all" ? section.rows.empty() : view.section != section.name;
  });
  const size_t fixed = 1 + frame.warnings.size() + 2 * sections.size();
  ShareLines(sections, max_lines - std::min(max_lines, fixed));
  for (TopSection& section : sections)
    out += "\n" + RenderTopSection(std::move(section), view, colour);
  return out;
}

std::string RenderTopJson(const TopFrame& frame) {
  Json json = {{"time", FormatTime(frame.time_ms)}, {"conditions", frame.conditions}};
  for (const char* key : {"brokers", "topics", "groups", "queues"}) json[key] = Json::array();
  for (const auto& [node, broker] : frame.brokers) {
    const BrokerStatus& is = broker.status;
    json["brokers"].push_back({{"node", node},
                               {"address", is.address},
                               {"answered", is.status.ok()},
                               {"leaders", is.leaders},
                               {"replicas", is.replicas},
                               {"data_bytes", is.data_bytes},
                               {"records_per_second", OrNull(broker.records_per_second)}});
  }
  for (const auto& [name, topic] : frame.topics) {
    json["topics"].push_back({{"name", name},
                              {"partitions", topic.partitions},
                              {"unhealthy", topic.unhealthy},
                              {"size_bytes", topic.size_bytes},
                              {"records_per_second", OrNull(topic.records_per_second)},
                              {"bytes_per_second", OrNull(topic.bytes_per_second)}});
  }
  for (const auto& [name, group] : frame.groups) {
    json["groups"].push_back({{"group", name},
                              {"members", group.members},
                              {"lag_records", OrNull(group.lag_records)},
                              {"records_per_second", OrNull(group.records_per_second)}});
  }
  for (const auto& [key, queue] : frame.queues) {
    json["queues"].push_back({{"name", key.second},
                              {"virtual_host", key.first},
                              {"consumers", queue.statistics.consumers},
                              {"ready", queue.statistics.ready},
                              {"unacknowledged", queue.statistics.unacknowledged},
                              {"published_per_second", OrNull(queue.published_per_second)},
                              {"acknowledged_per_second", OrNull(queue.acknowledged_per_second)}});
  }
  json["warnings"] = frame.warnings;
  return DumpJson(json, -1);
}

}  // namespace varve::cli
