#include "server/coordinator/group_series.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace varve::server {
namespace {

// Groups that commit regularly without members do not take the series from each other in turn.
constexpr int64_t kClearlyLaterMs = 600'000;

bool Displaces(const SeriesClaim& claim, const SeriesClaim& holder) {
  return !holder.has_members &&
         (claim.has_members || claim.last_use > holder.last_use + kClearlyLaterMs);
}

bool TakeFreeSeries(const std::string& group, NamedCells<GroupMetrics>& cells) {
  cells.Forget(group);
  cells.Of(group);
  return cells.HasOwn(group);
}

}  // namespace

void AssignGroupSeries(std::vector<SeriesClaim> claims, NamedCells<GroupMetrics>& cells) {
  std::ranges::stable_sort(claims, std::greater<>(), [](const SeriesClaim& claim) {
    return std::pair(claim.has_members, claim.last_use);
  });
  std::vector<SeriesClaim> holders, waiting;
  for (const SeriesClaim& claim : claims) {
    if (!cells.CanHaveOwn(*claim.group)) continue;
    (cells.HasOwn(*claim.group) ? holders : waiting).push_back(claim);
  }
  for (const SeriesClaim& claim : waiting) {
    if (TakeFreeSeries(*claim.group, cells)) continue;
    if (holders.empty() || !Displaces(claim, holders.back())) return;
    cells.Forget(*holders.back().group);
    holders.pop_back();
    TakeFreeSeries(*claim.group, cells);
  }
}

}  // namespace varve::server
