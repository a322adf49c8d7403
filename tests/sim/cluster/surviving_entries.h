// SurvivingEntries: a recovery must keep every committed entry that a survivor holds.
#ifndef VARVE_TESTS_SIM_CLUSTER_SURVIVING_ENTRIES_H_
#define VARVE_TESTS_SIM_CLUSTER_SURVIVING_ENTRIES_H_

#include <map>
#include <set>
#include <utility>

#include "tests/sim/cluster/machines.h"

namespace varve::clustersim {

// It looks at Raft logs, so it covers topics, queues, the other internal partitions and the
// metadata alike. Driven from outside events.
class SurvivingEntries {
 public:
  SurvivingEntries(World& world, const Machines& machines) : world_(world), machines_(machines) {}

  // Call it just before these brokers lose their replicas of the group.
  void Record(GroupId group, const std::set<size_t>& lost);
  // Call it in a healthy cluster. Returns the number of groups that it has checked.
  size_t Check();

 private:
  World& world_;
  const Machines& machines_;
  std::map<GroupId, std::pair<Index, Term>> last_;  // the last such entry
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_SURVIVING_ENTRIES_H_
