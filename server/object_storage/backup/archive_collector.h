// ArchiveCollector: deletes the archived segments that nothing can name any more.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COLLECTOR_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COLLECTOR_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/backup/archive_guard.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/store_calls.h"
#include "server/object_storage/backup/upload_audit.h"

namespace varve::server {

// Answers KIND_DESCRIBE_ARCHIVE. `reply` runs on the group's shard.
void DescribeArchive(PartitionHost& host, GroupId group, Reply<stored::BackupAnswer> reply);

// A restore point may name the objects that partitions had at some time in [from, to].
struct PointSpan {
  WallTime from;
  WallTime to;
};
// A partial point keeps images from as far back as the complete one before it. The result ascends.
std::vector<PointSpan> SpansOfPoints(std::vector<PointName> points);

// One pass, on the controller. Confined to the backup's executor. It touches only its own
// generation, and goes through the partitions that have objects, one after another.
//
// An upload that its partition neither names nor can still commit is noted in the store with the
// time. A later pass deletes it, once no restore point from before that time is left, or if it was
// created after all that the points name. The pass reads no manifest, so it costs the same with any
// number of points.
//
// Nothing is noted before an UploadAudit has passed it or the guard has stored a hold, and nothing
// is deleted unless the guard permits it.
class ArchiveCollector {
 public:
  struct Options {
    // Whether this history has made the point.
    std::function<bool(RoundId)> is_own;
    // Points that may reach the store, though no listing shows them yet.
    std::vector<PointName> pending_points;
    // No point up to the round `head` names an upload that was created later. None: not known.
    std::optional<WallTime> newest_upload;
    RoundId head;
    // Whether a topic is being restored, whose partitions the metadata does not name yet.
    std::function<bool()> restores_topic;
  };

  // The guard must outlive the collector.
  ArchiveCollector(const BackupParts& parts, CallBroker call, ArchiveGuard& guard, Options options);

  // A partition that fails does not stop the others.
  AsyncStatus Run();

 private:
  // What is known about the partition whose turn it is.
  struct Turn {
    ArchivePlace place;
    // The uploads from this one on may still be committed. None: the partition was deleted.
    std::optional<ArchiveId> first_unsettled;
    std::unique_ptr<UploadAudit> audit;  // null if the partition was deleted
    std::vector<ArchiveId> named;
    WallTime answered;
    // After replicas were given up: the terms below this one may have uploaded what no list of the
    // surviving log ever named.
    Term recovered_at;
    WallTime expired_before;  // by the topic's retention.ms
    ArchiveGarbage noted;     // by earlier passes
    ArchiveGarbage kept;
    bool has_notes = false;
  };

  AsyncStatus CollectPartition();
  // These two return false if the partition must wait for the next pass.
  AsyncOr<bool> AskLeader();
  Async<bool> ConfirmDeleted();
  AsyncStatus ReadNotes();
  AsyncStatus DeleteUnneeded();
  // Whether the object is to be deleted now. If it is unneeded but stays, it is noted.
  bool Judge(const ArchiveId& id);
  // Whether a restore point may name an upload that its partition has not needed since that time.
  [[nodiscard]] bool MayBeInPoint(const ArchiveId& id, WallTime since) const;
  [[nodiscard]] bool MayBeInFlight(const ArchiveId& id) const;
  [[nodiscard]] bool MayBeLostHistory(const ArchiveId& id) const;
  AsyncStatus WriteNotes();

  const BackupParts& parts_;
  const AsyncStore store_;
  const CallBroker call_;
  ArchiveGuard& guard_;
  const Options options_;
  const DirectoryId generation_;
  const WallTime begun_;
  // Allows for clocks that differ, and for manifests that arrive late.
  const int64_t margin_ms_;
  std::optional<std::vector<PointSpan>> points_;
  std::optional<WallTime> newest_upload_;  // that any of the points names
  Turn turn_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ARCHIVE_COLLECTOR_H_
