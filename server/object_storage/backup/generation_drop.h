// Deletes the backup and the remote segments of another generation.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATION_DROP_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATION_DROP_H_

#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// Serves KIND_DROP_GENERATION on the backup's executor.
// The points go first, so that no listed point lacks an object, and the identity objects go last,
// so that the generation stays listed until a repeated call has deleted the rest.
AsyncStatus DropGeneration(const BackupParts& parts, const stored::BackupCall& call,
                           bool has_complete_point);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATION_DROP_H_
