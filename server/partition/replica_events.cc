#include "server/partition/replica_events.h"

#include <algorithm>
#include <set>

#include "server/cluster/cluster_view.h"
#include "server/partition/leadership_policy.h"
#include "server/partition/log/partition_types.h"

namespace varve::server {
namespace {

constexpr EventKind kControllerElected{"controller_elected", EventLevel::kInfo,
                                       "a controller was elected"};
constexpr EventKind kControllerResigned{"controller_resigned", EventLevel::kInfo,
                                        "the controller resigned"};
constexpr EventKind kLeaderElected{"leader_elected", EventLevel::kInfo, "a leader was elected"};
constexpr EventKind kLeaderResigned{"leader_resigned", EventLevel::kInfo, "a leader resigned"};
constexpr EventKind kReplicaAdded{"replica_added", EventLevel::kInfo,
                                  "a new replica began to copy the log"};
constexpr EventKind kReplicaPromoted{"replica_promoted", EventLevel::kInfo,
                                     "a replica became a voter"};
constexpr EventKind kReplicaDemoted{"replica_demoted", EventLevel::kInfo,
                                    "a replica stopped voting"};
constexpr EventKind kReplicaRemoved{"replica_removed", EventLevel::kInfo, "a replica was removed"};
constexpr EventKind kSnapshotInstalled{"snapshot_installed", EventLevel::kInfo,
                                       "a replica was rebuilt from the leader's snapshot"};

// A committed joint configuration always completes, so its outgoing voters count as removed.
std::set<ReplicaId> StayingMembers(const Configuration& configuration) {
  std::set<ReplicaId> members(configuration.voters.begin(), configuration.voters.end());
  members.insert(configuration.learners.begin(), configuration.learners.end());
  members.insert(configuration.learners_next.begin(), configuration.learners_next.end());
  return members;
}

}  // namespace

ReplicaEvents::ReplicaEvents(const LocalReplica& replica, const LeadershipPolicy& leadership,
                             const ReplicaGoal& goal)
    : replica_(replica),
      leadership_(leadership),
      goal_(goal),
      members_(replica.core().configurations().committed) {}

void ReplicaEvents::OnRoleChange(const raft::RoleChange& change) {
  if (replica_.stopped()) return;
  const bool is_metadata = replica_.group() == kMetadataGroup;
  const auto emit = [&](Event& event, Term term) {
    if (!is_metadata) event.Partition(replica_.group());
    replica_.events().Emit(event.Detail("term", term));
  };
  const Term leads_in = change.role == raft::Role::kLeader ? change.term : Term{};
  if (leading_in_ != Term{} && leading_in_ != leads_in) {
    OnCommitted();  // A leader resigns in the step that commits its own removal.
    emit(Event(is_metadata ? kControllerResigned : kLeaderResigned,
               std::string(leadership_.WhyResigned(leading_in_)))
             .Broker(replica_.self().node),
         leading_in_);
  }
  if (leads_in != Term{} && leading_in_ != leads_in) {
    emit(Event(is_metadata ? kControllerElected : kLeaderElected, std::string(WhyElected()))
             .Broker(replica_.self().node)
             .Broker("previous", last_leader_),
         leads_in);
  }
  leading_in_ = leads_in;
  if (!change.leader.empty()) last_leader_ = change.leader.node;
}

std::string_view ReplicaEvents::WhyElected() const {
  if (last_leader_ == replica_.self().node) return "it had resigned, and was elected again";
  if (replica_.core().campaign_was_forced()) return "the previous leader handed over";
  if (last_leader_ == NodeId{}) {
    // A new log has its bootstrap entry and this leader's barrier.
    return replica_.core().log().last_index() <= Index{2}
               ? "the log is new"
               : "there has been no leader since this replica started";
  }
  return replica_.view().IsLive(last_leader_) ? "the previous leader stopped sending heartbeats"
                                              : "the previous leader's broker stopped answering";
}

void ReplicaEvents::OnCommitted() {
  const ConfigurationAt& now = replica_.core().configurations().committed;
  if (now.index == members_.index) return;
  if (leading_in_ != Term{} && !members_.configuration.voters.empty())
    ReportMembers(members_.configuration, now.configuration);
  members_ = now;
}

void ReplicaEvents::ReportMembers(const Configuration& before, const Configuration& now) const {
  const auto emit = [this](const EventKind& kind, const char* reason, ReplicaId member) {
    replica_.events().Emit(Event(kind, reason)
                               .Broker(member.node)
                               .Partition(replica_.group())
                               .Detail("replica_epoch", member.epoch));
  };
  const std::set<ReplicaId> former = StayingMembers(before);
  const std::set<ReplicaId> current = StayingMembers(now);
  for (const ReplicaId member : current) {
    const bool voted = std::ranges::count(before.voters, member) > 0;
    const bool votes = std::ranges::count(now.voters, member) > 0;
    if (!former.contains(member)) emit(kReplicaAdded, "the controller assigned it", member);
    if (votes && !voted) emit(kReplicaPromoted, "it is assigned a vote, and has caught up", member);
    if (voted && !votes) emit(kReplicaDemoted, "the controller chose other voters", member);
  }
  for (const ReplicaId member : former) {
    if (current.contains(member)) continue;
    const bool renewed = std::ranges::any_of(goal_.replicas, [member](ReplicaId wanted) {
      return wanted.node == member.node && wanted.epoch > member.epoch;
    });
    emit(kReplicaRemoved,
         renewed ? "a new replica on the same broker replaces it"
                 : "the controller no longer assigns it",
         member);
  }
}

void ReplicaEvents::OnSnapshotInstalled() {
  OnCommitted();
  replica_.events().Emit(
      Event(kSnapshotInstalled, "the leader has deleted or compacted entries that it lacked")
          .Broker(replica_.self().node)
          .Partition(replica_.group())
          .Detail("bytes", replica_.log().size_bytes()));
}

}  // namespace varve::server
