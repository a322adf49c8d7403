// The generations in a store, and the rule by which a time chooses among them
// (docs/internals/backup.md, "Generations").
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATIONS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATIONS_H_

#include <vector>

#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

struct Generation {
  DirectoryId id;
  stored::BackupOrigin origin = {};    // empty if the cluster was not restored, or that is unknown
  std::vector<PointName> points = {};  // ascending

  [[nodiscard]] WallTime newest() const;
  [[nodiscard]] bool DescendsFrom(const DirectoryId& other) const;
};

// The generation of a running cluster, without its points.
Generation OwnGeneration(const Catalogue& catalogue);
// The origin of a cluster that is restored from this point.
stored::BackupOrigin OriginAfterRestore(const Manifest& point, WallTime now);

// The generation with the newest point comes first. Some may have no point. With `origins`, it
// reads a manifest of each if there are several.
AsyncOr<std::vector<Generation>> ReadGenerations(AsyncStore store, bool origins);

// The generation that `time` means, or null if that is not clear. All generations must have points.
// `own` has an empty id unless a running cluster reads its own store.
const Generation* ChooseGeneration(const std::vector<Generation>& generations, WallTime time,
                                   const Generation& own);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_GENERATIONS_H_
