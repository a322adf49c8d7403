// A broker that has announced that it is ready gets replicas of the next topic.
#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <set>
#include <string>

#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::being_heard {
namespace {

// Does what the process does before it writes its ready file.
bool AwaitAnnouncement(SimCluster& cluster, size_t node, Nanos limit) {
  if (!cluster.scheduler.RunUntil([&] { return cluster.node(node).ready(); }, 30 * kSecond))
    return false;
  const auto heard = std::make_shared<bool>(false);
  cluster.node(node).broker().AwaitBeingHeard([heard] { *heard = true; });
  return cluster.scheduler.RunUntil([&] { return *heard; }, limit);
}

size_t BrokersOfNewTopic(SimCluster& cluster, const std::string& name) {
  EXPECT_TRUE(cluster.CreateTopic(name, static_cast<uint32_t>(cluster.size()), 1).ok());
  const TopicRef topic = cluster.node(*cluster.Controller()).broker().catalogue().Find(name);
  std::set<NodeId> nodes;
  for (const PartitionPlacement& placement : topic->partitions)
    nodes.insert(placement.replicas.front().replica.node);
  return nodes.size();
}

TEST(BeingHeardTest, ANewClusterSpreadsItsFirstTopic) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    SimCluster cluster(seed, 2);
    ASSERT_TRUE(AwaitAnnouncement(cluster, 0, kSecond));
    ASSERT_TRUE(AwaitAnnouncement(cluster, 1, kSecond));
    EXPECT_EQ(BrokersOfNewTopic(cluster, "first"), 2u) << "seed " << seed;
  }
}

TEST(BeingHeardTest, WaitsForALimitedTimeWhileTheControllerDoesNotHearTheBroker) {
  SimCluster cluster(7, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  const size_t controller = *cluster.Controller();
  const size_t muted = (controller + 1) % 3;
  for (const NodeId other : cluster.Ids()) cluster.network.Cut(cluster.node(muted).id(), other);
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_FALSE(AwaitAnnouncement(cluster, muted, 2 * kSecond));
  EXPECT_TRUE(AwaitAnnouncement(cluster, muted, 6 * kSecond));
}

TEST(BeingHeardTest, ABrokerThatIsDownDelaysNobody) {
  SimCluster cluster(7, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  const size_t controller = *cluster.Controller();
  cluster.node((controller + 1) % 3).Crash();
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_TRUE(AwaitAnnouncement(cluster, (controller + 2) % 3, kSecond));
}

}  // namespace
}  // namespace varve::server::being_heard
