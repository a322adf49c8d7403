// MembershipReconciler: moves a Raft group's members to the target assignment.
#ifndef VARVE_SERVER_PARTITION_MEMBERSHIP_RECONCILER_H_
#define VARVE_SERVER_PARTITION_MEMBERSHIP_RECONCILER_H_

#include <utility>

#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_types.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

class LogVerifier;
class ReplicaReports;
class TrimEraser;

// While this replica leads, proposes one configuration change after another until the members match
// the target assignment from the metadata, and then reports to the controller. The changes are
// durable as Raft entries; this class stores nothing. Confined to the shard.
class MembershipReconciler {
 public:
  // `reports` may be null.
  MembershipReconciler(const LocalReplica& replica, LogVerifier& verifier, ReplicaReports* reports,
                       ReplicaGoal goal)
      : replica_(replica),
        verifier_(verifier),
        reports_(reports),
        goal_(std::move(goal)),
        timer_(replica.shard(), replica.clock()),
        erasure_timer_(replica.shard(), replica.clock()),
        shared_start_(replica.log().start().offset) {}

  [[nodiscard]] const ReplicaGoal& goal() const { return goal_; }
  void SetGoal(ReplicaGoal goal);
  // Takes the next step toward the target, if this replica leads.
  void Reconcile();
  void ProposeConfiguration(const Configuration& next);
  // Asks the controller to replace this replica.
  void ReportSuspect();
  // Call after each commit. A follower whose disk is full accepts no records, and so never receives
  // a trim behind them. Once half of the log was trimmed without it, the leader has it replaced,
  // which deletes its files without needing any space.
  void ReplaceFullFollowers(const TrimEraser& eraser);
  void Stop() {
    timer_.Cancel();
    erasure_timer_.Cancel();
  }

 private:
  bool MayDeleteLastCopy(const Configuration& next);
  void ArmRetry();

  const LocalReplica& replica_;
  LogVerifier& verifier_;
  ReplicaReports* const reports_;
  ReplicaGoal goal_;
  ShardTimer timer_;
  ShardTimer erasure_timer_;
  Nanos wait_ = 0;
  Offset shared_start_;  // the last log start that no full follower had missed
  bool reported_suspect_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_MEMBERSHIP_RECONCILER_H_
