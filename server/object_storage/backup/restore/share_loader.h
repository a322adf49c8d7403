// ShareLoader: loads the logs of a restore point that the plan gives to this broker.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_LOADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_LOADER_H_

#include <set>
#include <string>
#include <vector>

#include "server/object_storage/backup/restore/accepted_losses.h"
#include "server/object_storage/backup/restore/log_loader.h"
#include "server/object_storage/backup/restore/point_state.h"
#include "server/object_storage/backup/restore/restore_options.h"
#include "server/object_storage/backup/restore/restored_groups.h"
#include "server/object_storage/backup/restore/share_plan.h"

namespace varve::server {

// Confined to `home`. Call Read, Load and, on the first broker, LoadMetadata, each when the one
// before has succeeded. Logs that an earlier run has completed stay as they are.
class ShareLoader {
 public:
  // All must outlive the loader. `own_store` may be null.
  ShareLoader(const RestoreParts& parts, const RestoreOptions& options, ObjectStore& source,
              ObjectStore* own_store, const Manifest& point);

  // Reads the metadata, and leaves the `omitted` topics out.
  AsyncStatus Read(std::set<std::string> omitted);
  // The metadata that LoadMetadata writes.
  KeyedValues* mutable_metadata() { return state_.mutable_metadata(); }
  // What the logs take once they have all their replicas.
  [[nodiscard]] uint64_t ReplicatedBytes() const;
  // Notes the loaded logs in `share`, which must outlive the call.
  AsyncStatus Load(const RestorePlan& plan, stored::RestoreShare* share);
  // Requires that every share of the plan is loaded. With a metadata log, the directory counts as a
  // member of its cluster.
  AsyncStatus LoadMetadata(const RestorePlan& plan);
  // Also reports the losses of an earlier run.
  absl::Status ReportLosses();

 private:
  void RecordEnds(int64_t planned_gap, std::vector<TopicEntry>* topics) const;
  void AddLog(const PartitionPlacement& placement, const std::string& name, int64_t gap,
              stored::RestoreShare* share);
  void PlanTail(LogLoad* load) const;
  void NoteProgress(uint64_t bytes);
  [[nodiscard]] NewMetadata DescribeCluster(const RestorePlan& plan) const;
  [[nodiscard]] LossReport LossesOf(GroupId group);

  const RestoreParts& parts_;
  const RestoreOptions& options_;
  const Manifest& point_;
  const ReplicaId self_;  // in the metadata log
  AcceptedLosses losses_{parts_.files, parts_.path, ".txt"};
  // What the cluster had lost before the point. No restore needs permission for that.
  AcceptedLosses earlier_losses_{parts_.files, parts_.path, ".earlier.txt"};
  PointState state_;
  LoaderParts loader_;
  DirectoryId generation_;
  std::vector<TopicEntry> topics_;
  RestoredGaps gaps_;  // of the logs of all brokers
  std::vector<GroupId> loaded_;
  uint64_t bytes_ = 0;
  uint64_t total_bytes_ = 0;
  PartitionJobs jobs_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SHARE_LOADER_H_
