// Operator: runs a cluster as the manual says, and tests what `varve doctor` promises.
#ifndef VARVE_TESTS_SIM_CLUSTER_OPERATOR_H_
#define VARVE_TESTS_SIM_CLUSTER_OPERATOR_H_

#include <set>
#include <string>
#include <string_view>

#include "tests/sim/cluster/admin.h"
#include "tests/sim/cluster/step.h"
#include "tests/sim/cluster/surviving_entries.h"

namespace varve::clustersim {

// The topic whose partitions are large enough to matter to a disk or a rate.
inline constexpr char kBulkTopic[] = "bulk";
inline constexpr size_t kMostBrokers = 7;

// What the steps have in common. Driven from outside events. A method that returns false has found
// a violation.
class Operator {
 public:
  Operator(World& operated, Checker& checks) : world(operated), checker(checks) {}

  World& world;
  Checker& checker;
  Machines machines{world};
  Monitor monitor{world};
  Admin admin{world, machines, monitor, checker};
  OperatorCounts counts;
  bool bulk_filled = false;

  // Waits for the cluster to form, and for its topics and queues.
  bool SetUp();
  // As Admin::Await, and meanwhile follows the advice of `varve doctor`.
  bool Attend(std::string_view goal, absl::FunctionRef<std::string(const Diagnosis&)> obstacle);
  bool AwaitHealthy();
  // Waits for the first moment of health. With three or more brokers, one of them then fails,
  // everything must serve without it, and the cluster must become healthy again.
  // With three racks or more, a whole rack is silent for a minute instead.
  bool ProveHealthy();
  // Waits until no replica moves or is planned to move.
  bool AwaitMoves();
  bool AwaitTopics();

  // Adds brokers until there are at least so many.
  bool GrowTo(size_t brokers);
  size_t AnyMember();
  bool SetReplication(const std::string& topic, uint32_t replicas);
  // Writes about 200 KB to each partition of kBulkTopic, unless it is filled already.
  bool FillBulkTopic();
  // Call it just before these brokers lose their disks. It exempts from the checks what cannot
  // survive: partitions without another replica, and unless the clients have rested, those without
  // a majority.
  void PredictLoss(const std::set<size_t>& nodes, bool rested = false);
  // The checks of Raft cannot follow replicas whose past is changed.
  void ExcuseRaftGroupsOn(size_t node);

 private:
  void FollowAdvice(const Diagnosis& diagnosis);
  void AcceptLoss(GroupId group);
  size_t MostNeededMember();
  // The members by rack; empty if fewer than three racks have a broker that stays.
  std::vector<std::set<size_t>> Racks();
  bool SilenceRack(const std::set<size_t>& rack);

  std::set<GroupId> without_majority_;  // by PredictLoss
  SurvivingEntries surviving_{world, machines};
};

// Carries out the steps of the world's options, until the end or the first violation.
OperatorCounts RunOperator(World& world, Checker& checker);

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_OPERATOR_H_
