// Collector: deletes the restore points that have expired, and the objects that only they needed.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/lineage.h"

namespace varve::server {

// One pass, on the controller. Confined to the store's executor. It keeps no state between passes,
// and touches only its own generation.
//
// Each point is derived from the one before it, so a pack that a point has dropped is never named
// again. A pack that is no newer than the oldest retained point is therefore garbage unless that
// point names it. A deposed controller may have published a point that its successor did not build
// on, so the first point of each later term is consulted too.
class Collector {
 public:
  struct Plan {
    WallTime horizon;
    std::vector<PointName> points;  // of this history, from a fresh listing
    std::set<RoundId> damaged;
    Lineage own;
    std::vector<Branch> others;  // nothing that belongs to these is deleted
    PackSizes in_use;            // by the next point
    // The controller's last round, if it failed. The packs of failed rounds then go at once, since
    // they may be what fills the store.
    std::optional<RoundId> failed;
    bool store_full = false;  // so do the packs that earlier controllers left behind
  };

  Collector(AsyncStore store, DirectoryId generation, Plan plan)
      : store_(store), generation_(generation), plan_(std::move(plan)) {}

  // Keeps the newest point at or before the horizon, the newest sound and complete one among those,
  // and all later ones.
  AsyncStatus Run();
  // Deletes what only this one of the plan's other branches has.
  AsyncStatus Drop(std::string branch);
  // The points that the pass deletes.
  [[nodiscard]] const std::set<RoundId>& expired() const { return expired_; }

 private:
  std::vector<std::string> Choose();
  AsyncStatus ReadConsulted();
  [[nodiscard]] bool InOtherBranch(RoundId round) const;
  [[nodiscard]] bool IsGarbage(RoundId pack) const;
  AsyncStatus DeletePacks();

  const AsyncStore store_;
  const DirectoryId generation_;
  Plan plan_;
  std::optional<Branch> dropped_;
  std::set<RoundId> expired_;
  RoundId oldest_;
  std::vector<size_t> consulted_;  // of the points
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_COLLECTOR_H_
