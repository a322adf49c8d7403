// ClusterRestore: fills the data directory of a new cluster's first broker from a restore point.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_CLUSTER_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_CLUSTER_RESTORE_H_

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/log_loader.h"
#include "server/object_storage/backup/point_finder.h"
#include "server/object_storage/backup/restore/accepted_losses.h"
#include "server/object_storage/backup/restore/point_state.h"
#include "server/object_storage/backup/restore/used_terms.h"
#include "server/object_storage/backup/restore_marker.h"

namespace varve::server {

class ClockWatch;

struct RestoreProgress {
  const Manifest& point;
  uint64_t bytes = 0;
  uint64_t total_bytes = 0;
};

struct RestoreOptions {
  ObjectStore* store = nullptr;      // null: no restore is asked for; it is only read
  ObjectStore* own_store = nullptr;  // of the new cluster; it gets the archived segments
  PointChoice choice;
  std::set<std::string> without_topics;
  size_t brokers = 1;                                    // that the new cluster will have
  std::function<void(const RestoreProgress&)> progress;  // at the start, and after each piece
  LossReport accept_loss;         // empty: a missing or damaged object ends the restore
  LossReport report_placeholder;  // without accept_loss, gets the batches lost before the point
  std::vector<NodeId> brokers_without_restore;  // that will join, and were not told of the restore
};

struct RestoreParts {
  FileSystem& files;
  std::string path;
  storage::DataDirectory& directory;
  ClockWatch& clock_watch;
  const Clock& clock;
  Executor& home;
};

// Runs at every start of a broker, after its directory is open and before any partition is. It does
// nothing for a directory that is complete. The other brokers of the new cluster load nothing, and
// copy their replicas from the first one. Confined to `home`.
class ClusterRestore {
 public:
  ClusterRestore(RestoreParts parts, RestoreOptions options);

  // `joins`: this start has found a cluster to join. With OK everything is durable, and all logs
  // are closed. After an error or a crash, the next run continues with the same point.
  void Run(bool joins, ObjectStore::Done done);
  // Whether this run has loaded the point.
  [[nodiscard]] bool loaded() const { return jobs_.has_value(); }

 private:
  void Join();
  void ReadPoint(const PointName& point);
  void ReadUsedTerms();
  void ReadStateMachines(Term used);
  absl::Status PlanTopics();
  [[nodiscard]] absl::Status CheckOtherBrokers(WallTime point_time) const;
  void LoadPartitions();
  void PlanTail(LogLoad* load) const;
  void LoadMetadata();
  [[nodiscard]] LossReport LossesOf(GroupId group);
  absl::Status ReportLosses();
  [[nodiscard]] LoaderParts loader_parts() const;
  void Finish(WallTime point_time);
  void ApplyPause(const RestoreMarker& marker);

  const RestoreParts parts_;
  const RestoreOptions options_;
  const ReplicaId self_;  // in the metadata log
  ObjectStore::Done done_;
  std::optional<PointFinder> finder_;
  std::optional<StoreCalls> calls_;
  Manifest point_;
  std::optional<PointState> state_;
  std::vector<TopicEntry> topics_;
  uint64_t bytes_ = 0;
  uint64_t total_bytes_ = 0;
  std::optional<PartitionJobs> jobs_;
  std::optional<UsedTerms> source_terms_;
  std::optional<UsedTerms> own_terms_;
  AcceptedLosses losses_{parts_.files, parts_.path};
  Term term_;
  MonoTime serves_from_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_CLUSTER_RESTORE_H_
