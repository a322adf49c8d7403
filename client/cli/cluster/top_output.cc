#include "client/cli/cluster/top_output.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct TopSection {
  struct Line {
    std::pair<double, double> load;
    Row row;
  };
  std::string name;
  std::vector<Line> rows = {};  // in order of name
  size_t shown = 0;
};

Cell TopName(const std::string& name) { return ShownAs(name, EscapeText(name, 32)); }

template <class Number>
Cell TopCount(std::optional<Number> count) {
  return {OrNull(count), count ? HumanCount(static_cast<double>(*count)) : "-", Align::kRight};
}
Cell TopCount(uint64_t count) { return TopCount(std::optional(count)); }

TopSection::Line TopBrokerLine(uint32_t node, const TopFrame::Broker& broker) {
  const BrokerStatus& is = broker.status;
  const bool up = is.status.ok();
  return {
      {up ? 0 : 1, broker.records_per_second.value_or(0)},
      {{"node", node},
       {"address", "BROKER", ShownAs(is.address, TopName(StrCat(node, " ", is.address)).text)},
       {"answered", "STATE", RightAligned(ShownAs(up, up ? is.state : "no answer"))},
       {kNoKey, "DISK", RightAligned(DashUnless(up, is.directory_state))},
       {"leaders", "LEADERS", DashUnless(up, TopCount(is.leaders))},
       {"replicas", "REPLICAS", DashUnless(up, TopCount(is.replicas))},
       {"data_bytes", "DATA", DashUnless(up, SizeCell(is.data_bytes))},
       {"records_per_second", "RECORDS/S", DashUnless(up, TopCount(broker.records_per_second))}}};
}

TopSection::Line TopTopicLine(const std::string& name, const TopFrame::Topic& topic) {
  const std::optional<double> bytes = topic.bytes_per_second;
  const std::string bytes_text = bytes ? HumanSize(static_cast<uint64_t>(*bytes)) : "-";
  return {{topic.records_per_second.value_or(0), static_cast<double>(topic.size_bytes)},
          {{"name", "TOPIC", TopName(name)},
           {"partitions", "PARTITIONS", TopCount(topic.partitions)},
           {"unhealthy", "UNHEALTHY", TopCount(topic.unhealthy)},
           {"size_bytes", "SIZE", SizeCell(topic.size_bytes)},
           {"records_per_second", "RECORDS/S", TopCount(topic.records_per_second)},
           {"bytes_per_second", "BYTES/S", ShownAs(TopCount(bytes), bytes_text)}}};
}

TopSection::Line TopGroupLine(const std::string& name, const TopFrame::Group& group) {
  return {
      {static_cast<double>(group.lag_records.value_or(0)), group.records_per_second.value_or(0)},
      {{"group", "GROUP", TopName(name)},
       {"members", "MEMBERS", TopCount(group.members)},
       {"lag_records", "LAG", TopCount(group.lag_records)},
       {"records_per_second", "RECORDS/S", TopCount(group.records_per_second)}}};
}

TopSection::Line TopQueueLine(const std::pair<std::string, std::string>& key,
                              const TopFrame::Queue& queue) {
  const auto& [virtual_host, name] = key;
  const QueueStatistics& has = queue.statistics;
  return {{static_cast<double>(has.ready), queue.published_per_second.value_or(0)},
          {{"name", "QUEUE", TopName(name)},
           {"consumers", "CONSUMERS", TopCount(has.consumers)},
           {"ready", "READY", TopCount(has.ready)},
           {"unacknowledged", "UNACKED", TopCount(has.unacknowledged)},
           {"published_per_second", "IN/S", TopCount(queue.published_per_second)},
           {"acknowledged_per_second", "ACKS/S", TopCount(queue.acknowledged_per_second)},
           {"virtual_host", "VHOST", RightAligned(TopName(virtual_host)),
            NeededIf{virtual_host != "/"}}}};
}

std::vector<TopSection> TopSections(const TopFrame& frame) {
  std::vector<TopSection> sections;
  const auto add = [&sections](const char* name, const auto& items, const auto& line_of) {
    TopSection& section = sections.emplace_back(TopSection{name});
    for (const auto& [key, item] : items) section.rows.push_back(line_of(key, item));
  };
  add("brokers", frame.brokers, TopBrokerLine);
  add("topics", frame.topics, TopTopicLine);
  add("groups", frame.groups, TopGroupLine);
  add("queues", frame.queues, TopQueueLine);
  return sections;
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
  RowTable table;
  for (TopSection::Line& line : section.rows) table.Add(std::move(line.row));
  table.KeepFirst(section.shown);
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
             frame.brokers.size(), " brokers up, ", TopCount(total).text, " records/s, ",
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
  for (const TopSection& section : TopSections(frame))
    json[section.name] = RowsJson(section.rows, [](const auto& line) { return line.row; });
  json["warnings"] = frame.warnings;
  return DumpJson(json, -1);
}

}  // namespace varve::cli
