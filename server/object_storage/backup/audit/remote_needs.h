// RemoteNeeds: which restore points need which remote segments.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_NEEDS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_NEEDS_H_

#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"

namespace varve::server {

// Plain bookkeeping; not thread-safe. RemoteAudit reads from the store what it lacks.
//
// A manifest does not name remote segments, but it shows when the list of a log has changed. The
// consecutive points with the same list are a *run*, and the list is read once for each run.
class RemoteNeeds {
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
  // A page, or a segment with its index and parts.
  struct Upload {
    ArchiveRow row;
    // The runs are shared, because they grow with each new point.
    std::shared_ptr<const Run> first;
    std::shared_ptr<const Run> last;
    Offset start;  // the lowest of its runs
    bool opened = false;
    std::vector<ArchiveRow> rows = {};  // of a page
    std::vector<OffsetRange> lost = {};
    std::string fault = {};  // the key that the last listing showed to be missing or unusable

    [[nodiscard]] RoundSpan points() const { return {first->points.first, last->points.last}; }
    [[nodiscard]] bool must_open() const { return !opened && (row.level > 0 || row.has_losses); }
  };
  using Uploads = std::map<std::pair<GroupId, ArchiveId>, Upload>;

  explicit RemoteNeeds(DirectoryId generation) : generation_(generation) {}
  static Version VersionOf(const stored::LogCut& cut);

  void NotePoint(const Manifest& point);
  void NoteList(const std::shared_ptr<Run>& run, const ArchiveList& list);
  // Passes the runs of the opened pages on to their rows.
  void Propagate();
  // Forgets what none of the points needs.
  void Prune(const std::vector<PointName>& points);

  [[nodiscard]] const DirectoryId& generation() const { return generation_; }
  [[nodiscard]] const std::vector<std::shared_ptr<Run>>& runs() const { return runs_; }
  [[nodiscard]] Uploads& uploads() { return uploads_; }
  [[nodiscard]] const Uploads& uploads() const { return uploads_; }
  // The upload that has this object; null if no known list names it.
  [[nodiscard]] const Upload* Find(const std::string& key) const;
  [[nodiscard]] NeededObject ObjectOf(GroupId group, const Upload& upload) const;
  void AddLosses(PointLosses* losses) const;

 private:
  struct Log {
    std::string name;
    // Only these two runs grow, so the order of all runs stays the same.
    std::shared_ptr<Run> oldest;
    std::shared_ptr<Run> newest;
  };

  void NoteCut(const stored::LogCut& cut, RoundId round, Log* log);
  void AddRows(GroupId group, const std::vector<ArchiveRow>& rows, const Upload& user);

  const DirectoryId generation_;
  std::map<GroupId, Log> logs_;
  std::vector<std::shared_ptr<Run>> runs_;
  Uploads uploads_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_REMOTE_NEEDS_H_
