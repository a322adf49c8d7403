// What a broker tells Kafka's listener about the other brokers.
#include <gtest/gtest.h>

#include "server/api/topology.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// Metadata lists such a broker for a while, because it may be running.
TEST(LocalTopologyTest, ABrokerThatWasNeverHeardCountsAsLostAndNotAsStopped) {
  SimCluster cluster(1, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.node(2).Crash(false);
  cluster.node(1).Crash(false);
  cluster.node(1).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  const ClusterRoutes routes = cluster.node(1).broker().services().topology.Cluster();
  ASSERT_EQ(routes.brokers.size(), 3u);
  EXPECT_FALSE(routes.brokers[2].live);
  EXPECT_TRUE(routes.brokers[2].lost_since.has_value());
}

}  // namespace
}  // namespace varve::server
