// The backups in a store that a new cluster would leave behind.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ABANDONED_BACKUPS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ABANDONED_BACKUPS_H_

#include <vector>

#include "server/object_storage/backup/point_finder.h"

namespace varve::server {

// What a cluster is to begin with.
struct ClusterOrigin {
  ObjectStore* source = nullptr;  // null: it begins empty
  PointChoice choice = {};
  // The generations that the operator has agreed to leave behind. A cluster that runs adds its own
  // generation to the store, so this consent cannot cover the loss of that cluster.
  std::vector<DirectoryId> abandoned = {};
};

// Fails with CONFIG_FILE_INVALID if `own`, the new cluster's store, has a backup that the cluster
// would not continue and that `origin` does not abandon. An error of a store is passed on.
AsyncStatus CheckNoBackupIsAbandoned(AsyncStore own, ClusterOrigin origin);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ABANDONED_BACKUPS_H_
