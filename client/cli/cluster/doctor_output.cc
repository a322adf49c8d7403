#include "client/cli/cluster/doctor_output.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "absl/strings/str_join.h"
#include "client/cli/core/cluster_output.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/health.h"
#include "common/base/strings.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

std::string StatedBy(const Condition& condition) {
  if (condition.stated_by.empty()) return "this client";
  return (condition.stated_by.size() == 1 ? "node " : "nodes ") +
         absl::StrJoin(condition.stated_by, ", ");
}

size_t Answered(const ClusterStatus& cluster) {
  return static_cast<size_t>(
      std::count_if(cluster.brokers.begin(), cluster.brokers.end(),
                    [](const BrokerStatus& broker) { return broker.status.ok(); }));
}

std::vector<Json> ConditionsWithCauses(const ClusterHealth& cluster) {
  std::vector<Json> rows = EachAsJson(cluster.conditions, ConditionJson);
  for (Json& row : rows) row["caused_by"] = nullptr;
  for (const auto& [consequence, position] : cluster.causes) {
    const Condition& cause = cluster.conditions[position];
    rows[consequence]["caused_by"] = {{"code", cause.code}, {"node", cause.node}};
  }
  return rows;
}

std::string RenderJson(const ClusterHealth& cluster, OutputFormat format) {
  if (format == OutputFormat::kJsonLines) return DumpJson(ConditionsWithCauses(cluster), format);
  Json json;
  json["healthy"] = cluster.conditions.empty();
  json["brokers"] = Json::array();
  uint64_t left_out = 0;
  for (const BrokerStatus& broker : cluster.brokers) {
    json["brokers"].push_back(BrokerJson(broker));
    left_out += broker.conditions_total - broker.conditions.size();
  }
  json["conditions"] = ConditionsWithCauses(cluster);
  json["conditions_left_out"] = left_out;
  json["notes"] = EachAsJson(cluster.notes, ConditionJson);
  return DumpJson(json, 2);
}

// The positions of the conditions that share a line of the table.
using DoctorLine = std::vector<size_t>;

// Partitions share a line if one broker's trouble gives them the same condition. Metadata without a
// leader stops the whole cluster's administration, so it keeps a line of its own.
std::vector<DoctorLine> GroupIntoLines(const ClusterHealth& cluster, size_t limit) {
  std::vector<Condition> firsts;
  std::vector<DoctorLine> lines;
  CausePositions causes;  // between the lines
  std::map<std::tuple<size_t, std::string>, size_t> line_of;
  for (const size_t i : DisplayOrder(cluster.conditions, cluster.causes, SIZE_MAX)) {
    const Condition& one = cluster.conditions[i];
    const size_t root = cluster.causes.contains(i) ? cluster.causes.at(i) : i;
    const bool shares = !one.topic.empty() || (one.group_id != 0 && one.severity != "critical");
    const auto [at, is_new] = line_of.try_emplace({shares ? root : i, one.code}, lines.size());
    if (is_new) {
      if (root != i) causes[lines.size()] = line_of[{root, cluster.conditions[root].code}];
      firsts.push_back(one);
      lines.emplace_back();
    }
    lines[at->second].push_back(i);
  }
  std::vector<DoctorLine> shown;
  for (const size_t i : DisplayOrder(firsts, causes, limit)) shown.push_back(std::move(lines[i]));
  return shown;
}

// Returns a text such as "61 partitions of orders, refunds, metadata and 2 more".
std::string PartitionsText(const std::vector<Condition>& conditions, const DoctorLine& line) {
  constexpr size_t kNamed = 3;
  std::set<std::pair<bool, std::string>> topics;
  for (const size_t i : line) {
    const std::string& topic = conditions[i].topic;
    topics.emplace(topic.empty() || topic.starts_with('@'), topic);
  }
  std::string text = StrCat(line.size(), " partitions of ");
  size_t named = 0;
  for (const auto& [internal, topic] : topics) {
    if (named == kNamed) return StrCat(text, " and ", topics.size() - named, " more");
    text += StrCat(named++ == 0 ? "" : ", ", topic.empty() ? "metadata" : topic);
  }
  return text;
}

// Returns the line's first condition, with the greatest age and all reporters of the line.
Condition SummarizeLine(const std::vector<Condition>& conditions, const DoctorLine& line) {
  Condition summary = conditions[line.front()];
  std::set<uint32_t> reporters;
  bool same_cause = true;
  for (const size_t i : line) {
    summary.age_ms = std::max(summary.age_ms, conditions[i].age_ms);
    reporters.insert(conditions[i].stated_by.begin(), conditions[i].stated_by.end());
    same_cause = same_cause && conditions[i].cause == summary.cause;
  }
  summary.stated_by.assign(reporters.begin(), reporters.end());
  if (!same_cause)
    summary.cause = StrCat("for example ", SubjectText(summary), ": ", summary.cause);
  return summary;
}

std::string ConditionTables(const ClusterHealth& cluster, size_t shown, bool colour) {
  Table table(
      {{"SEVERITY"}, {"CODE"}, {"AGE", Align::kRight}, {"WHAT"}, {"CAUSE"}, {"REPORTED BY"}});
  Table advice({{"CODE"}, {"ADVICE"}});
  std::set<std::string> advised;
  size_t left_out = cluster.conditions.size() + cluster.notes.size();
  const auto add = [&](const std::vector<Condition>& all, const DoctorLine& line,
                       const char* indent) {
    const Condition condition = SummarizeLine(all, line);
    table.AddRow({condition.severity, indent + condition.code, AgeText(condition.age_ms),
                  line.size() == 1 ? SubjectText(condition) : PartitionsText(all, line),
                  condition.cause, StatedBy(condition)});
    if (advised.insert(condition.code).second) advice.AddRow({condition.code, condition.advice});
    left_out -= line.size();
  };
  for (const DoctorLine& line : GroupIntoLines(cluster, shown))
    add(cluster.conditions, line, cluster.causes.contains(line.front()) ? "  " : "");
  for (const size_t i : DisplayOrder(cluster.notes, {}, shown)) add(cluster.notes, {i}, "");
  std::string text = table.Render(colour);
  if (left_out > 0) text += StrCat("and ", left_out, " more (-o json shows all)\n");
  return text + "\nWhat to do\n" + advice.Render(colour) + "\n";
}

}  // namespace

int DoctorExitCode(const ClusterStatus& cluster) {
  return cluster.conditions.empty() ? kExitOk : kExitUnhealthy;
}

std::string RenderDoctor(const ClusterHealth& cluster, size_t shown, OutputFormat format,
                         bool colour) {
  if (format != OutputFormat::kTable) return RenderJson(cluster, format);
  const std::string brokers = std::to_string(Answered(cluster)) + " of " +
                              std::to_string(cluster.brokers.size()) + " brokers answered";
  const bool healthy = cluster.conditions.empty();
  const std::string tables =
      healthy && cluster.notes.empty() ? "" : ConditionTables(cluster, shown, colour);
  if (healthy) return tables + "healthy: " + brokers + ", no problems found\n";
  return tables + "unhealthy: " + CountText(cluster.conditions.size(), "condition") + ", " +
         brokers + "\n";
}

}  // namespace varve::cli
