// Checks that partitions and queues serve, and predicts which of them a loss of brokers stops.
#ifndef VARVE_TESTS_SIM_CLUSTER_AVAILABILITY_H_
#define VARVE_TESTS_SIM_CLUSTER_AVAILABILITY_H_

#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "tests/sim/cluster/admin.h"

namespace varve::clustersim {

// Whether the operator has asked for a single replica.
bool HasOneReplicaByChoice(const World& world, const std::string& topic);

// Every partition of a topic takes a write, every internal one confirms its leadership with a
// majority, every queue confirms a message, and the metadata takes a change. Topics with one
// replica by choice are exempt. `situation` is part of the text of a violation.
bool CheckAllServe(World& world, Machines& machines, Admin& admin, std::string_view situation);

// The voters of every Raft group at one moment.
class VoterCensus {
 public:
  enum class Survivors : uint8_t { kMajority, kMinority, kNone };

  VoterCensus(World& world, const Machines& machines);
  // The worst case among the group's present voters and those that a move in progress will give it.
  [[nodiscard]] Survivors Without(GroupId group, const std::set<size_t>& nodes) const;
  [[nodiscard]] std::vector<size_t> VotersOf(GroupId group) const;

 private:
  // The voters of the group's leader come first.
  std::map<GroupId, std::vector<std::vector<ReplicaId>>> voter_sets_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_AVAILABILITY_H_
