// ReplicaHealth: describes a replica and its followers, and reports what is stuck.
#ifndef VARVE_SERVER_PARTITION_REPLICA_HEALTH_H_
#define VARVE_SERVER_PARTITION_REPLICA_HEALTH_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/api/status_messages.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/replica_watch.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {

// Remembers since when each problem has lasted, for status requests, conditions and metrics. It
// only observes the replica, and stores nothing. Confined to the shard. A method that Partition
// also has is documented there.
class ReplicaHealth {
 public:
  ReplicaHealth(const LocalReplica& replica, bool has_peers);

  [[nodiscard]] v1::PartitionStatus Describe(const std::vector<ReplicaId>& placed);
  [[nodiscard]] std::vector<ReplicaStatus> DescribeReplicas(const std::vector<ReplicaId>& placed);
  [[nodiscard]] size_t VotersOutOfSync() const;
  void AddConditions(std::vector<Condition>* out);

  void OnRoleChange();
  void NoteLeaderKnown();
  void NoteSuspect();
  void NoteDamage(bool damaged);
  // `why` is what a read of the first damaged entry gives; `everywhere`: no replica has it.
  // `awaited`, if set, is a broker whose replica has not said whether it has the entry.
  void NoteUnreadable(const absl::Status& why, bool everywhere, NodeId awaited);
  // This suspect replica has left a search unanswered because of `why`; OK: it has answered one.
  void NoteWithheld(const absl::Status& why);
  // Why the repair cannot go on, and what the operator can do; empty if it can.
  void NoteRepairBlocked(std::string why) { blocked_ = std::move(why); }
  // `why` is the error of a placeholder that was written or read, or counts lost queue messages.
  void NoteLoss(const absl::Status& why);
  // `why` is OK when the state machine has recovered.
  void NoteFoldFailure(const absl::Status& why);
  // Starts sampling the followers' progress. Sampling ends when all of them are up to date, so call
  // this after each commit and whenever a peer's liveness changes.
  void ArmWatch();
  void Stop() { watch_timer_.Cancel(); }

 private:
  [[nodiscard]] std::optional<MonoTime> NotCurrentSince(ReplicaId follower) const;
  [[nodiscard]] uint64_t BytesAbove(Index match) const;
  [[nodiscard]] ReplicaStatus DescribeMember(ReplicaId member, Membership as) const;
  [[nodiscard]] std::vector<ReplicaStatus> DescribeMembers(
      const std::vector<ReplicaId>& placed) const;
  [[nodiscard]] std::optional<MonoTime> LeaderlessSince() const;
  [[nodiscard]] std::string WhyLeaderless() const;
  void AddReplicationConditions(MonoTime now, std::vector<Condition>* out);
  void Track(bool present, std::optional<MonoTime>* since) const;

  const LocalReplica& replica_;
  const bool has_peers_;
  MonoTime role_since_;
  std::optional<MonoTime> leaderless_since_;
  std::optional<MonoTime> suspect_since_;
  std::optional<MonoTime> damaged_since_;
  std::string unreadable_;  // names the offsets of the first damage
  std::string blocked_;
  NodeId awaited_;
  std::string withheld_;
  absl::Status loss_;
  MonoTime loss_seen_;
  std::optional<MonoTime> fold_failed_since_;
  absl::Status fold_failure_;
  ReplicaWatch watch_;  // used while this replica leads
  ShardTimer watch_timer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_REPLICA_HEALTH_H_
