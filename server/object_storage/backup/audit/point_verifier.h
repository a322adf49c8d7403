// PointVerifier: reads and checks every byte of a restore point, as a restore would.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_

#include <map>
#include <string>
#include <vector>

#include "server/object_storage/backup/audit/point_needs.h"
#include "server/object_storage/backup/partition_jobs.h"

namespace varve::server {

// It needs no broker. Confined to the store's executor.
class PointVerifier {
 public:
  PointVerifier(AsyncStore store, Manifest point) : store_(store), point_(std::move(point)) {}

  // Returns the records that the cluster had lost before it made the point. DATA_LOSS names the
  // partitions that cannot be restored.
  AsyncOr<std::vector<std::string>> Run();
  [[nodiscard]] const Manifest& point() const { return point_; }
  [[nodiscard]] const std::map<GroupId, absl::Status>& damaged() const { return jobs_.damaged(); }

 private:
  AsyncStatus CheckLog(const stored::LogImage& image);

  const AsyncStore store_;
  const Manifest point_;
  std::map<GroupId, std::string> names_ = PartitionNames(point_);
  PointLosses losses_;
  PartitionJobs jobs_{store_.home(), names_};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_AUDIT_POINT_VERIFIER_H_
