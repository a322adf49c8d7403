#include "server/partition/replicas/membership_reconciler.h"

#include <algorithm>
#include <utility>

#include "server/cluster/cluster_view.h"
#include "server/cluster/membership.h"
#include "server/cluster/replication_throttle.h"
#include "server/partition/replicas/entry_finder.h"
#include "server/partition/replicas/replica_reports.h"

namespace varve::server {
namespace {

// The backoff between checks of a target that is not reached yet.
constexpr Nanos kFirstMembersWait = 20 * kMillisecond;
constexpr Nanos kLongestMembersWait = 1 * kSecond;

// Voters are not throttled, so a throttled learner is promoted only when it has no backlog.
std::set<ReplicaId> ReadyToVote(const LocalReplica& leader) {
  std::set<ReplicaId> ready = leader.ReadyReplicas();
  if (leader.throttle() == nullptr) return ready;
  const auto& followers = leader.core().followers();
  for (const ReplicaId learner : leader.core().log().configuration().learners) {
    const auto at = followers.find(learner);
    if (at != followers.end() && (at->second.loading || at->second.paused()) &&
        leader.throttle()->RateOf({leader.group(), learner.node}))
      ready.erase(learner);
  }
  return ready;
}

// A replica that is removed deletes its files, which may hold the only sound copy of what the
// leader cannot read. The repair ends the wait, if need be by giving the entries up.
bool MayRemoveLastCopy(const LocalReplica& leader, const Configuration& next) {
  if (leader.log().damaged_ranges().empty()) return false;
  return std::ranges::any_of(OtherMembers(leader), [&](ReplicaId member) {
    return leader.view().IsLive(member.node) && std::ranges::count(next.voters, member) == 0 &&
           std::ranges::count(next.learners, member) == 0;
  });
}

}  // namespace

void MembershipReconciler::ProposeConfiguration(const Configuration& next) {
  replica_.raft().Propose(FrameBuffer::Copy(EncodeConfiguration(next)), EntryKind::kConfig, 0,
                          replica_.leader_epoch());
}

void MembershipReconciler::SetGoal(ReplicaGoal goal) {
  if (goal_ == goal) return;
  goal_ = std::move(goal);
  wait_ = 0;
  Reconcile();
}

// The Raft log says who the voters are, and the metadata says who they should be. The target is
// stale if this broker has not applied the newest metadata, which costs only a detour: a replica
// that only the old target names is either intact, or has lost its data and its epoch, in which
// case it never catches up and is never promoted.
void MembershipReconciler::Reconcile() {
  if (!replica_.serving() || goal_.replicas.empty()) return;
  const raft::Core& core = replica_.core();
  if (core.configurations().uncommitted) return ArmRetry();
  const Configuration& now = core.log().configuration();
  if (AreReplicas(now, goal_.replicas)) {
    wait_ = 0;
    if (goal_.report_reached && reports_ != nullptr)
      reports_->Tell({ReplicaReport::Kind::kGoalReached, replica_.group(), goal_.replicas});
    return;
  }
  const auto next = NextReplicas(now, goal_.replicas, ReadyToVote(replica_));
  if (next && (!now.outgoing.empty() || !MayRemoveLastCopy(replica_, *next))) {
    ProposeConfiguration(*next);
    wait_ = 0;
  }
  ArmRetry();
}

void MembershipReconciler::ArmRetry() {
  wait_ = std::clamp(wait_ * 2, kFirstMembersWait, kLongestMembersWait);
  timer_.Arm(wait_, [this] { Reconcile(); });
}

void MembershipReconciler::ReportSuspect() {
  if (reports_ != nullptr && replica_.group() != kMetadataGroup)
    reports_->Tell({ReplicaReport::Kind::kSuspect, replica_.group(), {replica_.self()}});
}

}  // namespace varve::server
