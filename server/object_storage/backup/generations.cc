#include "server/object_storage/backup/generations.h"

#include <algorithm>
#include <functional>

#include "server/cluster/catalogue.h"
#include "server/controller/entity_key.h"

namespace varve::server {
namespace {

constexpr int kMostAncestors = 32;

bool AreRelated(const Generation& a, const Generation& b) {
  const auto root = [](const Generation& one) {
    return one.origin.ancestors().empty() ? StoredId(one.id) : one.origin.ancestors(0);
  };
  return root(a) == root(b);
}

// The time of the newest point at or before `time`; 0 if there is none.
WallTime PointTimeAt(const Generation& generation, WallTime time) {
  return FindPoint(generation.points, time).value_or(PointName{}).time;
}

// Whether the operator may mean `other`, although `best` has the newest point at the time.
bool Competes(const Generation& other, const Generation& best, WallTime time) {
  if (!AreRelated(other, best)) return true;
  const WallTime other_began(other.origin.restored_ms());
  const WallTime best_began(best.origin.restored_ms());
  if (time < other_began || other.newest() < best_began) return false;
  // A rehearsal has ended once the original has made two points since the rehearsal's last one.
  return other_began <= best_began ||
         other.newest() >= PointTimeAt(best, PointTimeAt(best, time) - 1);
}

}  // namespace

WallTime Generation::newest() const {
  return points.empty() ? WallTime{} : std::ranges::max(points, {}, &PointName::time).time;
}

bool Generation::DescendsFrom(const DirectoryId& other) const {
  return std::ranges::count(origin.ancestors(), StoredId(other)) > 0;
}

Generation OwnGeneration(const Catalogue& catalogue) {
  const auto origin = catalogue.origin();
  return {catalogue.generation(), origin != nullptr ? *origin : stored::BackupOrigin()};
}

stored::BackupOrigin OriginAfterRestore(const Manifest& point, WallTime now) {
  stored::BackupOrigin origin = point.origin();
  origin.add_ancestors(point.generation());
  if (origin.ancestors_size() > kMostAncestors) origin.mutable_ancestors()->DeleteSubrange(1, 1);
  origin.set_restored_ms(now.value());
  return origin;
}

// A manifest that cannot be read leaves the origin unknown, which only makes the operator choose.
AsyncOr<std::vector<Generation>> ReadGenerations(AsyncStore store, bool origins) {
  VARVE_CO_ASSIGN_OR_RETURN(const auto ids, co_await ListGenerations(store));
  std::vector<Generation> all;
  for (const DirectoryId& id : ids) {
    Generation& one = all.emplace_back(Generation{id});
    VARVE_CO_ASSIGN_OR_RETURN(one.points, co_await ListPoints(store, id));
    if (one.points.empty() || !origins || ids.size() == 1) continue;
    const absl::StatusOr<Manifest> manifest = co_await ReadManifest(store, one.points.back());
    if (manifest.ok()) one.origin = manifest->origin();
  }
  std::ranges::stable_sort(all, std::greater<>(), &Generation::newest);
  co_return all;
}

const Generation* ChooseGeneration(const std::vector<Generation>& generations, WallTime time,
                                   const Generation& own) {
  const auto found = std::ranges::find(generations, own.id, &Generation::id);
  const Generation* const home = found == generations.end() ? nullptr : &*found;
  if (generations.size() == 1 && (own.id.empty() || home != nullptr)) return &generations.front();
  // The newest generation may be a rehearsal, or a restore that went too far back.
  if (time == WallTime{}) return home;
  std::vector<const Generation*> exact;
  std::vector<const Generation*> eligible;
  for (const Generation& one : generations) {
    if (PointTimeAt(one, time) == time) exact.push_back(&one);
    if (own.id.empty() || &one == home || AreRelated(one, own)) eligible.push_back(&one);
  }
  if (home != nullptr && PointTimeAt(*home, time) != WallTime{})
    return exact.empty() || std::ranges::count(exact, home) > 0 ? home : nullptr;
  if (!exact.empty() || eligible.empty()) return exact.size() == 1 ? exact.front() : nullptr;
  const Generation* const best = std::ranges::max(
      eligible, {}, [time](const Generation* one) { return PointTimeAt(*one, time); });
  const bool clear = std::ranges::none_of(eligible, [&](const Generation* other) {
    return other != best && Competes(*other, *best, time);
  });
  return clear && PointTimeAt(*best, time) != WallTime{} ? best : nullptr;
}

}  // namespace varve::server
