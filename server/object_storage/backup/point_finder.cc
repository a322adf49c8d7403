#include "server/object_storage/backup/point_finder.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {

void PointFinder::Run(Reply<PointName> reply) {
  reply_ = std::move(reply);
  calls_.ListGenerations([this](absl::StatusOr<std::vector<DirectoryId>> generations) {
    if (!generations.ok()) return reply_(generations.status());
    unlisted_ = *std::move(generations);
    ListNext();
  });
}

void PointFinder::ListNext() {
  if (unlisted_.empty()) return ChooseGeneration();
  calls_.ListPoints(unlisted_.back(), [this](absl::StatusOr<std::vector<PointName>> points) {
    if (!points.ok()) return reply_(points.status());
    if (!points->empty()) points_[unlisted_.back()] = *std::move(points);
    unlisted_.pop_back();
    ListNext();
  });
}

void PointFinder::ChooseGeneration() {
  if (points_.empty())
    return reply_(MakeError(Reason::CONFIG_FILE_INVALID, url_, " has no restore point"));
  const bool only = choice_.generation.empty() && points_.size() == 1;
  if (const auto at = only ? points_.begin() : points_.find(choice_.generation);
      at != points_.end())
    return branches_.Run(
        at->second, at->second, [this](const absl::StatusOr<std::vector<Branch>>& branches) {
          branches.ok() ? reply_(ChooseBranch(*branches)) : reply_(branches.status());
        });
  std::string choices;
  for (const auto& [generation, points] : points_)
    choices += StrCat(choices.empty() ? "" : ", ", generation.ToString(), " (",
                      FormatPointTime(points.front().time), " to ",
                      FormatPointTime(points.back().time), ")");
  reply_(MakeError(Reason::CONFIG_FILE_INVALID, "set restore.generation to one of the backups in ",
                   url_, ": ", choices));
}

// No choice is needed for a time before the fork, or for the exact time of a point.
absl::StatusOr<PointName> PointFinder::ChooseBranch(const std::vector<Branch>& branches) const {
  if (!choice_.branch.empty()) {
    if (const Branch* chosen = FindBranch(branches, choice_.branch))
      return ChooseAmong(chosen->points);
    return MakeError(Reason::CONFIG_FILE_INVALID, "restore.branch must be one of ",
                     DescribeBranches(branches));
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
  return MakeError(Reason::CONFIG_FILE_INVALID, "several copies of the cluster have written to ",
                   url_, ", as after a start from disk images: set restore.branch to one of ",
                   DescribeBranches(branches));
}

absl::StatusOr<PointName> PointFinder::ChooseAmong(const std::vector<PointName>& points) const {
  const absl::StatusOr<PointName> found = FindPoint(points, choice_.time);
  if (!found.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, "restore.point: ", MessageOf(found.status()));
  if (found->complete || found->time == choice_.time) return *found;
  std::string complete;
  for (const PointName& point : points)
    if (point.complete && point.round < found->round)
      complete = StrCat(", or to ", FormatPointTime(point.time), " for the last complete point");
  return MakeError(
      Reason::CONFIG_FILE_INVALID,
      "the restore point is partial, so transactions may be split, or remote segments may be "
      "missing: set restore.point to ",
      FormatPointTime(found->time), " to accept that", complete);
}

}  // namespace varve::server
