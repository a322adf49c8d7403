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
  if (unlisted_.empty()) return reply_(Choose());
  calls_.ListPoints(unlisted_.back(), [this](absl::StatusOr<std::vector<PointName>> points) {
    if (!points.ok()) return reply_(points.status());
    if (!points->empty()) points_[unlisted_.back()] = *std::move(points);
    unlisted_.pop_back();
    ListNext();
  });
}

absl::StatusOr<PointName> PointFinder::Choose() const {
  if (points_.empty()) return MakeError(Reason::CONFIG_FILE_INVALID, url_, " has no restore point");
  if (choice_.generation.empty() && points_.size() == 1)
    return ChooseAmong(points_.begin()->second);
  if (const auto at = points_.find(choice_.generation); at != points_.end())
    return ChooseAmong(at->second);
  std::string choices;
  for (const auto& [generation, points] : points_)
    choices += StrCat(choices.empty() ? "" : ", ", generation.ToString(), " (",
                      FormatPointTime(points.front().time), " to ",
                      FormatPointTime(points.back().time), ")");
  return MakeError(Reason::CONFIG_FILE_INVALID, "set restore.generation to one of the backups in ",
                   url_, ": ", choices);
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
      "some partitions of the restore point are older than the others, so transactions "
      "may be split: set restore.point to ",
      FormatPointTime(found->time), " to accept that", complete);
}

}  // namespace varve::server
