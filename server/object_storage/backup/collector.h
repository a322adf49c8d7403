// Collector: deletes the restore points that have expired, and the objects that only they needed.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_

#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// One pass, on the controller. Confined to `home`. It keeps no state between passes, and touches
// only its own generation.
//
// Each point is derived from the one before it, so a pack that a point has dropped is never named
// again. A pack that is no newer than the oldest retained point is therefore garbage unless that
// point names it. A deposed controller may have published a point that its successor did not build
// on, so the first point of each later term is consulted too.
class Collector {
 public:
  Collector(ObjectStore& store, Executor& home, DirectoryId generation)
      : calls_(store, home), generation_(generation) {}

  // Keeps the newest point at or before `horizon`, all later ones, and the newest complete one.
  // `done` may destroy the collector.
  void Run(WallTime horizon, ObjectStore::Done done);
  // The points that the pass deletes.
  [[nodiscard]] const std::set<RoundId>& expired() const { return expired_; }

 private:
  void Choose(const std::vector<PointName>& points, WallTime horizon);
  void ReadNextManifest();
  void Note(const Manifest& manifest);
  void DeletePacks();
  void Finish(const absl::Status& status);

  StoreCalls calls_;
  const DirectoryId generation_;
  ObjectStore::Done done_;
  std::set<RoundId> expired_;
  RoundId oldest_;
  std::vector<PointName> consulted_;
  std::set<std::string> named_packs_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_
