#include "server/partition/membership_reconciler.h"

#include <algorithm>
#include <utility>

#include "server/cluster/cluster_view.h"
#include "server/cluster/membership.h"
#include "server/cluster/replication_throttle.h"
#include "server/partition/entry_finder.h"
#include "server/partition/log_verifier.h"
#include "server/partition/producers/state_keeper.h"
#include "server/partition/replica_reports.h"
#include "server/partition/trim_eraser.h"

namespace varve::server {
namespace {

// The backoff between checks of a target that is not reached yet.
constexpr Nanos kFirstMembersWait = 20 * kMillisecond;
constexpr Nanos kLongestMembersWait = 1 * kSecond;

constexpr EventKind kRebuildRequested{"replica_rebuild_requested", EventLevel::kWarn,
                                      "a replica must be rebuilt", EventAudience::kOperators};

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

}  // namespace

// A replica that is removed deletes its files, which may hold the only sound copy of what the
// leader cannot read. The repair ends the wait, if need be by giving the entries up. A new voter
// has just copied the log; without one, the leader must read the log to find its damage.
bool MembershipReconciler::MayDeleteLastCopy(const Configuration& next) {
  const std::vector<ReplicaId>& voters = replica_.core().log().configuration().voters;
  const auto has = [](const std::vector<ReplicaId>& replicas, ReplicaId replica) {
    return std::ranges::count(replicas, replica) > 0;
  };
  const bool copied =
      !std::ranges::all_of(next.voters, [&](ReplicaId voter) { return has(voters, voter); });
  return std::ranges::any_of(OtherMembers(replica_), [&](ReplicaId member) {
    if (has(next.voters, member) || has(next.learners, member)) return false;
    const bool wiped = has(goal_.wiped, member);
    const bool renewed =
        !wiped && std::ranges::count(goal_.replicas, member.node, &ReplicaId::node) > 0;
    if (!renewed && !replica_.view().IsLive(member.node)) return false;
    if (!replica_.log().damaged_ranges().empty()) return true;
    const bool needs_reading = renewed || (!wiped && !copied && has(voters, member));
    return needs_reading && !verifier_.Check().value_or(false);
  });
}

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
  if (next && (!now.outgoing.empty() || !MayDeleteLastCopy(*next))) {
    ProposeConfiguration(*next);
    wait_ = 0;
  }
  ArmRetry();
}

void MembershipReconciler::ArmRetry() {
  wait_ = std::clamp(wait_ * 2, kFirstMembersWait, kLongestMembersWait);
  timer_.Arm(wait_, [this] { Reconcile(); });
}

void MembershipReconciler::ReplaceFullFollowers(const TrimEraser& eraser) {
  if (reports_ == nullptr || replica_.group() < kFirstTopicGroup) return;
  const raft::Core& core = replica_.core();
  const Offset start = replica_.log().start().offset;
  if (start == shared_start_) return;
  std::vector<ReplicaId> blocked;
  for (const auto& [id, follower] : core.followers())
    if (follower.room == raft::Room::kNone && follower.next <= core.commit_index() &&
        !follower.probe_sent && replica_.view().IsLive(id.node))
      blocked.push_back(id);
  const auto halves_log = [&](Offset at) {
    return at - shared_start_ >= core.high_watermark() - at;
  };
  if (!blocked.empty() && !halves_log(eraser.erased_below())) {
    // The new replica would copy the trimmed records too, as long as the files here hold them.
    if (halves_log(start) && !erasure_timer_.armed() && !replica_.stopped())
      erasure_timer_.Arm(kLongestMembersWait, [this, &eraser] { ReplaceFullFollowers(eraser); });
    return;
  }
  shared_start_ = start;
  for (const ReplicaId follower : blocked) {
    reports_->Tell({ReplicaReport::Kind::kSuspect, replica_.group(), {follower}});
    replica_.events().Emit(
        Event(kRebuildRequested, "its disk is too full to receive a deletion of records")
            .Broker(follower.node)
            .Partition(replica_.group()));
  }
}

void MembershipReconciler::ReportSuspect() {
  if (reports_ == nullptr || replica_.group() == kMetadataGroup) return;
  reports_->Tell({ReplicaReport::Kind::kSuspect, replica_.group(), {replica_.self()}});
  if (std::exchange(reported_suspect_, true)) return;
  const bool unapplied = !replica_.state().failure().ok();
  const absl::Status cause = unapplied ? replica_.state().failure() : replica_.log().suspicion();
  replica_.events().Emit(Event(kRebuildRequested, unapplied ? "it cannot apply its log"
                                                            : "it may have lost acknowledged data")
                             .Broker(replica_.self().node)
                             .Partition(replica_.group())
                             .Detail("cause", MessageOf(cause)));
}

}  // namespace varve::server
