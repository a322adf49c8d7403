// UploadAudit: tells the garbage of a partition from uploads that another history of it made.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_AUDIT_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_AUDIT_H_

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/archive/archive_check.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/backup_round.h"

namespace varve::server {

// Answers KIND_CHECK_HISTORY. `reply` runs on the group's shard.
void CheckHistory(PartitionHost& host, const stored::BackupCall& call,
                  Reply<stored::BackupAnswer> reply);

// One audit of one partition, on the controller. Confined to the backup's executor.
//
// Only committed records are uploaded. The log therefore has or had the records of every upload
// that its own leaders made, and any other upload may be the only copy of its records.
class UploadAudit {
 public:
  // `start` is that of the list of the broker `leader`.
  UploadAudit(const BackupParts& parts, CallBroker call, NodeId leader, const ArchivePlace& place,
              Offset start);

  // Takes the ascending ids of all rows of the list, and the gaps between the rows.
  void SetNamed(const std::vector<ArchiveId>& ids, std::set<SegmentLoss> gaps);
  // Takes a segment that the list does not name and never will. Call it after SetNamed.
  void AddUnnamed(const ArchiveId& id);
  // Returns what is wrong, or an empty text. NOT_LEADER if the leader does not answer.
  AsyncOr<std::string> Run();

 private:
  // The uploads of one leader: its term and salt.
  using Author = std::pair<Term, uint32_t>;

  // Whether the segment has records that the partition lacks.
  AsyncOr<bool> HasForeignRecords(ArchiveSpan span);
  [[nodiscard]] bool IsInGap(const ArchiveSpan& span) const;
  [[nodiscard]] std::string Finding(const ArchiveId& id, std::string_view what) const;

  const BackupParts& parts_;
  const CallBroker call_;
  const NodeId leader_;
  const ArchivePlace place_;
  const Offset start_;
  std::set<SegmentLoss> gaps_;
  std::map<Term, ArchiveId> newest_named_;
  std::set<ArchiveId> unnamed_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_AUDIT_H_
