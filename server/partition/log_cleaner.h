// LogCleaner: decides when a log rolls, is trimmed and is compacted.
#ifndef VARVE_SERVER_PARTITION_LOG_CLEANER_H_
#define VARVE_SERVER_PARTITION_LOG_CLEANER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/status_messages.h"
#include "server/partition/local_replica.h"
#include "server/partition/partition_types.h"
#include "server/partition/shard_timer.h"
#include "server/partition/trim_eraser.h"

namespace varve::server {

class Appender;
class ClockWatch;
struct PartitionMetrics;

// Applies the topic's LogPolicy. The leader replicates each roll and trim as a log entry, so they
// are durable once committed; every replica compacts its own files (docs/internals/compaction.md,
// "When"). Confined to the shard. A method that Partition also has is documented there.
class LogCleaner {
 public:
  using TrimDone = absl::AnyInvocable<void(absl::StatusOr<Offset>)>;
  // All traffic of a queue passes through its log, so a silent follower may hold back compaction
  // for only 3 s.
  static constexpr uint64_t kQueueFloorSilenceTicks = 60;

  // The references must outlive the cleaner. `metrics` may be null.
  LogCleaner(const LocalReplica& replica, Appender& appender, ClockWatch& clock_watch,
             PartitionMetrics* metrics, const LogPolicy& policy);

  [[nodiscard]] const LogPolicy& policy() const { return policy_; }
  void SetPolicy(const LogPolicy& policy);
  // Cancels the timers and answers the trims in flight with OUTCOME_UNKNOWN.
  void Stop();

  // Requires that this replica is a confirmed leader.
  void TrimTo(std::optional<Offset> before, TrimDone done);
  // Finishes the proposal if it was a trim.
  void OnProposal(const raft::ProposalResult& result);
  void OnCommitted(Index index);
  // Makes the trim entries up to `committed` take effect in the log.
  void ApplyTrims(Index committed);
  void ReviewRetention();
  // Sets the retention timer to the next time at which a segment becomes too old.
  void ArmReview();

  void AddConditions(std::vector<Condition>* out) const;

  uint64_t CompactNow();
  // While paused, no pass starts.
  void PauseCompaction(bool paused);
  [[nodiscard]] bool compacting() const { return compacting_ || trim_eraser_.rewriting(); }
  [[nodiscard]] CompactionBacklog compaction_backlog() const;
  // Schedules compaction if more closed segments have been applied.
  void NoteClosedSegments();
  void NoteFolded(Index durable);
  void NoteApplied(Index applied) { applied_ = applied; }
  // A fall of the estimate means that values were deleted, which a pass must erase in time.
  void NoteLiveBytes(uint64_t bytes);
  [[nodiscard]] uint64_t apply_lag() const;

 private:
  raft::ProposalId ProposeTrim(Offset log_start);
  void FinishTrim(TrimDone done, const raft::ProposalResult& result);
  void ReplyTrim(TrimDone done, absl::StatusOr<Offset> outcome);
  [[nodiscard]] bool RollIsDue(WallTime now) const;
  // The archived rows, and then the local segments that follow them.
  [[nodiscard]] std::vector<storage::SegmentSpan> SegmentsOfBothTiers() const;
  [[nodiscard]] Offset RetainedFrom(WallTime now) const;
  [[nodiscard]] std::optional<WallTime> NextReview() const;
  [[nodiscard]] Index dispensable_index() const;
  [[nodiscard]] bool IsMostlyGarbage() const;
  [[nodiscard]] bool KeepsEntriesForAbsentReplica() const;
  void ArmGarbageReview();
  void ReviewGarbage();
  void ArmErasure();
  void ReviewErasure();
  // When max.compaction.lag.ms ends for the oldest closed segment that awaits its first pass.
  [[nodiscard]] std::optional<WallTime> CompactionDeadline() const;
  void ArmCompactionDeadline();
  void ArmCompaction();
  void ArmCompactionSoon();
  void SetCompactionTimes(storage::CompactionOptions* options) const;
  void ReviewCompaction();
  void FinishCompaction(const absl::StatusOr<storage::CompactionReport>& report, bool rewrote);

  const LocalReplica& replica_;
  Appender& appender_;
  ClockWatch& clock_watch_;
  PartitionMetrics* const metrics_;
  LogPolicy policy_;

  bool ages_count_ = true;  // false while deletion by age is paused
  std::map<raft::ProposalId, TrimDone> trims_;
  std::optional<raft::ProposalId> retention_trim_;  // in flight
  ShardTimer review_timer_;

  Index folded_;           // the log's state machine has durably applied entries up to here
  Index applied_;          // the same, in memory
  Index asked_through_;    // CompactNow forces compaction up to here
  Index closed_reported_;  // last entry of the closed segments, as reported to the Raft core
  bool compacting_ = false;
  bool paused_ = false;
  bool pass_postponed_ = false;  // by the pause
  Nanos compaction_wait_ = 0;
  ShardTimer compaction_timer_;

  std::optional<uint64_t> live_bytes_;
  bool tombstones_wait_ = false;  // The last pass has marked them, and another one removes them.

  ShardTimer garbage_timer_;

  Index deleted_through_;  // the log's end when values were last deleted
  bool erasure_due_ = false;
  ShardTimer erasure_timer_;
  TrimEraser trim_eraser_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_CLEANER_H_
