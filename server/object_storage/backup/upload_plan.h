// How a replica's log continues its image in the store. The functions run on the log's shard.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_PLAN_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_PLAN_H_

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/object_storage/backup/manifest.h"
#include "storage/partition_log.h"

namespace varve::server {

struct UploadPlan {
  stored::LogImage image;  // as it will be, without extents and without a new state
  bool replaces_all = false;
  Index from;  // beyond the cut if no entry is new
  // The end of the extent that the new entries follow, until the first of them has been read.
  std::optional<stored::LogExtent> follows;
  uint32_t merges = 0;
  bool loads_state = false;
  // The version of the files that the entries are to come from.
  Index consistent_from;
  uint64_t edition = 0;
};

// The process that reads the log.
struct UploadSource {
  NodeId node;
  uint64_t process = 0;
};

// OFFSET_NOT_AVAILABLE if the log does not hold what it held at the cut.
absl::StatusOr<UploadPlan> PlanUpload(const storage::PartitionLog& log,
                                      const stored::UploadTask& task, UploadSource source);

// Makes the first entry of an upload begin where the extent ends. Compaction may have widened an
// earlier entry across that place. Returns false if the entry cannot continue the extent.
bool JoinExtent(const stored::LogExtent& extent, Entry* entry);

// Sets the fields of feature level 9 for the entry that now ends the extent.
void NoteInExtent(const Entry& entry, stored::LogExtent* extent);

// Whether entries from `from` on, which were just read, may be combined with the earlier ones.
bool IsSameEdition(const storage::PartitionLog& log, const UploadPlan& plan, Index from);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_UPLOAD_PLAN_H_
