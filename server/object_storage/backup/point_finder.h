// PointFinder: chooses the restore point that a new cluster starts from.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_

#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/lineage.h"

namespace varve::server {

struct PointChoice {
  DirectoryId generation;   // empty: the only one in the store
  WallTime time;            // the newest point at or before it; 0: the newest
  std::string branch = {};  // needed if copies of the cluster have written to the generation
};

// Confined to `home`. It never guesses: the operator must choose among several generations or
// branches, and must name a partial point exactly. Errors are CONFIG_FILE_INVALID, and list the
// choices.
class PointFinder {
 public:
  PointFinder(ObjectStore& store, Executor& home, PointChoice choice)
      : calls_(store, home), url_(store.url()), choice_(choice) {}

  void Run(Reply<PointName> reply);

 private:
  void ListNext();
  void ChooseGeneration();
  [[nodiscard]] absl::StatusOr<PointName> ChooseBranch(const std::vector<Branch>& branches) const;
  [[nodiscard]] absl::StatusOr<PointName> ChooseAmong(const std::vector<PointName>& points) const;

  StoreCalls calls_;
  BranchFinder branches_{calls_};
  const std::string url_;
  const PointChoice choice_;
  Reply<PointName> reply_;
  std::vector<DirectoryId> unlisted_;
  std::map<DirectoryId, std::vector<PointName>> points_;  // of the generations that have any
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_POINT_FINDER_H_
