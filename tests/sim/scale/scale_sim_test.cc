// A small run of the scale simulation. The row controller-scale of scripts/benchmark is the large
// one.
#include <gtest/gtest.h>

#include "tests/sim/scale/scale_simulation.h"

namespace varve::scalesim {
namespace {

void ExpectEvenWithFewMoves(const ScenarioResult& result) {
  EXPECT_GE(result.replica_moves, result.least_replica_moves);
  EXPECT_LE(result.replica_moves, result.least_replica_moves * 105 / 100);
  EXPECT_LE(result.most_incoming, server::RebalanceSettings().moves_per_broker);
  EXPECT_LE(result.replica_spread, 1u);
  EXPECT_LE(result.leader_spread, 2u);
  EXPECT_EQ(result.shared_racks, 0u);
  EXPECT_EQ(result.lost_replicas, 0u);
}

TEST(ScaleSim, AClusterGrowsAndLosesARackWithFewMoves) {
  ScaleSimulation simulation({.brokers = 20, .racks = 5, .partitions = 1000});
  EXPECT_LE(simulation.Create().replica_moves, 10u);

  const ScenarioResult restarted = simulation.Restart(3);
  ExpectEvenWithFewMoves(restarted);
  EXPECT_EQ(restarted.replica_moves, 0u);

  const ScenarioResult grown = simulation.AddBrokers(5);
  ExpectEvenWithFewMoves(grown);
  EXPECT_EQ(grown.least_replica_moves, 600u);
  EXPECT_LE(grown.leader_moves, 2 * grown.least_leader_moves);
  EXPECT_LT(grown.first_move_seconds, 5);
  EXPECT_LT(grown.first_leader_seconds, 15) << "leaders do not wait for the last replica";

  const ScenarioResult shrunk = simulation.LoseRack();
  ExpectEvenWithFewMoves(shrunk);
  EXPECT_EQ(shrunk.least_replica_moves, 600u);
  EXPECT_GE(shrunk.first_move_seconds, 60);
}

// Some partitions move two replicas, and such a move needs a free slot on both receivers.
TEST(ScaleSim, NewBrokersReceiveTheirReplicasSideBySide) {
  ScaleSimulation simulation({.brokers = 6, .racks = 0, .partitions = 400, .topic_size = 10});
  simulation.Create();
  const ScenarioResult grown = simulation.AddBrokers(6);
  ExpectEvenWithFewMoves(grown);
  // Each receives 100 replicas, four at a time, and a move takes 2.5 s with its reports.
  EXPECT_LT(grown.simulated_seconds, 2 * 25 * 2.5);
}

TEST(ScaleSim, TopicsOfOnePartitionSpreadTheirLeadersToo) {
  ScaleSimulation simulation({.brokers = 4, .racks = 0, .partitions = 100, .topic_size = 1});
  EXPECT_EQ(simulation.Create().replica_moves, 0u);
  const ScenarioResult grown = simulation.AddBrokers(1);
  ExpectEvenWithFewMoves(grown);
  EXPECT_EQ(grown.replica_moves, 60u);
  EXPECT_EQ(grown.leader_spread, 0u);
}

TEST(ScaleSim, DisksAndTrafficAreEvenedOutAndThenLeftAlone) {
  ScaleSimulation simulation({.brokers = 10, .racks = 5, .partitions = 500});
  simulation.Create();
  for (const ScenarioResult& result :
       {simulation.Fill(/*busiest=*/0.5), simulation.Restart(1), simulation.AddBrokers(2)}) {
    EXPECT_LE(result.fullest_disk, 10);
    EXPECT_LE(result.busiest_leader, 1.2);
    EXPECT_LE(result.moved_bytes, 1.5 * result.least_moved_bytes);
    EXPECT_EQ(result.shared_racks, 0u);
  }
  const ScenarioResult steady = simulation.Steady(300 * kSecond);
  EXPECT_EQ(steady.replica_moves, 0u);
  EXPECT_EQ(steady.leader_moves, 0u);
}

}  // namespace
}  // namespace varve::scalesim
