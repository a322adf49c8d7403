// LogCleaner: decides when a log rolls and is trimmed.
#ifndef VARVE_SERVER_PARTITION_LOG_CLEANER_H_
#define VARVE_SERVER_PARTITION_LOG_CLEANER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/status_messages.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/log_compactor.h"
#include "server/partition/trim_eraser.h"

namespace varve::server {

class Appender;
class ClockWatch;
struct PartitionMetrics;

// Applies the topic's LogPolicy. The leader replicates each roll and trim as a log entry, so they
// are durable once committed. It owns the policy, and the compactor that shares it. Confined to
// the shard. A method that Partition also has is documented there.
class LogCleaner {
 public:
  using TrimDone = absl::AnyInvocable<void(absl::StatusOr<Offset>)>;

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

  // About where the last `bytes` of the log begin, as if a segment's records had one size.
  [[nodiscard]] Offset StartOfLastBytes(uint64_t bytes) const;

  void AddConditions(std::vector<Condition>* out) const;

  [[nodiscard]] LogCompactor& compactor() { return compactor_; }
  [[nodiscard]] const TrimEraser& trim_eraser() const { return trim_eraser_; }
  // Whether closed segments are being rewritten.
  [[nodiscard]] bool compacting() const {
    return compactor_.compacting() || trim_eraser_.rewriting();
  }

 private:
  raft::ProposalId ProposeTrim(Offset log_start);
  void ProposeRetentionTrim(Offset log_start);
  void FinishTrim(TrimDone done, const raft::ProposalResult& result);
  void ReplyTrim(TrimDone done, absl::StatusOr<Offset> outcome);
  [[nodiscard]] bool RollIsDue(WallTime now) const;
  // The archived rows, and then the local segments that follow them.
  [[nodiscard]] std::vector<storage::SegmentSpan> SegmentsOfBothTiers() const;
  [[nodiscard]] Offset RetainedFrom(WallTime now);
  [[nodiscard]] std::optional<WallTime> NextReview() const;
  void AddOverdueConditions(WallTime now, std::vector<Condition>* out) const;

  const LocalReplica& replica_;
  Appender& appender_;
  ClockWatch& clock_watch_;
  LogPolicy policy_;

  bool ages_count_ = true;  // false while deletion by age is paused
  std::map<raft::ProposalId, TrimDone> trims_;
  std::optional<raft::ProposalId> retention_trim_;  // in flight
  std::unique_ptr<Event> retention_event_;          // emitted if that trim commits
  ShardTimer review_timer_;

  LogCompactor compactor_;
  TrimEraser trim_eraser_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_CLEANER_H_
