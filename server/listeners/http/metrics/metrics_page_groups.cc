#include "server/listeners/http/metrics/metrics_page_groups.h"

#include <string>

namespace varve::server {
namespace {

using prometheus::MetricFamily;
using prometheus::MetricType;

void AddCounts(MetricFamilies& page, const BrokerMetrics& metrics) {
  const auto rows = metrics.groups.Rows();
  const auto add = [&](const char* name, const char* help, Counter GroupMetrics::*cell) {
    MetricFamily& family = page.Add(name, MetricType::Counter, help);
    for (const auto& [group, cells] : rows)
      MetricFamilies::AddCounter(family, static_cast<double>(((*cells).*cell).value()),
                                 {{"group", group}});
  };
  add("varve_group_rebalances_total", "Rebalances of the group.", &GroupMetrics::rebalances);
  add("varve_group_commits_total", "Offsets committed, one for each partition.",
      &GroupMetrics::commits);
  add("varve_group_members_expired_total", "Members removed after a session or progress timeout.",
      &GroupMetrics::members_expired);
}

}  // namespace

void AddConsumerGroups(MetricFamilies& page, const MetricsInput::BrokerPart& broker) {
  size_t count = 0;
  for (const GroupSight& group : broker.groups) count += group.count;
  page.Gauge("varve_groups", "Consumer groups that this broker coordinates.",
             static_cast<double>(count));
  MetricFamily& members =
      page.Add("varve_group_members", MetricType::Gauge, "Members of the group.");
  uint64_t other_members = 0;
  bool others = false;
  for (const GroupSight& group : broker.groups) {
    if (group.own_series) {
      MetricFamilies::AddGauge(members, static_cast<double>(group.members),
                               {{"group", group.name}});
    } else {
      others = true;
      other_members += group.members;
    }
  }
  if (others)
    MetricFamilies::AddGauge(members, static_cast<double>(other_members),
                             {{"group", kOtherSeries}});
  MetricFamily& share = page.Add("varve_group_is_share", MetricType::Gauge,
                                 "1 for a share group. Other groups have no series.");
  for (const GroupSight& group : broker.groups)
    if (group.own_series && group.share)
      MetricFamilies::AddGauge(share, 1, {{"group", group.name}});
  const auto add = [&](const char* name, const char* help, auto value) {
    MetricFamily& family = page.Add(name, MetricType::Gauge, help);
    for (const GroupSight& group : broker.groups)
      if (group.lag) MetricFamilies::AddGauge(family, value(*group.lag), {{"group", group.name}});
  };
  add("varve_group_lag_records", "Records after the group's committed offsets.",
      [](const Lag& lag) { return static_cast<double>(lag.records); });
  add("varve_group_lag_seconds",
      "Age of the oldest record after the committed offsets of the group.",
      [](const Lag& lag) { return static_cast<double>(lag.time) / kNanosPerSecond; });
  AddCounts(page, *broker.metrics);
}

}  // namespace varve::server
