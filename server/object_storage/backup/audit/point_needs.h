// What restore points need from the store, and what they lack. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_

#include <map>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// The points from one round to another, both included. Rounds ascend whatever the clocks do.
struct RoundSpan {
  RoundId first;
  RoundId last;

  [[nodiscard]] bool Contains(RoundId round) const { return first <= round && round <= last; }
  void Add(RoundSpan other);
};

// Those of the points, which ascend, that are in the span.
std::span<const PointName> PointsWithin(const std::vector<PointName>& points, RoundSpan span);
// Whether all the points of the span are gone. A span may also end with a point that is not stored
// yet.
bool HasExpired(const std::vector<PointName>& points, RoundSpan span);

// A manifest, a pack, a page, or a remote segment with its parts.
struct NeededObject {
  std::string key;
  uint64_t bytes = 0;
  RoundSpan points;
  std::optional<ArchiveRow> row = {};  // of a page or a segment
  ArchivePlace place = {};
};

// Offsets that the cluster had lost before it made a point.
struct LostRecords {
  std::string partition;
  Offset from;
  Offset to;
  std::string messages = {};  // if set, it counts the messages of queues that those records lack

  auto operator<=>(const LostRecords&) const = default;
  // "orders/3: offsets 8 to 9 are lost"
  [[nodiscard]] std::string ToString() const;
};
using PointLosses = std::map<LostRecords, RoundSpan>;

inline constexpr size_t kMostListedLosses = 100;

void AddLoss(const LostRecords& lost, RoundSpan points, PointLosses* losses);
// Adds the placeholders in the point's packs. Those in remote segments are not in the manifest.
void AddLossesOf(const Manifest& point, PointLosses* losses);
// One line for each loss, up to kMostListedLosses.
std::vector<std::string> DescribeLosses(const PointLosses& losses);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_
