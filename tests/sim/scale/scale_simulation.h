// ScaleSimulation: the real controller in a cluster whose brokers are a model.
#ifndef VARVE_TESTS_SIM_SCALE_SCALE_SIMULATION_H_
#define VARVE_TESTS_SIM_SCALE_SCALE_SIMULATION_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/sim/scale/load_model.h"
#include "tests/sim/scale/lone_controller.h"

namespace varve::scalesim {

struct ScaleOptions {
  uint32_t brokers = 100;
  uint32_t racks = 5;  // node n is in rack n % racks; 0: no racks
  uint32_t partitions = 100'000;
  uint32_t topic_size = 0;  // 0: a mixture of topics with 1 to 500 partitions
};

// What one scenario took, and the state in which it ended.
struct ScenarioResult {
  uint64_t replica_moves = 0;  // replicas that were copied
  uint64_t least_replica_moves = 0;
  // The controller's transfers, and the hand-overs of leaders whose replica moved away.
  uint64_t leader_moves = 0;
  uint64_t least_leader_moves = 0;
  uint64_t most_incoming = 0;  // replicas that one broker received at the same time
  double first_move_seconds = 0;
  double first_leader_seconds = 0;  // until the controller's first transfer
  double simulated_seconds = 0;
  double cpu_seconds = 0;  // of the controller, its log and the simulated disk
  double longest_task_seconds = 0;
  // The most on a live broker less the fewest.
  uint64_t replica_spread = 0;
  uint64_t leader_spread = 0;
  uint64_t shared_racks = 0;   // partitions with two replicas in one rack
  uint64_t lost_replicas = 0;  // replicas that are assigned to dead brokers
  double moved_bytes = 0;
  double least_moved_bytes = 0;  // that give each broker the bytes that it has in the end
  double fullest_disk = 0;       // LoadModel::FullestDiskAboveMean
  double busiest_leader = 0;     // LoadModel::BusiestLeader
};

// Every partition has three replicas. A modelled broker copies a replica in kCopyTime, elects
// leaders at once, and obeys every transfer. Run Create first, then the others in any order.
class ScaleSimulation {
 public:
  static constexpr Nanos kCopyTime = 2 * kSecond;

  explicit ScaleSimulation(const ScaleOptions& options);

  ScenarioResult Create();
  // The partitions get their sizes and their traffic at once; see LoadModel::Fill.
  ScenarioResult Fill(double busiest);
  // Nothing happens but the load.
  ScenarioResult Steady(Nanos span);
  // Stops at most `count` brokers, one at a time, for ten seconds each. Waits for the leaders to
  // settle in between. The first is the controller's broker, so a new controller takes over.
  ScenarioResult Restart(uint32_t count);
  ScenarioResult AddBrokers(uint32_t count);
  // The brokers of rack 0 die for good.
  ScenarioResult LoseRack();
  // Ends the simulation. Returns the heap bytes of the controller and its view of the cluster.
  size_t Finish() { return controller_.Destroy(); }

 private:
  struct Copy {
    MonoTime done;
    std::vector<server::PlacedReplica> target;
    std::vector<server::PlacedReplica> departing;
    std::vector<NodeId> receivers;
  };

  [[nodiscard]] server::BrokerInfo InfoOf(uint32_t node) const;
  [[nodiscard]] uint32_t TopicSize(uint32_t number) const;
  void Join(uint32_t node);
  void Kill(const std::vector<NodeId>& nodes);
  void Lead(GroupId group, NodeId node);
  void ElectIfNeeded(const server::PartitionPlacement& placement);
  void HandOverIfReplaced(const server::PartitionPlacement& placement);
  void OnTransfer(GroupId group, NodeId to);
  void NoticeCopy(const server::PartitionPlacement& placement);
  // Plays the brokers for a quarter of a second.
  void Step();
  void RunFor(Nanos span);
  // Until nothing has moved for `quiet`.
  void Settle(Nanos quiet);
  void Begin();
  ScenarioResult End();

  const ScaleOptions options_;
  LoneController controller_;
  LoadModel load_{controller_};
  std::map<NodeId, double> bytes_before_;  // at the beginning of the scenario
  std::unique_ptr<Random> random_ = SeededRandom(2);
  uint32_t brokers_ = 1;
  Term term_;
  std::map<GroupId, Copy> copies_;
  std::vector<server::ReplicaReport> deletions_;  // that the controller has not accepted yet
  ScenarioResult result_;
  MonoTime began_;
  MonoTime last_change_;
};

}  // namespace varve::scalesim

#endif  // VARVE_TESTS_SIM_SCALE_SCALE_SIMULATION_H_
