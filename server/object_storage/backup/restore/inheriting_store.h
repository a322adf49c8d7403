// The object store of a cluster that may not have copied all its history since its restore.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_INHERITING_STORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_INHERITING_STORE_H_

#include <memory>

#include "common/object_store/object_store.h"
#include "server/object_storage/backup/backup_options.h"

namespace varve::server {

class Catalogue;

// Passes every call to `options.store`. A remote segment that this store lacks is read from the
// source of the restore, as long as Catalogue::inherited_history names its partition. Listings show
// only what has been copied. The catalogue must outlive the result.
std::unique_ptr<ObjectStore> InheritingStore(BackupOptions options, const Catalogue& catalogue);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_INHERITING_STORE_H_
