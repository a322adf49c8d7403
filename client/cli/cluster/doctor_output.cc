#include "client/cli/cluster/doctor_output.h"

#include <algorithm>
#include <set>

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
    json["brokers"].push_back(BrokerJson(broker, false));
    left_out += broker.conditions_total - broker.conditions.size();
  }
  json["conditions"] = ConditionsWithCauses(cluster);
  json["conditions_left_out"] = left_out;
  json["notes"] = EachAsJson(cluster.notes, ConditionJson);
  return DumpJson(json, 2);
}

std::string ConditionTables(const ClusterHealth& cluster, size_t shown, bool colour) {
  Table table(
      {{"SEVERITY"}, {"CODE"}, {"AGE", Align::kRight}, {"WHAT"}, {"CAUSE"}, {"REPORTED BY"}});
  Table advice({{"CODE"}, {"ADVICE"}});
  std::set<std::string> advised;
  size_t left_out = cluster.conditions.size() + cluster.notes.size();
  const auto add = [&](const Condition& condition, const char* indent) {
    table.AddRow({condition.severity, indent + condition.code, AgeText(condition.age_ms),
                  SubjectText(condition), condition.cause, StatedBy(condition)});
    if (advised.insert(condition.code).second) advice.AddRow({condition.code, condition.advice});
    --left_out;
  };
  for (const size_t i : DisplayOrder(cluster.conditions, cluster.causes, shown))
    add(cluster.conditions[i], cluster.causes.contains(i) ? "  " : "");
  for (const size_t i : DisplayOrder(cluster.notes, {}, shown)) add(cluster.notes[i], "");
  std::string text = table.Render(colour);
  if (left_out > 0) text += StrCat("and ", left_out, " more (-o json shows all)\n");
  return text + "\nWhat to do\n" + advice.Render(colour) + "\n";
}

}  // namespace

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
