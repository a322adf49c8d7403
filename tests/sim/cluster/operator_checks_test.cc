// Each test brings a cluster into a state that breaks a promise, and the operator's check for that
// promise must report it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "tests/sim/cluster/operator.h"

namespace varve::clustersim {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;

class OperatorChecksTest : public ::testing::Test {
 protected:
  static ClusterOptions Options() {
    ClusterOptions options = OperatorOptions(1);
    options.brokers = 3;
    options.steps = {OperatorStep::kFullDisk};
    options.group_members = 0;
    options.queues = false;
    options.node.rack_letters.clear();
    options.node.rebalance.automatic = false;
    return options;
  }
  void SetUp() override {
    world.Work();
    ASSERT_TRUE(op.SetUp()) << world.oracle.violations().front();
  }

  World world{Options()};
  Checker checker{world};
  Operator op{world, checker};
};

TEST_F(OperatorChecksTest, APartitionThatDependsOnOneBrokerOfAHealthyCluster) {
  ASSERT_TRUE(op.SetReplication("t1", 1));
  ASSERT_TRUE(op.AwaitMoves());
  world.topics.at("t1").replicas = 0;  // as if nobody had chosen that
  EXPECT_FALSE(op.ProveHealthy());
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("failed in a healthy cluster: t1/")));
}

// A broker stays ready while no controller exists, and this test does not tell the monitor of that.
TEST_F(OperatorChecksTest, AReadyBrokerWithOldMetadata) {
  op.machines.Kill(2);
  ASSERT_TRUE(op.admin.ChangeUsers());
  op.admin.Wait(kSecond);
  op.machines.Kill(0);
  op.machines.Kill(1);
  op.machines.Start(2);
  op.admin.Wait(30 * kSecond);
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("broker 3 is ready with revision")));
}

TEST_F(OperatorChecksTest, MovesThatFillADisk) {
  ASSERT_TRUE(op.SetReplication(kBulkTopic, 1));
  ASSERT_TRUE(op.AwaitMoves());
  ASSERT_TRUE(op.FillBulkTopic());
  for (const size_t node : world.Members()) op.monitor.ShrinkDisk(node, 70);
  // The controller believes in larger disks than the monitor.
  for (const size_t node : world.Members()) world.cluster.node(node).disk().SetCapacity(1 << 30);
  op.admin.Wait(2 * kSecond);
  op.SetReplication(kBulkTopic, 3);
  op.AwaitMoves();
  op.admin.Wait(2 * kSecond);
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("moves took the disk of broker")));
}

TEST_F(OperatorChecksTest, ALossThatWasNotPredicted) {
  ASSERT_TRUE(op.SetReplication("t1", 1));
  ASSERT_TRUE(op.AwaitMoves());
  const auto owner = op.machines.LeaderOf(*op.machines.Newest()->catalogue().FindGroup("t1", {}));
  ASSERT_TRUE(owner.has_value());
  op.machines.SwapVolume(*owner);
  op.machines.Start(*owner);
  EXPECT_FALSE(op.AwaitHealthy());
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("as lost")));
}

TEST_F(OperatorChecksTest, ARecoveryThatLosesWhatASurvivorHeld) {
  ASSERT_TRUE(op.SetReplication("t1", 1));
  ASSERT_TRUE(op.AwaitMoves());
  const GroupId group = *op.machines.Newest()->catalogue().FindGroup("t1", {});
  const size_t owner = op.machines.LeaderOf(group).value();
  SurvivingEntries surviving(world, op.machines);
  surviving.Record(group, {});  // as if the owner survived
  op.PredictLoss({owner});
  op.machines.SwapVolume(owner);
  op.machines.Start(owner);
  ASSERT_TRUE(op.AwaitHealthy()) << world.oracle.violations().front();
  EXPECT_EQ(surviving.Check(), 1u);
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("which a survivor held")));
}

TEST_F(OperatorChecksTest, AnExitThatWasNotExpected) {
  server::SimVolume old = op.machines.SwapVolume(2);
  op.PredictLoss({2});
  op.machines.Start(2);
  ASSERT_TRUE(op.AwaitHealthy()) << world.oracle.violations().front();
  op.machines.SwapVolume(2, std::move(old));
  op.machines.Start(2);
  op.admin.Wait(15 * kSecond);
  EXPECT_THAT(world.oracle.violations(), Contains(HasSubstr("broker 3 exits")));
}

}  // namespace
}  // namespace varve::clustersim
