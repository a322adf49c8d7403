// BackupLeader: makes restore points while this broker is the controller.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_LEADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_LEADER_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/object_storage/backup/archive_collector.h"
#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/backup_status.h"
#include "server/object_storage/backup/collector.h"
#include "server/object_storage/backup/point_chain.h"
#include "server/object_storage/backup/store_calls.h"

namespace varve::server {

// Exists for one term of the metadata log. Confined to the backup's executor. All that it knows
// comes from the store, so its successor needs nothing from it.
class BackupLeader {
 public:
  // `restores_topic` tells whether this broker is restoring a topic.
  BackupLeader(const BackupParts& parts, CallBroker call, Term term, BackupStatus& status,
               std::function<bool()> restores_topic);

  [[nodiscard]] Term term() const { return term_; }
  // Answers with the manifest of a point that was cut after this call, once that is stored.
  using PointDone = absl::AnyInvocable<void(absl::StatusOr<const Manifest*>)>;
  void CreatePoint(PointDone done);
  // Answers when the store's points are known. The chain is valid during the callback only.
  using ChainDone = absl::AnyInvocable<void(absl::StatusOr<PointChain*>)>;
  void WithChain(ChainDone done);
  [[nodiscard]] const std::string& failure() const { return health_.failure; }
  // Answers all who wait with `why`. The leader must be destroyed next.
  void Resign(const absl::Status& why);

 private:
  void Attempt();
  void OnIdentity(const absl::Status& status);
  void LoadChain();
  void OnChain(std::vector<PointName> points, Manifest newest);
  void BeginRound();
  void OnRound(const absl::StatusOr<RoundResult>& result);
  void Publish(const RoundResult& result);
  void OnPublished();
  void Retry(Nanos delay);
  void Fail(const absl::Status& why);
  void EndAttempt(Nanos next_in);
  void CollectIfDue();
  void CollectArchives();
  void ShowArchiveFailure();
  void ShowFailure(std::string failure);

  const BackupParts& parts_;
  const CallBroker call_;
  const Term term_;
  const DirectoryId generation_;
  BackupStatus& status_;
  BackupHealth health_;
  StoreCalls calls_;
  std::optional<PointChain> chain_;
  std::unique_ptr<BackupRound> round_;
  std::unique_ptr<Collector> collector_;
  const std::function<bool()> restores_topic_;
  ArchiveGuard archive_guard_;
  std::string archive_failure_;  // of the latest pass
  std::unique_ptr<ArchiveCollector> archive_collector_;
  ShardTimer archive_timer_;
  WallTime round_begun_;
  uint64_t rounds_ = 0;
  bool busy_ = false;
  bool failed_once_ = false;  // while somebody waited
  int retries_ = 0;           // of the current point
  int failures_ = 0;          // in a row
  MonoTime cut_at_;
  MonoTime next_collection_;
  std::string collector_failure_;
  std::vector<PointDone> asking_;  // they wait for the next cut
  std::vector<PointDone> served_;  // they asked before the current one
  std::vector<ChainDone> readers_;
  ShardTimer timer_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_LEADER_H_
