// Finds the highest term that the restore points in a store show.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_

#include "server/object_storage/backup/lineage.h"

namespace varve::server {

Term HighestTermIn(const Manifest& point);

// Reads the newest readable point of each branch of each generation, and raises `highest` to what
// it has read, also if it fails. It fails if the store is unavailable, and skips what a second
// attempt could not read either.
AsyncStatus RaiseToUsedTerms(AsyncStore store, Term* highest);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_
