// Membership: the next configuration of a group on its way to where it should be.
#ifndef VARVE_SERVER_CLUSTER_MEMBERSHIP_H_
#define VARVE_SERVER_CLUSTER_MEMBERSHIP_H_

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "common/base/limits.h"
#include "common/base/types.h"
#include "common/log/config.h"
#include "server/cluster/racks.h"

namespace varve::server {

// Pure functions: the leader of the group calls them again when anything changes. Each step is one
// that Raft allows: any change of learners with one voter more or less, or a joint configuration
// that is left by itself. nullopt when nothing is to be done, or nothing can be yet.

std::vector<NodeId> NodesOfReplicas(const std::vector<ReplicaId>& replicas);

// What the members of the metadata log are to be.
struct MetadataMembers {
  std::map<NodeId, ReplicaEpoch> brokers;  // the replica that each broker has now
  std::set<NodeId> leaving;                // of those: they are to learn only
  // Learners that have caught up and voters that live, the leader among them.
  std::set<ReplicaId> ready;
  ReplicaId leader;
  Racks racks = {};
};
// Towards: every broker a learner or voter, and 1, 3 or 5 voters, as many as there are brokers for
// (from 1 directly to 3: two voters survive no failure and fail twice as often), in as many racks
// as possible. With three racks or more, there are three if one rack would hold three of five.
std::optional<Configuration> NextMetadataMembers(const Configuration& now,
                                                 const MetadataMembers& wanted);

// Towards: the voters are exactly `goal`. New ones learn until all of them have caught up, then
// they take over in one joint step, or in a single one. A former replica of a node that is to have
// a new one goes first: they cannot be members side by side. One that still keeps up goes only
// while no voter is missing, so such replicas are replaced one after the other. `ready` as above.
// No step follows from a goal that would take a node's former replica back.
std::optional<Configuration> NextReplicas(const Configuration& now,
                                          const std::vector<ReplicaId>& goal,
                                          const std::set<ReplicaId>& ready);
// Whether the goal is reached.
bool AreReplicas(const Configuration& now, const std::vector<ReplicaId>& goal);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_MEMBERSHIP_H_
