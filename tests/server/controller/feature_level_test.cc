// The cluster's feature level, and the addresses that brokers register.
#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "common/base/error.h"
#include "server/api/feature_level.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class FeatureLevelTest : public testing::Test {
 protected:
  static SimNodeOptions OldBrokers() {
    SimNodeOptions options;
    options.max_feature_level = kLeastFeatureLevel;
    return options;
  }
  static uint32_t LevelOn(SimCluster& cluster, size_t i) {
    return cluster.node(i).broker().catalogue().feature_level();
  }
  static void RestartWith(SimCluster& cluster, size_t i, uint32_t level) {
    cluster.node(i).Stop();
    cluster.node(i).SetMaxFeatureLevel(level);
    cluster.node(i).Start();
    ASSERT_TRUE(cluster.AwaitReady());
  }
};

TEST_F(FeatureLevelTest, ANewBrokerServesOnlyAtTheHighestLevel) {
  for (const size_t brokers : {1u, 3u}) {
    SimCluster cluster(1, brokers);
    for (size_t i = 0; i < brokers; ++i) {
      ASSERT_TRUE(
          cluster.scheduler.RunUntil([&] { return cluster.node(i).ready(); }, 30 * kSecond));
      EXPECT_EQ(LevelOn(cluster, i), kMaxFeatureLevel);
    }
  }
}

TEST_F(FeatureLevelTest, ASingleBrokerIsUpgradedBeforeItServes) {
  SimCluster cluster(2, 1, OldBrokers());
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_EQ(LevelOn(cluster, 0), kLeastFeatureLevel);
  cluster.node(0).Stop();
  cluster.node(0).SetMaxFeatureLevel(kMaxFeatureLevel);
  cluster.node(0).Start();
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return cluster.node(0).ready(); }, 30 * kSecond));
  EXPECT_EQ(LevelOn(cluster, 0), kMaxFeatureLevel);
}

TEST_F(FeatureLevelTest, RisesOnlyWhenTheLastBrokerIsUpgraded) {
  SimCluster cluster(3, 3, OldBrokers());
  ASSERT_TRUE(cluster.AwaitReady());
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  for (size_t i = 0; i < 3; ++i) {
    for (size_t k = 0; k < 3; ++k) EXPECT_EQ(LevelOn(cluster, k), kLeastFeatureLevel);
    RestartWith(cluster, i, kMaxFeatureLevel);
    cluster.scheduler.RunFor(5 * kSecond);
  }
  for (size_t k = 0; k < 3; ++k) EXPECT_EQ(LevelOn(cluster, k), kMaxFeatureLevel);
}

TEST_F(FeatureLevelTest, ABrokerThatIsDownHoldsTheLevelBack) {
  SimCluster cluster(4, 3, OldBrokers());
  ASSERT_TRUE(cluster.AwaitReady());
  RestartWith(cluster, 0, kMaxFeatureLevel);
  RestartWith(cluster, 1, kMaxFeatureLevel);
  cluster.scheduler.RunFor(3 * kSecond);
  // Node 1 registered the new level, but its operator is about to roll it back.
  cluster.node(0).Stop();
  cluster.scheduler.RunFor(kSecond);
  RestartWith(cluster, 2, kMaxFeatureLevel);
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(LevelOn(cluster, 1), kLeastFeatureLevel);
  cluster.node(0).SetMaxFeatureLevel(kLeastFeatureLevel);
  cluster.node(0).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(LevelOn(cluster, 1), kLeastFeatureLevel);
}

TEST_F(FeatureLevelTest, AnOldBrokerNeitherStartsNorJoins) {
  SimCluster cluster(5, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  SimNode& old = cluster.node(2);
  old.SetMaxFeatureLevel(kLeastFeatureLevel);
  for (const bool wiped : {false, true}) {
    old.Crash();
    if (wiped) old.Wipe();
    cluster.scheduler.RunFor(2 * kSecond);
    old.Start();
    ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return !old.failure().ok(); }, 30 * kSecond));
    EXPECT_EQ(ReasonOf(old.failure()), Reason::UNSUPPORTED_FEATURE);
    EXPECT_NE(MessageOf(old.failure()).find(StrCat("feature level ", kMaxFeatureLevel)),
              std::string::npos);
  }
}

TEST_F(FeatureLevelTest, ABrokerBeyondTheLimitIsRefused) {
  constexpr uint32_t kMost = 128;
  SimCluster cluster(8, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  const auto join = [&cluster](uint32_t node) {
    JoinRequest request;
    request.broker.node = NodeId{node};
    request.broker.directory.bytes.fill(1);
    request.broker.max_feature_level = kMaxFeatureLevel;
    request.broker.peer_address = StrCat("absent", node, ":1");
    std::optional<absl::Status> status;
    PeerService& peers = *cluster.node(cluster.Controller().value()).broker().peers();
    peers.Join(request, [&](const absl::StatusOr<JoinReply>& reply) { status = reply.status(); });
    cluster.scheduler.RunUntil([&] { return status.has_value(); }, 10 * kSecond);
    return status.value();
  };
  for (uint32_t node = 4; node <= kMost; ++node) ASSERT_EQ(join(node), absl::OkStatus());
  EXPECT_EQ(MessageOf(join(kMost + 1)),
            StrCat("node ", kMost + 1, " cannot join, because the cluster has ", kMost,
                   " brokers, which is the limit"));
  EXPECT_EQ(join(kMost), absl::OkStatus());
}

TEST_F(FeatureLevelTest, GetClusterShowsLevelsAndKafkaAddresses) {
  SimCluster cluster(6, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  const auto reply = cluster.Ask(1, kGetClusterCall, v1::GetClusterRequest{});
  ASSERT_TRUE(reply.ok());
  EXPECT_EQ(reply->feature_level(), kMaxFeatureLevel);
  ASSERT_EQ(reply->brokers_size(), 3);
  for (const v1::Broker& broker : reply->brokers()) {
    EXPECT_EQ(broker.kafka_address(), SimNode::KafkaAddress(NodeId(broker.node())));
    EXPECT_EQ(broker.max_feature_level(), kMaxFeatureLevel);
  }
}

}  // namespace
}  // namespace varve::server
