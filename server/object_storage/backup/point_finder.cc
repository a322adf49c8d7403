#include "server/object_storage/backup/point_finder.h"

#include <algorithm>
#include <map>
#include <utility>

namespace varve::server {
namespace {

constexpr size_t kMostNamedGenerations = 20;

std::string DescribeGenerations(const std::vector<Generation>& generations) {
  std::string text;
  for (size_t i = 0; i < std::min(generations.size(), kMostNamedGenerations); ++i)
    text += StrCat(i == 0 ? "" : ", ", generations[i].id.ToString(), " (",
                   generations[i].origin.ancestors().empty() ? "" : "a restored cluster, ",
                   FormatPointTime(generations[i].points.front().time), " to ",
                   FormatPointTime(generations[i].newest()), ")");
  return generations.size() > kMostNamedGenerations ? text + ", and older ones" : text;
}

}  // namespace

absl::Status PointFinder::Refuse(const std::string& why) const {
  return WithAdvice(MakeErrorText(caller_.reason, why),
                    StrCat("See 'varve backup list --store ", url_, "'."));
}

AsyncOr<PointName> PointFinder::Run() const {
  if (caller_.own_branch && choice_.generation == caller_.own.id)
    co_return ChooseAmong(*caller_.own_branch);
  VARVE_CO_ASSIGN_OR_RETURN(
      auto generations, co_await ReadGenerations(store_, /*origins=*/choice_.generation.empty()));
  std::erase_if(generations, [](const Generation& one) { return one.points.empty(); });
  if (generations.empty())
    co_return WithAdvice(MakeError(caller_.reason, url_, " has no restore point"),
                         "Check that the URL is the object_store.url of the cluster that made "
                         "the backup. On a running cluster, 'varve backup now' makes a point.");
  const auto named = std::ranges::find(generations, choice_.generation, &Generation::id);
  const Generation* chosen = named == generations.end() ? nullptr : &*named;
  if (choice_.generation.empty()) chosen = ChooseGeneration(generations, choice_.time, caller_.own);
  if (chosen == nullptr)
    co_return Refuse(StrCat(
        "set ", caller_.prefix, "generation to one of the backups in ", url_, ": ",
        DescribeGenerations(generations),
        choice_.generation.empty()
            ? StrCat("; or set ", caller_.prefix, "point to a time at which only one made points")
            : ""));
  if (caller_.own_branch && chosen->id == caller_.own.id) {
    // Only its exact time selects a point of another branch.
    const auto exact = std::ranges::find(chosen->points, choice_.time, &PointName::time);
    const bool foreign =
        exact != chosen->points.end() &&
        std::ranges::count(*caller_.own_branch, exact->time, &PointName::time) == 0;
    if (foreign) co_return *exact;
    co_return ChooseAmong(*caller_.own_branch);
  }
  VARVE_CO_ASSIGN_OR_RETURN(const auto branches,
                            co_await ReadBranches(store_, chosen->points, chosen->points));
  co_return ChooseBranch(branches);
}

// No choice is needed for a time before the fork, or for the exact time of a point.
absl::StatusOr<PointName> PointFinder::ChooseBranch(const std::vector<Branch>& branches) const {
  if (!choice_.branch.empty()) {
    if (const Branch* chosen = FindBranch(branches, choice_.branch))
      return ChooseAmong(chosen->points);
    return Refuse(StrCat(caller_.prefix, "branch must be one of ", DescribeBranches(branches)));
  }
  std::map<RoundId, const Branch*> candidates;
  for (const Branch& branch : branches) {
    const absl::StatusOr<PointName> found = FindPoint(branch.points, choice_.time);
    if (found.ok() && found->time == choice_.time) return *found;
    if (found.ok()) candidates.emplace(found->round, &branch);
  }
  if (candidates.size() <= 1)
    return ChooseAmong(candidates.empty() ? branches.front().points
                                          : candidates.begin()->second->points);
  return Refuse(StrCat("several copies of the cluster have written to ", url_,
                       ", as after a start from disk images: set ", caller_.prefix,
                       caller_.strict ? "branch to" : "point to the exact time of a point in",
                       " one of ", DescribeBranches(branches)));
}

absl::StatusOr<PointName> PointFinder::ChooseAmong(const std::vector<PointName>& points) const {
  const absl::StatusOr<PointName> found = FindPoint(points, choice_.time);
  if (points.empty())
    return WithAdvice(
        found.status(),
        "Run 'varve backup now', or name a point of an earlier generation with --point.");
  if (!found.ok()) return Refuse(StrCat(caller_.prefix, "point: ", MessageOf(found.status())));
  if (found->time == choice_.time) return *found;
  // A point from a slow clock may hold what happened after the time that the operator means.
  for (const PointName& point : points) {
    if (choice_.time == WallTime{} || point.round >= found->round || point.time <= found->time)
      continue;
    return Refuse(StrCat("the clock was set back between the points ", FormatPointTime(point.time),
                         " and ", FormatPointTime(found->time), ", so the time is ambiguous: set ",
                         caller_.prefix, "point to the exact time of a point"));
  }
  if (found->complete || !caller_.strict) return *found;
  std::string complete;
  for (const PointName& point : points)
    if (point.complete && point.round < found->round)
      complete = StrCat(", or to ", FormatPointTime(point.time), " for the last complete point");
  return Refuse(StrCat(
      "the restore point is partial, so transactions may be split, or remote segments may be "
      "missing: set ",
      caller_.prefix, "point to ", FormatPointTime(found->time), " to accept that", complete));
}

}  // namespace varve::server
