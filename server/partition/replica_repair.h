// ReplicaRepair: copies log data between replicas, for snapshots and for repairs.
#ifndef VARVE_SERVER_PARTITION_REPLICA_REPAIR_H_
#define VARVE_SERVER_PARTITION_REPLICA_REPAIR_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "server/partition/entry_finder.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/log_puller.h"
#include "server/partition/record_restater.h"
#include "server/partition/segment_mender.h"
#include "server/partition/state_rescue.h"

namespace varve::server {

class Appender;
class LogStoreAdapter;
class ReplicaHealth;
struct PartitionMetrics;

// Serves chunks of this log to other replicas, fetches a snapshot when the leader offers one, and
// repairs damaged segments (docs/internals/recovery.md, "Damaged"). Fetched data is staged beside
// the log and takes effect in one durable write. Confined to the shard.
class ReplicaRepair {
 public:
  // Everything must outlive this object.
  struct Parts {
    LogStoreAdapter& log_store;
    Appender& appender;
    ReplicaHealth& health;
    const LogPolicy& policy;
    const ReplicaGoal& goal;
    raft::GroupPeers* peers;    // null: no other broker can be reached
    RecoveryPace* pace;         // null: no rate limit
    PartitionMetrics* metrics;  // null: nothing is counted
  };
  ReplicaRepair(LocalReplica& replica, const Parts& parts);

  // Handles another replica's request for a chunk, or its reply to one.
  void ReceivePiece(raft::PieceMessage piece);
  void OnPrepareInstall(const raft::PrepareInstall& prepare);
  void OnStageInstall(const raft::StageInstall& stage);
  // Repairs the first damaged range, and continues until none is left.
  void RepairDamage();
  void SetAppliedValues(std::weak_ptr<AppliedValues> values) { values_ = std::move(values); }
  // Call when the derived state has changed.
  void ReviewState() { rescue_.Review(); }
  [[nodiscard]] bool StateAwaitsDisk() const { return rescue_.AwaitsDisk(); }
  // Names the partition in a DATA_LOSS or a failed read, or turns it into a retriable error for as
  // long as a repair may still succeed.
  absl::Status WhyUnreadable(absl::Status why);
  [[nodiscard]] uint64_t staged_bytes() const { return puller_ ? puller_->staged_bytes() : 0; }
  void Stop();

 private:
  [[nodiscard]] std::optional<raft::InstallPoint> MakeInstallPoint(Index at_least) const;
  void ServePiece(const raft::PieceRequest& request);
  void ServeSearch(const raft::PieceRequest& request);
  // The segments of the log do not have the sought entries before `next`, because of `why`.
  void SearchUnlisted(const raft::PieceRequest& request, Index next, absl::Status why);
  void Answer(const raft::PieceRequest& request, uint64_t edition, std::vector<Entry> entries);
  void ServeState(const raft::StateRequest& request);
  absl::Status ExplainReadFailure(const absl::Status& why);
  void GiveWay();
  void FindPlaceholder();
  void AskForDamaged(Index index, const absl::Status& local);
  void OnSurveyed(Index index, const absl::Status& local, const EntryFinder::Found& found);
  void BeginRepair(Index index, bool accepts_loss);
  void Restate(ClosedSegments range, bool accepts_loss);
  void MendRestated();
  void Mend(ClosedSegments range, const SegmentMender::Options& options);
  void NoteBlocked(const absl::Status& outcome);
  void NoteLoss(const std::vector<Entry>& entries);
  void RequestClose(Index index);
  void OnRepaired(const absl::Status& status);
  void CloseSegmentOf(Index index);
  void FinishRepair(absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged);
  void ArmRepair();

  LocalReplica& replica_;
  const Parts parts_;
  std::optional<LogPuller> puller_;  // set if there are peers
  EntryFinder finder_;
  StateRescue rescue_;
  std::unique_ptr<SegmentMender> mender_;
  std::weak_ptr<AppliedValues> values_;
  std::unique_ptr<RecordRestater> restater_;
  std::shared_ptr<const RestatedGaps> restated_;  // until its segments are closed
  bool surveying_ = false;
  bool blocked_ = false;             // The entries cannot be combined, so only a whole copy helps.
  bool sought_placeholder_ = false;  // since the start or the last copy from another replica
  // The first damaged entry, if no replica has had it since `since`.
  struct Missing {
    Index index;
    MonoTime since;
  };
  std::optional<Missing> missing_;
  Index unreadable_entry_;  // of the last repair that a failed read has caused
  MonoTime next_copy_;      // That entry is not repaired again before this time.
  ShardTimer retry_timer_;
  uint64_t repair_attempts_ = 0;
  bool repairs_whole_ = false;                // the source has compacted its copy
  bool gave_way_ = false;                     // leadership was transferred for the current damage
  std::optional<MonoTime> unreadable_since_;  // when a reader first hit the current damage
  uint32_t pieces_being_read_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_REPLICA_REPAIR_H_
