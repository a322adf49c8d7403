// The election of a new partition's first leader.
#include <gtest/gtest.h>

#include <cstddef>

#include "server/api/topology.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// librdkafka ignores the leader of a recreated topic if its epoch is below the former one. As in
// Kafka, all new partitions should therefore have the same epoch.
TEST(FirstElectionTest, ASlowSyncOfTheCandidatesVoteCostsNoTerm) {
  for (size_t slow = 0; slow < 3; ++slow) {
    SimCluster cluster(5, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(2 * kSecond);
    cluster.node(slow).disk().AddFault({.kind = SimFault::Kind::kStall,
                                        .path_prefix = "data/journal",
                                        .count = 30,
                                        .stall = 70 * kMillisecond});
    const auto topic = cluster.CreateTopic("t", 3, 3);
    ASSERT_TRUE(topic.ok()) << topic.status();
    cluster.scheduler.RunFor(2 * kSecond);

    const auto routes = cluster.node(0).broker().services().topology.Routes(topic->id);
    ASSERT_EQ(routes.size(), 3U);
    for (const PartitionRoute& route : routes) {
      EXPECT_EQ(route.leader_epoch.value(), 1U) << "slow broker " << slow;
      EXPECT_EQ(route.leader, route.replicas.front()) << "slow broker " << slow;
    }
  }
}

}  // namespace
}  // namespace varve::server
