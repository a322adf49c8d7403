// Rebalancing with whole brokers in one thread.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "server/cluster/catalogue.h"
#include "tests/support/server/admin_calls.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class RebalancerTest : public testing::Test {
 protected:
  void Start(size_t brokers, const SimNodeOptions& options) {
    cluster_ = std::make_unique<SimCluster>(7, brokers, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    Run(2);  // until the controller has every broker's heartbeats
  }
  static SimNodeOptions Automatic(uint32_t racks = 0) {
    SimNodeOptions options;
    options.rebalance = {.dead_after = 20 * kSecond, .moves_per_broker = 1};
    options.racks = racks;
    return options;
  }
  void Run(int seconds) { cluster_->scheduler.RunFor(seconds * kSecond); }
  Broker& Leader() { return cluster_->node(cluster_->Controller().value()).broker(); }
  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                             const Request& request) {
    return cluster_->Ask(cluster_->Controller().value(), method, request);
  }
  std::vector<NodeId> NodesOf(uint32_t partition) {
    return Leader().catalogue().Find("t")->partitions[partition].nodes();
  }
  // What the disks hold.
  std::vector<size_t> Stored() {
    std::vector<size_t> counts;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      const std::vector<GroupId> groups = cluster_->node(i).running() && cluster_->node(i).ready()
                                              ? cluster_->node(i).broker().directory().groups()
                                              : std::vector<GroupId>();
      counts.push_back(static_cast<size_t>(std::count_if(
          groups.begin(), groups.end(), [](GroupId group) { return group >= kFirstTopicGroup; })));
    }
    return counts;
  }
  std::vector<ReplicaId> MetadataVoters() {
    std::vector<ReplicaId> voters;
    cluster_->OnReplica(cluster_->Controller().value(), kMetadataGroup, [&](Partition* metadata) {
      voters = metadata->core().log().configuration().voters;
    });
    return voters;
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(RebalancerTest, ARunByHandHasEndedWhenItReportsNoMoves) {
  SimNodeOptions options;
  options.rebalance = {.automatic = false};
  Start(3, options);
  ASSERT_TRUE(cluster_->CreateTopic("t", 3, 3).ok());
  Run(60);
  const v1::RebalanceReply reply = Ask(kRebalanceCall, RebalanceRequestOf({})).value();
  EXPECT_EQ(reply.planned_moves() + reply.active_moves(), 0u);
  EXPECT_FALSE(reply.running());
}

TEST_F(RebalancerTest, TheNextControllerFinishesTheMovesAndNothingIsLost) {
  Start(3, Automatic());
  ASSERT_TRUE(cluster_->CreateTopic("t", 8, 3).ok());
  for (uint32_t p = 0; p < 8; ++p) ASSERT_TRUE(cluster_->Append("t", p, StrCat(p)).ok());
  cluster_->AddNode();
  ASSERT_TRUE(cluster_->scheduler.RunUntil([&] { return Stored()[3] == 2; }, 10 * kSecond));
  SimNode& controller = cluster_->node(cluster_->Controller().value());
  controller.Crash(/*power_loss=*/true);
  Run(2);
  controller.Start();
  Run(30);
  EXPECT_THAT(Stored(), testing::Each(6u));
  EXPECT_THAT(Leader().cluster_view().LeaderCounts(), testing::Each(testing::Pair(testing::_, 2u)));
  for (uint32_t p = 0; p < 8; ++p)
    EXPECT_THAT(*cluster_->ReadAll("t", p), testing::ElementsAre(StrCat(p)));
}

TEST_F(RebalancerTest, ADeadBrokerLosesItsReplicasAndItsVoteAndGetsItsShareBack) {
  Start(4, Automatic());
  ASSERT_TRUE(cluster_->CreateTopic("t", 4, 3).ok());
  Run(3);
  const size_t victim = MetadataVoters().back().node.value() - 1;
  cluster_->node(victim).Crash();
  Run(18);
  EXPECT_EQ(Leader().catalogue().CountReplicas(cluster_->node(victim).id()), 3u);
  Run(15);
  EXPECT_THAT(Stored(), testing::UnorderedElementsAre(0u, 4u, 4u, 4u));
  EXPECT_EQ(MetadataVoters().size(), 3u);
  for (const ReplicaId& voter : MetadataVoters())
    EXPECT_NE(voter.node, cluster_->node(victim).id());
  cluster_->node(victim).Start();
  Run(20);
  EXPECT_THAT(Stored(), testing::Each(3u));
}

TEST_F(RebalancerTest, AClusterSurvivesTheLossOfAnyRack) {
  // One rack has nodes 1, 4 and 7, which must not be three of the five metadata voters.
  Start(7, Automatic(3));
  Run(5);
  ASSERT_TRUE(cluster_->CreateTopic("t", 7, 3).ok());
  for (uint32_t rack = 0; rack < 3; ++rack) {
    for (size_t i = rack; i < 7; i += 3) cluster_->node(i).Crash();
    for (uint32_t p = 0; p < 7; ++p) EXPECT_TRUE(cluster_->Append("t", p, "x").ok());
    Run(3);
    EXPECT_TRUE(cluster_->CreateTopic(StrCat("without", rack), 1, 1).ok());
    for (size_t i = rack; i < 7; i += 3) cluster_->node(i).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
    Run(5);
  }
}

TEST_F(RebalancerTest, AnOperatorsChangeWaitsForTheControllersOwn) {
  Start(3, Automatic());
  ASSERT_TRUE(cluster_->CreateTopic("t", 8, 3).ok());
  cluster_->AddNode();
  Run(3);
  for (int i = 0; Stored()[3] < 6; ++i) {
    ASSERT_LT(cluster_->scheduler.Now(), MonoTime{60 * kSecond});
    auto alter = AlterationOf("t", {}, 3);
    alter.set_validate_only(true);
    const auto altered = Ask(kAlterTopicCall, alter);
    ASSERT_TRUE(altered.ok()) << i << ": " << altered.status();
    cluster_->scheduler.RunFor(kMillisecond);
  }
}

}  // namespace
}  // namespace varve::server
