// ArchivePresence: checks that a store lists all remote segments of a log, without reading them.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PRESENCE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PRESENCE_H_

#include <cstdint>
#include <map>
#include <string>

#include "server/object_storage/archive/object_scan.h"
#include "server/object_storage/backup/archive_walk.h"

namespace varve::server {

// Confined to `home`. It reads the pages, and compares a listing with the sizes in the rows.
class ArchivePresence {
 public:
  ArchivePresence(Executor& home, const ArchiveList& list, const ArchiveSite& site)
      : home_(home),
        site_(site),
        walk_(home, list, site),
        scan_(*site.store, home, ArchivePrefix(site.place)) {}

  // DATA_LOSS names an object that is missing or cut off. `done` may destroy this object.
  void Run(ObjectStore::Done done);

 private:
  struct Upload {
    uint64_t index_bytes = 0;
    uint64_t part_bytes = 0;
    uint64_t parts_seen = 0;  // a bit for each of the first 64
    std::string frozen;       // a key
  };

  void Note(const ObjectInfo& object);
  void WalkOn();
  void Judge(const ArchiveRow& row);

  Executor& home_;
  const ArchiveSite site_;
  ArchiveWalk walk_;
  ObjectScan scan_;
  std::map<ArchiveId, Upload> uploads_;
  ObjectStore::Done done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_ARCHIVE_PRESENCE_H_
