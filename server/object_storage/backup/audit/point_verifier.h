// PointVerifier: reads and checks every byte of a restore point, as a restore would.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_

#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/audit/remote_audit.h"
#include "server/object_storage/backup/partition_jobs.h"

namespace varve::server {

// It needs no broker. Confined to `home`. Destroying it abandons the work.
class PointVerifier {
 public:
  PointVerifier(ObjectStore& store, Executor& home, Manifest point);

  // Answers with the records that the cluster had lost before it made the point. DATA_LOSS names
  // the partitions that cannot be restored. `reply` may destroy the verifier.
  void Run(Reply<std::vector<std::string>> reply);
  [[nodiscard]] const Manifest& point() const { return point_; }
  [[nodiscard]] const std::map<GroupId, absl::Status>& damaged() const { return jobs_.damaged(); }

 private:
  [[nodiscard]] absl::StatusOr<std::vector<std::string>> LossesAfter(
      const absl::StatusOr<RemoteAudit::Outcome>& audit) const;

  ObjectStore& store_;
  const Manifest point_;
  PartitionJobs jobs_;
  RemoteNeeds needs_;
  RemoteAudit audit_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
