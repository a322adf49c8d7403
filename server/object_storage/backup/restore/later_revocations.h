// Keeps the restore of an earlier point from giving back the access that later points have revoked.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LATER_REVOCATIONS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LATER_REVOCATIONS_H_

#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/restore/restore_options.h"

namespace varve::server {

// Revises the security records in the point's `metadata` by the newest point of each history that
// continues it, and reports each decision. CONFIG_FILE_INVALID if the point has users but leaves
// the rights of clients without a login to a configuration that does not state them. The arguments
// must outlive the call.
AsyncStatus ApplyLaterRevocations(AsyncStore store, PointName point, const RestoreOptions& options,
                                  WallTime now, KeyedValues* metadata);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_LATER_REVOCATIONS_H_
