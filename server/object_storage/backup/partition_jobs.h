// PartitionJobs: works through the partitions of a restore point, a few at a time.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/backup/image_reader.h"

namespace varve::server {

// Confined to `home`. Damage does not stop the other jobs, so that the error can name all that is
// affected; any other error does.
class PartitionJobs {
 public:
  using Job = absl::AnyInvocable<AsyncStatus()>;

  // `names`: of the groups, for errors.
  PartitionJobs(Executor& home, std::map<GroupId, std::string> names)
      : home_(home), names_(std::move(names)) {}

  void Add(GroupId group, Job job) { waiting_.emplace_back(group, std::move(job)); }
  // Runs the jobs that were added. None is left when it ends.
  AsyncStatus Run();
  [[nodiscard]] const std::map<GroupId, absl::Status>& damaged() const { return damaged_; }

 private:
  AsyncStatus RunJob(GroupId group, Job job);
  [[nodiscard]] absl::Status DescribeDamage() const;

  Executor& home_;
  std::map<GroupId, std::string> names_;
  std::vector<std::pair<GroupId, Job>> waiting_;
  std::map<GroupId, absl::Status> damaged_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_PARTITION_JOBS_H_
