#include "server/object_storage/backup/collector.h"

#include <algorithm>
#include <utility>

#include "server/api/defect.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {

// Manifests go first, so that no listed point lacks a pack.
AsyncStatus Collector::Run() {
  VARVE_CO_RETURN_IF_ERROR(co_await DeleteKeys(store_, Choose()));
  if (oldest_ == RoundId{} && !plan_.failed) co_return absl::OkStatus();
  VARVE_CO_RETURN_IF_ERROR(co_await ReadConsulted());
  co_return co_await DeletePacks();
}

AsyncStatus Collector::Drop(std::string branch) {
  const auto at = std::ranges::find(plan_.others, branch, &Branch::id);
  const Branch& dropped = dropped_.emplace(std::move(*at));
  plan_.others.erase(at);
  std::vector<std::string> keys;
  for (const PointName& point : dropped.points)
    if (!InLineage(plan_.own, point.round) && !InOtherBranch(point.round))
      keys.push_back(PointKey(point));
  VARVE_CO_RETURN_IF_ERROR(co_await DeleteKeys(store_, std::move(keys)));
  co_return co_await DeletePacks();
}

bool Collector::InOtherBranch(RoundId round) const {
  return std::ranges::any_of(plan_.others, [&](const Branch& other) {
    return !other.lineage || InLineage(*other.lineage, round);
  });
}

std::vector<std::string> Collector::Choose() {
  const std::vector<PointName>& points = plan_.points;
  if (points.empty() || points.front().time > plan_.horizon) return {};
  size_t oldest = 0;
  while (oldest + 1 < points.size() && points[oldest + 1].time <= plan_.horizon) ++oldest;
  oldest_ = points[oldest].round;
  // Without a sound point, the operator may still put back what the last complete one lacks.
  std::optional<size_t> sound;
  std::optional<size_t> complete;
  for (size_t i = 0; i < points.size(); ++i) {
    if (points[i].complete) complete = i;
    if (points[i].complete && i <= oldest && !plan_.damaged.contains(points[i].round)) sound = i;
  }
  std::vector<std::string> keys;
  for (size_t i = 0; i < points.size(); ++i) {
    const bool begins_term = i > oldest && !SameWriter(points[i].round, points[i - 1].round);
    if (i == oldest || begins_term || (i < oldest && (i == sound || i == complete))) {
      consulted_.push_back(i);
    } else if (i < oldest && !InOtherBranch(points[i].round)) {
      expired_.insert(points[i].round);
      keys.push_back(PointKey(points[i]));
    }
  }
  return keys;
}

// The next point stands in for one whose manifest is lost.
AsyncStatus Collector::ReadConsulted() {
  while (!consulted_.empty()) {
    const size_t at = consulted_.back();
    consulted_.pop_back();
    const absl::StatusOr<Manifest> manifest = co_await ReadManifest(store_, plan_.points[at]);
    const RoundId round = plan_.points[at].round;
    const bool lost = IsUnreadable(manifest.status()) && plan_.damaged.contains(round);
    if (!manifest.ok() && !lost) co_return manifest.status();
    if (manifest.ok()) plan_.in_use.merge(PacksOf(*manifest));
    if (lost && round >= oldest_ && at + 1 < plan_.points.size()) consulted_.push_back(at + 1);
  }
  co_return absl::OkStatus();
}

// A round is in the lineage before its manifest is sent, so no manifest names a pack outside it.
bool Collector::IsGarbage(RoundId pack) const {
  const bool own = InLineage(plan_.own, pack);
  if (InOtherBranch(pack)) return false;
  if (dropped_) return !own && dropped_->lineage && InLineage(*dropped_->lineage, pack);
  if (pack <= oldest_) return own || plan_.others.empty();
  if (own || !plan_.failed || pack > *plan_.failed) return false;
  return SameWriter(pack, *plan_.failed) || (plan_.store_full && plan_.others.empty());
}

AsyncStatus Collector::DeletePacks() {
  if (Planted(Defect::kCollectsNamedPacks)) plan_.in_use.clear();
  const std::string newer = PackKey(generation_, {oldest_.term, oldest_.number + 1}, 0, 0);
  const std::string before = dropped_ || plan_.failed ? "" : newer;
  VARVE_CO_ASSIGN_OR_RETURN(auto keys, co_await ListKeys(store_, PacksPrefix(generation_), before));
  std::erase_if(keys, [this](const std::string& key) {
    const std::optional<RoundId> round = RoundOfPack(key);
    return !round || !IsGarbage(*round) || plan_.in_use.contains(key);
  });
  co_return co_await DeleteKeys(store_, std::move(keys));
}

}  // namespace varve::server
