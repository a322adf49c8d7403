// RemoteLosses: finds the offsets that a log's remote segments lacked when a point was made.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_REMOTE_LOSSES_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_REMOTE_LOSSES_H_

#include <functional>
#include <utility>

#include "server/object_storage/backup/archive_walk.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// Confined to `home`. The losses are the gaps between rows, and the placeholders that an index
// lists. It reads the pages, and only those indexes whose rows say that they list any.
class RemoteLosses {
 public:
  struct Options {
    Offset below;  // the log's image holds the offsets from here on
    bool skips_damage = false;
    std::function<void(OffsetRange)> report;
  };

  RemoteLosses(Executor& home, const ArchiveList& list, const ArchiveSite& site, Options options)
      : place_(site.place),
        options_(std::move(options)),
        start_(list.start),
        local_start_(list.local_start),
        next_(list.start),
        walk_(home, list, site),
        calls_(*site.store, home) {}

  // Reports in the order of offsets. `done` may destroy this object.
  void Run(ObjectStore::Done done);

 private:
  void WalkOn();
  void ReadIndex(const ArchiveRow& row);
  void GoOnAfter(const absl::Status& status);
  void Report(OffsetRange lost) const;

  const ArchivePlace place_;
  const Options options_;
  const Offset start_;
  const Offset local_start_;
  Offset next_;  // after the last row
  ArchiveWalk walk_;
  StoreCalls calls_;
  ObjectStore::Done done_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_REMOTE_LOSSES_H_
