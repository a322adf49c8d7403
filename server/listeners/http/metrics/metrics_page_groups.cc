#include <utility>

#include "server/api/broker_metrics.h"
#include "server/listeners/http/metrics/metric_families.h"
#include "server/listeners/http/metrics/metrics_page.h"

namespace varve::server {
namespace {

// Returns a function that adds a counter with a series for each of the groups in `rows`.
auto CounterByGroup(MetricFamilies& page, const auto& rows) {
  return [&page, &rows](const char* name, const char* help, auto cell) {
    const auto family = page.Counters(name, help);
    for (const auto& [group, cells] : rows)
      family.Add(((*cells).*cell).value(), {{"group", group}});
  };
}

void AddCounts(MetricFamilies& page, const BrokerMetrics& metrics) {
  const auto rows = metrics.groups.Rows();
  const auto add = CounterByGroup(page, rows);
  add("varve_group_rebalances_total", "Rebalances of the group.", &GroupMetrics::rebalances);
  add("varve_group_commits_total", "Offsets committed, one for each partition.",
      &GroupMetrics::commits);
  add("varve_group_members_expired_total", "Members removed after a session or progress timeout.",
      &GroupMetrics::members_expired);
  add("varve_group_records_lost_total",
      "Records that retention or a trim deleted before the group had read them.",
      &GroupMetrics::records_lost);
  add("varve_group_dead_letters_total",
      "Records that Run or Transform of the group has moved to a dead-letter topic.",
      &GroupMetrics::dead_letters);
}

void AddShareCounts(MetricFamilies& page, const BrokerMetrics& metrics) {
  const auto rows = metrics.share_groups.Rows();
  const auto acknowledged =
      page.Counters("varve_share_acknowledgements_total",
                    "Records that members of the share group acknowledged, by type.");
  for (const auto& [group, cells] : rows) {
    for (const auto& [type, cell] :
         {std::pair("accept", &cells->accepted), std::pair("release", &cells->released),
          std::pair("reject", &cells->rejected), std::pair("renew", &cells->renewed)})
      acknowledged.Add(cell->value(), {{"group", group}, {"type", type}});
  }
  const auto add = CounterByGroup(page, rows);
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
  page.Gauge("varve_groups", "Consumer groups that this broker coordinates.", count);
  const auto members = page.Gauges("varve_group_members", "Members of the group.");
  uint64_t other_members = 0;
  bool others = false;
  for (const GroupSight& group : broker.groups) {
    if (group.own_series) {
      members.Add(group.members, {{"group", group.name}});
    } else {
      others = true;
      other_members += group.members;
    }
  }
  if (others) members.Add(other_members, {{"group", kOtherSeries}});
  const auto share =
      page.Gauges("varve_group_is_share", "1 for a share group. Other groups have no series.");
  for (const GroupSight& group : broker.groups)
    if (group.own_series && group.share) share.Add(1, {{"group", group.name}});
  const auto add = [&](const char* name, const char* help, auto value) {
    const auto family = page.Gauges(name, help);
    for (const GroupSight& group : broker.groups)
      if (group.lag) family.Add(value(*group.lag), {{"group", group.name}});
  };
  add("varve_group_lag_records", "Records that the group still has to read and commit.",
      [](const Lag& lag) { return lag.records; });
  add("varve_group_lag_seconds",
      "Age of the oldest record that the group still has to read and commit.",
      [](const Lag& lag) { return static_cast<double>(lag.time) / kNanosPerSecond; });
  AddCounts(page, *broker.metrics);
  AddShareCounts(page, *broker.metrics);
}

}  // namespace varve::server
