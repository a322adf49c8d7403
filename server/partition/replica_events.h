// ReplicaEvents: reports the changes of a Raft group's leader and members.
#ifndef VARVE_SERVER_PARTITION_REPLICA_EVENTS_H_
#define VARVE_SERVER_PARTITION_REPLICA_EVENTS_H_

#include <string_view>

#include "server/partition/log/local_replica.h"

namespace varve::server {

class LeadershipPolicy;
struct ReplicaGoal;

// Only the leader reports a change, so it appears once in the cluster's timeline. Confined to the
// shard.
class ReplicaEvents {
 public:
  // The references must outlive this object.
  ReplicaEvents(const LocalReplica& replica, const LeadershipPolicy& leadership,
                const ReplicaGoal& goal);

  void OnRoleChange(const raft::RoleChange& change);
  void OnCommitted();
  void OnSnapshotInstalled();

 private:
  [[nodiscard]] std::string_view WhyElected() const;
  void ReportMembers(const Configuration& before, const Configuration& now) const;

  const LocalReplica& replica_;
  const LeadershipPolicy& leadership_;
  const ReplicaGoal& goal_;
  Term leading_in_;  // 0: this replica does not lead
  NodeId last_leader_;
  ConfigurationAt members_;  // as last committed
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_REPLICA_EVENTS_H_
