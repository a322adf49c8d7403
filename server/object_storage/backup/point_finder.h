// PointFinder: chooses the restore point that a restore or a command means.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_

#include <optional>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/object_storage/backup/generations.h"
#include "server/object_storage/backup/lineage.h"

namespace varve::server {

struct PointChoice {
  DirectoryId generation;   // empty: as ChooseGeneration decides
  WallTime time;            // the newest point at or before it; 0: the newest
  std::string branch = {};  // needed if copies of the cluster have written to the generation
};

// Describes the caller of a PointFinder. The default is the restore of a cluster.
struct PointCaller {
  Reason reason = Reason::CONFIG_FILE_INVALID;  // of the errors
  std::string prefix = "restore.";              // of the options that the errors name
  // Whether a partial point must be named exactly, and the caller has an option for the branch.
  bool strict = true;
  // Of a running cluster that reads its own store. Only the controller knows its branch.
  Generation own = {};
  std::optional<std::vector<PointName>> own_branch = {};
};

// Confined to the store's executor. It never guesses: where the choice is not clear, the error
// lists the generations or branches, and names the option that chooses.
class PointFinder {
 public:
  PointFinder(AsyncStore store, PointChoice choice, PointCaller caller = {})
      : store_(store),
        url_(store.objects().url()),
        choice_(std::move(choice)),
        caller_(std::move(caller)) {}

  AsyncOr<PointName> Run() const;

 private:
  [[nodiscard]] absl::StatusOr<PointName> ChooseBranch(const std::vector<Branch>& branches) const;
  [[nodiscard]] absl::StatusOr<PointName> ChooseAmong(const std::vector<PointName>& points) const;
  [[nodiscard]] absl::Status Refuse(const std::string& why) const;

  const AsyncStore store_;
  const std::string url_;
  const PointChoice choice_;
  const PointCaller caller_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_
