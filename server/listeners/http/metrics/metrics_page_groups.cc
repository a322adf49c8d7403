#include "server/listeners/http/metrics/metrics_page_groups.h"

#include <string>
#include <utility>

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

void AddShareCounts(MetricFamilies& page, const BrokerMetrics& metrics) {
  const auto rows = metrics.share_groups.Rows();
  MetricFamily& acknowledged =
      page.Add("varve_share_acknowledgements_total", MetricType::Counter,
               "Records that members of the share group acknowledged, by type.");
  for (const auto& [group, cells] : rows) {
    for (const auto& [type, cell] :
         {std::pair("accept", &cells->accepted), std::pair("release", &cells->released),
          std::pair("reject", &cells->rejected), std::pair("renew", &cells->renewed)})
      MetricFamilies::AddCounter(acknowledged, static_cast<double>(cell->value()),
                                 {{"group", group}, {"type", type}});
  }
  const auto add = [&](const char* name, const char* help, Counter ShareMetrics::*cell) {
    MetricFamily& family = page.Add(name, MetricType::Counter, help);
    for (const auto& [group, cells] : rows)
      MetricFamilies::AddCounter(family, static_cast<double>(((*cells).*cell).value()),
                                 {{"group", group}});
  };
  add("varve_share_lock_timeouts_total", "Records whose acquisition lock timed out.",
      &ShareMetrics::lock_timeouts);
  add("varve_share_delivery_limit_records_total",
      "Records that reached the delivery limit, and are not delivered again.",
      &ShareMetrics::dropped);
  add("varve_share_dead_letters_total", "Records that were archived with a dead letter.",
      &ShareMetrics::dead_letters);
  add("varve_share_deleted_records_total",
      "Records that retention or a trim deleted before the share group had finished them.",
      &ShareMetrics::deleted);
  add("varve_share_lock_limit_waits_total",
      "Fetches that waited because a partition was at the limit of record locks.",
      &ShareMetrics::window_full);
  add("varve_share_state_limit_reached_total",
      "Times that a partition was slowed down because the group was at its bound on memory.",
      &ShareMetrics::state_full);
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
  AddShareCounts(page, *broker.metrics);
}

}  // namespace varve::server
