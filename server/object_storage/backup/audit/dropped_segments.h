// DroppedSegmentAudit: looks for the remote segments that only restore points still need, because a
// trim, retention or the deletion of their topic has dropped them. No leader audits those.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DROPPED_SEGMENTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DROPPED_SEGMENTS_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/store_memory.h"

namespace varve::server {

// Exists on the controller, confined to the backup's executor.
//
// The start and the end of a log's list of segments ascend from point to point. The audit therefore
// bisects for a few points whose lists cover all others, and keeps the lists that it has read. What
// it cannot read, it tries again the next time.
class DroppedSegmentAudit {
 public:
  DroppedSegmentAudit(const BackupParts& parts, CallBroker call, StoreMemory& memory);

  // Notes the faults in the memory. A call during an audit only waits for its end. `done` may run
  // within the call.
  void Run(const Manifest& head, const std::vector<PointName>& points, Task done);

 private:
  using List = std::shared_ptr<const ArchiveList>;  // null: the point has no segments of the log
  struct KnownLog {
    RoundId last;  // the newest point that is known to have segments of it
    std::map<RoundId, List> lists;
    Offset lowest_start;  // no list of any point begins before it
  };
  // The audit of one log.
  struct Turn {
    GroupId group;
    size_t next = 0;  // the points [next, end) are left
    size_t end = 0;
    std::optional<Offset> checked = {};  // the offsets below it are done with
    Offset live_start = {};              // the leader audits the offsets from here on
    std::set<RoundId> unreadable = {};
  };

  void NoteLogs(const Manifest& point);
  void ReadNextManifest();
  void NextLog();
  void AskLeader();
  void Step();
  // None if the list of this point has not been read.
  [[nodiscard]] std::optional<List> ListAt(size_t point) const;
  void ReadList(size_t point);
  void ReadImage();
  void ReadEntries();
  void OnList(const absl::StatusOr<List>& list);
  void Check(size_t point, const List& list);
  void Finish();

  const BackupParts& parts_;
  const CallBroker call_;
  StoreMemory& memory_;
  ArchiveMetrics unused_metrics_;
  const ArchiveParts archive_;
  StoreCalls calls_;
  std::map<GroupId, KnownLog> logs_;
  std::set<RoundId> noted_;  // the points that NoteLogs has seen
  // Of the audit in flight.
  std::vector<PointName> points_;
  std::vector<PointName> unnoted_;
  Turn turn_;
  RoundId reading_;
  Manifest manifest_;  // the latest that was read
  std::unique_ptr<ImageReader> reader_;
  std::unique_ptr<ArchiveCheck> check_;
  std::vector<Task> waiting_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_DROPPED_SEGMENTS_H_
