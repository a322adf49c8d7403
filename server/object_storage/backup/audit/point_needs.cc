#include "server/object_storage/backup/audit/point_needs.h"

#include <algorithm>

#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server {

void RoundSpan::Add(RoundSpan other) {
  first = std::min(first, other.first);
  last = std::max(last, other.last);
}

std::span<const PointName> PointsWithin(const std::vector<PointName>& points, RoundSpan span) {
  return {std::ranges::lower_bound(points, span.first, {}, &PointName::round),
          std::ranges::upper_bound(points, span.last, {}, &PointName::round)};
}

bool HasExpired(const std::vector<PointName>& points, RoundSpan span) {
  return !points.empty() && span.last < points.back().round && PointsWithin(points, span).empty();
}

std::string LostRecords::ToString() const {
  if (!messages.empty()) return StrCat(partition, ": ", ToValidUtf8(messages));
  return StrCat(partition, ": offsets ", from, " to ", to - 1, " are lost");
}

void AddLoss(const LostRecords& lost, RoundSpan points, PointLosses* losses) {
  if (lost.from < lost.to) losses->try_emplace(lost, points).first->second.Add(points);
}

void AddLossesOf(const Manifest& point, PointLosses* losses) {
  const RoundId round = NameOf(point).round;
  std::map<GroupId, std::string> names;
  for (const stored::LogImage& image : point.logs()) {
    for (const stored::LogExtent& extent : image.extents()) {
      for (const stored::LostOffsetRange& lost : extent.lost()) {
        if (names.empty()) names = PartitionNames(point);
        AddLoss({names[GroupId(image.cut().group_id())],
                 Offset(std::max(lost.first(), image.cut().start_offset())), Offset(lost.next()),
                 lost.lost_messages()},
                {round, round}, losses);
      }
    }
  }
}

std::vector<std::string> DescribeLosses(const PointLosses& losses) {
  std::vector<std::string> lines;
  for (const auto& [lost, points] : losses)
    if (lines.size() < kMostListedLosses) lines.push_back(lost.ToString());
  return lines;
}

}  // namespace varve::server
