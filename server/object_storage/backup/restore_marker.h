// The file DIR/restore, which records that a data directory began with a restore
// (docs/internals/formats.md, "The restore file").
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_MARKER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_MARKER_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/object_storage/backup/object_keys.h"

namespace varve::server {

struct RestoreMarker {
  std::optional<PointName> unfinished;  // the point that is being loaded
  WallTime paused_until;                // deletion by age; 0: not paused
};

// These block. The result is nullopt if there is no such file.
absl::StatusOr<std::optional<RestoreMarker>> ReadRestoreMarker(FileSystem& files,
                                                               const std::string& directory);
absl::Status WriteRestoreMarker(FileSystem& files, const std::string& directory,
                                const RestoreMarker& marker);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_MARKER_H_
