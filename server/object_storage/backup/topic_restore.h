// TopicRestore: brings one topic of a restore point into the running cluster.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_TOPIC_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_TOPIC_RESTORE_H_

#include <string>
#include <vector>

#include "server/object_storage/backup/log_loader.h"
#include "server/object_storage/backup/restore/point_state.h"
#include "server/object_storage/backup/restore/used_terms.h"

namespace varve::server {

// Runs on the controller, confined to the backup's executor. It fills logs of new groups on this
// broker, and only then creates the topic, so nobody sees a part of it. The other replicas are
// added afterwards. A crash before the creation leaves the logs behind unused.
class TopicRestore {
 public:
  TopicRestore(const BackupParts& parts, Manifest point, const stored::BackupCall& call);

  // `reply` may destroy this object.
  void Run(Reply<stored::BackupAnswer> reply);

 private:
  void NoteLoss(const std::string& loss);
  void ReadState();
  absl::Status FindTopic();
  void ReserveGroups();
  void Load(ReplicaId broker, GroupId first);
  void Create();
  void Finish(const absl::Status& status);

  const BackupParts& parts_;
  const Manifest point_;
  const std::string source_;
  const std::string name_;
  Reply<stored::BackupAnswer> reply_;
  stored::BackupAnswer answer_;
  Term controller_term_;
  uint64_t losses_ = 0;
  const LossReport report_loss_;
  PointState state_;
  TopicEntry topic_;
  std::vector<GroupId> created_;
  PartitionJobs jobs_;
  UsedTerms used_terms_{*parts_.options.store, parts_.home};
  Term term_;
  MonoTime serves_from_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_TOPIC_RESTORE_H_
