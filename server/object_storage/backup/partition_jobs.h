// PartitionJobs: works through the partitions of a restore point, a few at a time.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "server/object_storage/backup/image_reader.h"

namespace varve::server {

// Confined to `home`. Damage does not stop the other jobs, so that the error can name all that is
// affected; any other error does.
class PartitionJobs {
 public:
  // Starts the work, and returns the object that does it. That lives until after `done`.
  using Job = absl::AnyInvocable<std::shared_ptr<void>(ObjectStore::Done done)>;

  // `names`: of the groups, for errors.
  PartitionJobs(Executor& home, std::map<GroupId, std::string> names)
      : home_(home), names_(std::move(names)) {}

  void Add(GroupId group, Job job) { waiting_.emplace_back(group, std::move(job)); }
  // Runs the jobs that were added. When `done` runs, none is left; it may destroy this object.
  void Run(ObjectStore::Done done);
  [[nodiscard]] const std::map<GroupId, absl::Status>& damaged() const { return damaged_; }

 private:
  void Advance();
  void OnDone(GroupId group, const absl::Status& status);
  [[nodiscard]] absl::Status Outcome() const;

  Executor& home_;
  std::map<GroupId, std::string> names_;
  std::deque<std::pair<GroupId, Job>> waiting_;
  std::map<GroupId, std::shared_ptr<void>> running_;
  std::map<GroupId, absl::Status> damaged_;
  absl::Status failure_;
  ObjectStore::Done done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_
