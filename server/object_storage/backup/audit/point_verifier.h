// PointVerifier: reads and checks every byte of a restore point, as a restore would.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_

#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"
#include "server/object_storage/backup/partition_jobs.h"

namespace varve::server {

// It needs no broker. Confined to `home`. Destroying it abandons the work.
class PointVerifier {
 public:
  PointVerifier(ObjectStore& store, Executor& home, Manifest point)
      : store_(store), home_(home), point_(std::move(point)) {}

  // Answers with the records that the cluster had lost before it made the point. DATA_LOSS names
  // the partitions that cannot be restored. `reply` may destroy the verifier.
  void Run(Reply<std::vector<std::string>> reply);
  [[nodiscard]] const Manifest& point() const { return point_; }
  [[nodiscard]] const std::map<GroupId, absl::Status>& damaged() const { return jobs_.damaged(); }

 private:
  struct LogCheck;
  void CheckArchive(GroupId group, LogCheck& log, ObjectStore::Done done);

  ObjectStore& store_;
  Executor& home_;
  const Manifest point_;
  std::map<GroupId, std::string> names_ = PartitionNames(point_);
  PointLosses losses_;
  PartitionJobs jobs_{home_, names_};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
