// Planned work must not move the counters behind the alerts of unstable leaders, and a crash must.
#include <gtest/gtest.h>

#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class PlannedWorkTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.AwaitReady());
    ASSERT_TRUE(cluster_.CreateTopic("t", 8, 3).ok());
    ASSERT_EQ(SettleAndCount(), 0u);
  }
  uint64_t SettleAndCount(
      uint64_t PartitionTotals::*counter = &PartitionTotals::unplanned_elections) {
    cluster_.scheduler.RunFor(20 * kSecond);
    uint64_t count = 0;
    for (size_t i = 0; i < cluster_.size(); ++i)
      if (cluster_.node(i).has_broker())
        count += cluster_.node(i).broker().partitions().Totals().*counter;
    return count;
  }
  absl::Status Order(const DutyArguments& duty) {
    return cluster_.Ask(cluster_.Controller().value(), kSetBrokerDutyCall, DutyRequestOf(duty))
        .status();
  }

  SimCluster cluster_{41, 4};
};

TEST_F(PlannedWorkTest, ARollingRestartHasNoUnplannedElection) {
  for (size_t i = 0; i < cluster_.size(); ++i) {
    cluster_.node(i).Stop();
    cluster_.scheduler.RunFor(5 * kSecond);
    cluster_.node(i).Start();
    EXPECT_EQ(SettleAndCount(), 0u) << i;
  }
}

TEST_F(PlannedWorkTest, MaintenanceAndMovesHaveNoUnplannedElection) {
  for (const bool on : {true, false}) {
    ASSERT_TRUE(Order({.node = NodeId{2}, .maintenance = on}).ok());
    EXPECT_EQ(SettleAndCount(), 0u);
  }
  ASSERT_TRUE(Order({.node = NodeId{3}, .leave = true}).ok());
  EXPECT_EQ(SettleAndCount(), 0u);
  EXPECT_EQ(cluster_.node(0).broker().cluster_view().brokers().size(), 3u);
}

TEST_F(PlannedWorkTest, ACrashIsAFailover) {
  cluster_.node(cluster_.LeaderOf("t", 0).value()).Crash();
  EXPECT_GT(SettleAndCount(&PartitionTotals::failovers), 0u);
}

}  // namespace
}  // namespace varve::server
