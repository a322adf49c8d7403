// LogCompactor: decides when a log is compacted.
#ifndef VARVE_SERVER_PARTITION_LOG_COMPACTOR_H_
#define VARVE_SERVER_PARTITION_LOG_COMPACTOR_H_

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

class Appender;
class ClockWatch;
struct PartitionMetrics;

// An idle log learns of a commit only through this empty write. Nothing waits for the write,
// because the same entry is committed again after a crash.
void TellLogOfCommit(storage::PartitionLog& log, Index committed);

// Every replica compacts its own files (docs/internals/compaction.md, "When"). Confined to the
// shard. A method that Partition also has is documented there.
class LogCompactor {
 public:
  // All traffic of a queue passes through its log, so a silent follower may hold back compaction
  // for only 3 s.
  static constexpr uint64_t kQueueFloorSilenceTicks = 60;

  // The references must outlive the compactor. `metrics` may be null.
  LogCompactor(const LocalReplica& replica, Appender& appender, ClockWatch& clock_watch,
               PartitionMetrics* metrics, const LogPolicy& policy);

  void OnPolicyChanged();
  void Stop();

  uint64_t CompactNow();
  // While paused, no pass starts.
  void PauseCompaction(bool paused);
  [[nodiscard]] bool compacting() const { return compacting_; }
  [[nodiscard]] bool paused() const { return paused_; }
  [[nodiscard]] CompactionBacklog compaction_backlog() const;
  // Schedules compaction if more closed segments have been applied.
  void NoteClosedSegments();
  void NoteFolded(Index durable);
  void NoteApplied(Index applied) { applied_ = applied; }
  // A fall of the estimate means that values were deleted, which a pass must erase in time.
  void NoteLiveBytes(uint64_t bytes);
  [[nodiscard]] uint64_t apply_lag() const;

 private:
  [[nodiscard]] Index dispensable_index() const;
  [[nodiscard]] bool IsMostlyGarbage() const;
  [[nodiscard]] bool KeepsEntriesForAbsentReplica() const;
  void ArmGarbageReview();
  void ReviewGarbage();
  void ArmErasure();
  void ReviewErasure();
  // When max.compaction.lag.ms ends for the oldest closed segment that awaits its first pass.
  [[nodiscard]] std::optional<WallTime> CompactionDeadline() const;
  // How long until a pass can remove the last tombstone, if the topic has a maximum lag.
  [[nodiscard]] std::optional<int64_t> TombstoneWaitMs() const;
  [[nodiscard]] bool AgesCount() const;
  void ArmCompactionDeadline();
  // How long a request of CompactNow has waited, while it still gets frequent reviews.
  [[nodiscard]] std::optional<Nanos> UrgentFor() const;
  void ArmCompaction();
  void ArmCompactionSoon();
  void SetCompactionTimes(storage::CompactionOptions* options) const;
  void ReviewCompaction();
  void FinishCompaction(const absl::StatusOr<storage::CompactionReport>& report, bool rewrote);

  const LocalReplica& replica_;
  Appender& appender_;
  ClockWatch& clock_watch_;
  PartitionMetrics* const metrics_;
  const LogPolicy& policy_;

  Index folded_;           // the log's state machine has durably applied entries up to here
  Index applied_;          // the same, in memory
  Index asked_through_;    // CompactNow forces compaction up to here
  Index closed_reported_;  // last entry of the closed segments, as reported to the Raft core
  std::optional<MonoTime> asked_at_;  // of CompactNow, until a pass has covered its request
  bool compacting_ = false;
  bool paused_ = false;
  bool pass_postponed_ = false;  // by the pause
  Nanos compaction_wait_ = 0;
  ShardTimer compaction_timer_;
  std::optional<WallTime> tombstones_until_;  // as the last pass of this process has reported

  std::optional<uint64_t> live_bytes_;
  bool tombstones_wait_ = false;  // The last pass has marked them, and another one removes them.

  ShardTimer garbage_timer_;

  Index deleted_through_;  // the log's end when values were last deleted
  bool erasure_due_ = false;
  ShardTimer erasure_timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_COMPACTOR_H_
