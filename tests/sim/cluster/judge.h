// Judge: what a cluster must come back to when its faults are over, and what its logs must hold.
#ifndef VARVE_TESTS_SIM_CLUSTER_JUDGE_H_
#define VARVE_TESTS_SIM_CLUSTER_JUDGE_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster/checker.h"
#include "tests/sim/cluster/storm.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {

// Driven from outside events.
class Judge {
 public:
  Judge(World& world, Storm& storm, Checker& checker)
      : world_(world), storm_(storm), checker_(checker) {}
  // Everybody serves, every replica has everything, everybody knows who leads; false, and a
  // violation, when that takes more than `limit` of simulated time. A group that lags is not stuck:
  // the time goes on for as long as it is given records that it never had.
  bool AwaitSettled(Nanos limit);
  // While nothing happens nobody is elected, groups say hardly anything, and counters return to
  // zero.
  void CheckCalm();
  // A leader whose followers have full disks takes no records: nobody would make up for one that
  // then finds no room at all.
  void CheckFullDisks();
  // Without one broker every partition takes a write, soon enough.
  void CheckSurvives(size_t without);
  // Reads the whole log of every replica.
  void CompareLogs();
  // Behind CompareLogs, which knows every record: the group has had them all.
  void CheckGroup();
  // Readers of committed records get to the end, and each transaction is shown whole or not at all.
  void CheckTransactions();

 private:
  struct Replica {
    size_t node = 0;
    Index commit, end, foldable, start;
    Term term;
    NodeId leader;
    bool serves = false, suspect = false;
    uint64_t under_way = 0;  // by the counters of its core: bytes, messages and proposals
  };
  using Replicas = std::map<GroupId, std::vector<Replica>>;
  const server::Broker& AnyBroker();
  Replicas Gather();
  void CheckSilence(const Replicas& before, const Replicas& after,
                    const std::map<GroupId, uint64_t>& messages_before);
  void CheckCounters();
  // Replicas that there ought to be, by the placements of the topics.
  std::map<GroupId, std::vector<size_t>> Expected();
  // Empty, or what is not yet as it should be.
  std::string Unsettled();
  std::string Conditions();
  std::optional<v1::RebalanceReply> AskForPlan();
  std::string Unbalanced();
  std::string UnsettledGroup(GroupId group, const std::vector<size_t>& expected,
                             const std::vector<Replica>& found);
  void ReadLog(size_t node, GroupId group, const std::optional<Place>& place);
  [[nodiscard]] bool IsJudgedByOffset(const std::string& topic) const;
  void ShowBatch(const Place& place, const Entry& entry, Offset log_start);
  void CheckLogStarts();

  World& world_;
  Storm& storm_;
  Checker& checker_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_JUDGE_H_
