// What restore points need from the store, and what they lack. Nothing here calls the store.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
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
  std::string fault = {};              // the key that the last listing showed to be unusable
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

// The objects that the points of one generation need. Plain bookkeeping; not thread-safe.
//
// Each point is derived from the one before it, so consecutive points need an object. A manifest
// does not name remote segments, but it shows when the list of a log has changed. The consecutive
// points with the same list are a *run*, and the list is read once for each run.
class PointNeeds {
 public:
  using Version = std::tuple<uint64_t, int64_t, uint32_t>;
  struct Run {
    GroupId group;
    Version version;
    RoundSpan points;
    bool read = false;
    bool checked = false;  // a listing has followed the reading of all its rows
    bool expired = false;
    Offset start = {};
    std::vector<OffsetRange> gaps = {};
    std::set<RoundId> others = {};  // points within the span that have another list
  };

  explicit PointNeeds(DirectoryId generation) : generation_(generation) {}
  static Version VersionOf(const stored::LogCut& cut);

  // `bytes` is the size of the manifest.
  void NotePoint(const Manifest& point, uint64_t bytes);
  void NoteList(const std::shared_ptr<Run>& run, const ArchiveList& list);
  // Forgets what none of the points needs.
  void Prune(const std::vector<PointName>& points);

  // The check must be given contents(), and its result must go to NoteChecked.
  void AddRowsTo(ArchiveCheck* check);
  void NoteChecked(const ArchiveCheck& check);
  // A leader has found this object of a remote segment unusable. The next check decides.
  void NoteFault(const std::string& key);
  // Takes what the leaders have found among the remote segments of a new point.
  void NoteAudit(const Manifest& point, const stored::BackupAnswer& audit);

  // The manifests and packs, by key.
  [[nodiscard]] std::map<std::string, NeededObject>& listed() { return listed_; }
  [[nodiscard]] RowContents& contents() { return contents_; }
  [[nodiscard]] const std::vector<std::shared_ptr<Run>>& runs() const { return runs_; }
  [[nodiscard]] std::vector<NeededObject> Objects(bool only_faulty = false) const;
  // A part yields its segment.
  [[nodiscard]] std::optional<NeededObject> Find(const std::string& key) const;
  [[nodiscard]] PointLosses Losses() const;

 private:
  struct Upload {
    ArchiveRow row;
    // The runs are shared, because they grow with each new point.
    std::shared_ptr<const Run> first;
    std::shared_ptr<const Run> last;
    Offset start;  // the lowest of its runs
    std::string fault = {};

    [[nodiscard]] RoundSpan points() const { return {first->points.first, last->points.last}; }
  };
  struct Log {
    std::string name;
    // Only these two runs grow, so the order of all runs stays the same.
    std::shared_ptr<Run> oldest;
    std::shared_ptr<Run> newest;
  };

  void NoteCut(const stored::LogCut& cut, RoundId round, Log* log);
  void AddRows(GroupId group, const std::vector<ArchiveRow>& rows, const Upload& user);
  // Passes the runs of the known pages on to their rows.
  void Propagate();
  [[nodiscard]] NeededObject ObjectOf(GroupId group, const Upload& upload) const;

  const DirectoryId generation_;
  std::map<std::string, NeededObject> listed_;
  PointLosses stated_losses_;  // by manifests and by leaders
  std::map<GroupId, Log> logs_;
  std::vector<std::shared_ptr<Run>> runs_;
  std::map<UploadId, Upload> uploads_;
  RowContents contents_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_NEEDS_H_
