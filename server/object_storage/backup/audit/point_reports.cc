#include "server/object_storage/backup/audit/point_reports.h"

#include <algorithm>
#include <utility>

#include "common/base/strings.h"

namespace varve::server {
namespace {

constexpr int kMostListedStale = 100;

void AddOtherBranches(const StoreInventory& inventory, size_t most, stored::BackupAnswer* answer) {
  for (const Branch& branch : inventory.other_branches()) {
    stored::OtherBranch& added = *answer->add_other_branches();
    added.set_id(branch.id);
    for (auto at = branch.points.rbegin(); at != branch.points.rend(); ++at)
      if (std::cmp_less(added.times_ms_size(), most) &&
          !std::ranges::binary_search(inventory.points(), at->round, {}, &PointName::round))
        added.add_times_ms(at->time.value());
  }
}

void AddLostRecords(const StoreInventory& inventory, stored::BackupAnswer* answer) {
  for (const auto& [lost, span] : inventory.losses()) {
    const std::span<const PointName> points = PointsWithin(inventory.points(), span);
    if (points.empty() || std::cmp_equal(answer->lost_records_size(), kMostListedLosses)) continue;
    answer->add_lost_records(StrCat(lost.ToString(), " (points from ",
                                    FormatPointTime(points.front().time), " to ",
                                    FormatPointTime(points.back().time), ")"));
  }
}

}  // namespace

stored::BackupAnswer SummaryOf(const Manifest& point, const std::vector<std::string>& losses) {
  stored::BackupAnswer answer;
  answer.add_times_ms(point.time_ms());
  answer.add_complete(point.stale().empty() && losses.empty());
  for (const stored::ManifestTopic& topic : point.topics())
    answer.set_partitions(answer.partitions() + topic.group_ids().size());
  answer.set_bytes(ManifestBytes(point));
  for (int i = 0; i < std::min(point.stale_size(), kMostListedStale); ++i)
    *answer.add_stale() = point.stale(i);
  for (const std::string& loss : losses)
    if (answer.stale_size() + answer.lost_records_size() < kMostListedStale)
      answer.add_lost_records(loss);
  return answer;
}

stored::BackupAnswer SummaryOfNewPoint(const Manifest& point, const StoreInventory& inventory) {
  const PointName name = NameOf(point);
  PointLosses losses = inventory.losses();
  std::erase_if(losses, [&](const auto& lost) { return !lost.second.Contains(name.round); });
  std::vector<std::string> lines = DescribeLosses(losses);
  const PointHealth health = inventory.HealthOf(name);
  if (health == PointHealth::kUnchecked)
    lines.emplace_back("the remote segments: their check has not ended; run 'varve backup list'");
  if (health == PointHealth::kDamaged)
    lines.push_back(StrCat("object ", inventory.newest_damage(), ": it is missing or damaged"));
  return SummaryOf(point, lines);
}

stored::BackupAnswer ListingOf(const StoreInventory& inventory, const ListingOptions& options) {
  stored::BackupAnswer answer;
  const std::vector<PointName>& points = inventory.points();
  for (size_t i = 0; i < std::min(options.most, points.size()); ++i) {
    const PointName& point = points[points.size() - 1 - i];
    PointHealth health = inventory.HealthOf(point, options.newest);
    if (health == PointHealth::kComplete && !options.current && point.round <= options.newest)
      health = PointHealth::kUnchecked;
    answer.add_times_ms(point.time.value());
    answer.add_complete(health == PointHealth::kComplete);
    if (health == PointHealth::kDamaged) answer.add_damaged_ms(point.time.value());
    if (health == PointHealth::kUnchecked) answer.add_unchecked_ms(point.time.value());
  }
  AddOtherBranches(inventory, options.most, &answer);
  AddLostRecords(inventory, &answer);
  return answer;
}

}  // namespace varve::server
