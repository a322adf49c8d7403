// UsedTerms: finds the highest term that the restore points in a store show.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_

#include <vector>

#include "server/object_storage/backup/lineage.h"

namespace varve::server {

Term HighestTermIn(const Manifest& point);

// Confined to `home`. It reads the newest readable point of each branch of each generation.
class UsedTerms {
 public:
  UsedTerms(ObjectStore& store, Executor& home) : calls_(store, home) {}

  // Fails if the store is unavailable. It skips what a second attempt could not read either.
  void Read(ObjectStore::Done done);
  // Of what has been read, also after a failure.
  [[nodiscard]] Term highest() const { return highest_; }

 private:
  void ListNextGeneration();
  void ReadNextBranch();
  void ContinueAfter(const absl::Status& status);

  StoreCalls calls_;
  BranchFinder finder_{calls_};
  ObjectStore::Done done_;
  std::vector<DirectoryId> generations_;
  std::vector<Branch> branches_;
  Term highest_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_USED_TERMS_H_
