#include "server/object_storage/backup/generations.h"

#include <algorithm>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/controller/entity_key.h"

namespace varve::server {
namespace {

constexpr int kMostAncestors = 32;

// A manifest that cannot be read leaves the origin unknown, which only makes the operator choose.
void ReadGenerationsFrom(StoreCalls& calls, bool origins, std::vector<Generation> all, size_t at,
                         Reply<std::vector<Generation>> reply) {
  if (at == all.size()) {
    std::ranges::stable_sort(all, std::greater<>(), &Generation::newest);
    return reply(std::move(all));
  }
  const DirectoryId id = all[at].id;
  calls.ListPoints(id, [&calls, origins, all = std::move(all), at, reply = std::move(reply)](
                           absl::StatusOr<std::vector<PointName>> points) mutable {
    if (!points.ok()) return reply(points.status());
    all[at].points = *std::move(points);
    if (all[at].points.empty() || !origins)
      return ReadGenerationsFrom(calls, origins, std::move(all), at + 1, std::move(reply));
    const PointName last = all[at].points.back();
    calls.ReadManifest(last, [&calls, origins, read = std::move(all), at, done = std::move(reply)](
                                 const absl::StatusOr<Manifest>& manifest) mutable {
      if (manifest.ok()) read[at].origin = manifest->origin();
      ReadGenerationsFrom(calls, origins, std::move(read), at + 1, std::move(done));
    });
  });
}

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

void ReadGenerations(StoreCalls& calls, bool origins, Reply<std::vector<Generation>> reply) {
  calls.ListGenerations([&calls, origins, reply = std::move(reply)](
                            const absl::StatusOr<std::vector<DirectoryId>>& ids) mutable {
    if (!ids.ok()) return reply(ids.status());
    std::vector<Generation> all;
    for (const DirectoryId& id : *ids) all.push_back({id});
    ReadGenerationsFrom(calls, origins && ids->size() > 1, std::move(all), 0, std::move(reply));
  });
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
