// A broker that is down causes no work for each idle partition, and delays no new one.
#include <gtest/gtest.h>

#include <cstdint>

#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// The tasks and timers of ten idle seconds, while the first `down` of three brokers are stopped.
uint64_t IdleEventsOfCluster(uint32_t partitions, size_t down) {
  SimCluster cluster(31, 3);
  EXPECT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  EXPECT_TRUE(cluster.CreateTopic("idle", partitions, 3).ok());
  cluster.scheduler.RunFor(3 * kSecond);
  for (size_t i = 0; i < down; ++i) cluster.node(i).Crash();
  cluster.scheduler.RunFor(20 * kSecond);
  const uint64_t before = cluster.scheduler.events_run();
  cluster.scheduler.RunFor(10 * kSecond);
  const uint64_t events = cluster.scheduler.events_run() - before;
  for (size_t i = 0; i < down; ++i) cluster.node(i).Start();
  EXPECT_TRUE(cluster.AwaitReady());
  for (uint32_t partition = 0; partition < partitions; ++partition)
    EXPECT_TRUE(cluster.Append("idle", partition, "back").ok()) << partition;
  return events;
}

// A timer that fires once a second in each partition would add 600 events.
TEST(AbsentBrokerTest, IdleWorkDoesNotGrowWithThePartitions) {
  for (const size_t down : {size_t{1}, size_t{2}})
    EXPECT_LT(IdleEventsOfCluster(61, down), IdleEventsOfCluster(1, down) + 300) << down;
}

TEST(AbsentBrokerTest, ANewTopicGetsLeadersWithoutAnElectionTimeout) {
  SimCluster cluster(31, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.node((*cluster.Controller() + 1) % 3).Crash();
  cluster.scheduler.RunFor(10 * kSecond);
  const MonoTime asked = cluster.scheduler.Now();
  ASSERT_TRUE(cluster.CreateTopic("new", 6, 3).ok());
  for (uint32_t partition = 0; partition < 6; ++partition)
    EXPECT_TRUE(cluster.Append("new", partition, "first").ok()) << partition;
  EXPECT_LT(cluster.scheduler.Now() - asked, 700 * kMillisecond);
}

}  // namespace
}  // namespace varve::server
