// TopicRestore: brings one topic of a restore point into the running cluster.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_RESTORE_H_

#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/restore/log_loader.h"
#include "server/object_storage/backup/restore/point_source.h"
#include "server/object_storage/backup/restore/point_state.h"
#include "server/object_storage/backup/restore/term_reservation.h"
#include "server/object_storage/backup/restore/topic_offsets.h"

namespace varve::server {

// Runs on the controller, confined to the backup's executor. It fills logs of new groups on this
// broker, and only then creates the topic, so nobody sees a part of it. The other replicas are
// added afterwards. A crash before the creation leaves the logs behind unused.
class TopicRestore {
 public:
  TopicRestore(const BackupParts& parts, CallBroker call_broker, const stored::BackupCall& call);

  // Without a `point`, it finds one in the call's source.
  AsyncOr<stored::BackupAnswer> Run(std::optional<Manifest> point);

 private:
  struct NewGroups {
    ReplicaId broker;
    GroupId first;
  };

  void NoteLoss(const std::string& loss);
  AsyncStatus Restore(std::optional<Manifest> point);
  absl::Status FindTopic();
  absl::Status ChangeSettings();
  // Whether groups get any offsets.
  [[nodiscard]] bool SetsOffsets() const;
  AsyncStatus ReadOffsets();
  AsyncOr<NewGroups> ReserveGroups();
  [[nodiscard]] TermRequest WantedTerms();
  [[nodiscard]] int64_t OffsetGap(GroupId first, Term term) const;
  AsyncStatus Load(NewGroups groups, Term term);
  void PlanLoad(size_t partition, GroupId source, LogLoad* load);
  absl::Status PauseDeletion();
  void RecordEnds();
  AsyncStatus CommitOffsets();
  AsyncStatus Create(Term controller_term);

  const BackupParts& parts_;
  const stored::BackupCall call_;
  Manifest point_;
  stored::BackupAnswer answer_;
  uint64_t losses_ = 0;
  const LossReport report_loss_;
  PointSource source_;
  SourceStore own_store_;
  std::optional<PointState> state_;
  TopicEntry topic_;
  std::vector<TopicOffsets::Bounds> bounds_;
  WallTime newest_append_;
  std::vector<GroupId> created_;
  TopicOffsets offsets_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_TOPIC_RESTORE_H_
