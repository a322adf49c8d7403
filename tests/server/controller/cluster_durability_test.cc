// A cluster reaches and keeps the durability that it promises without an operator.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/membership.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class ClusterDurabilityTest : public testing::Test {
 protected:
  // The other two seeds answer the founder and die before they join.
  void FoundAlone() {
    ASSERT_TRUE(
        cluster_.scheduler.RunUntil([&] { return cluster_.node(0).has_broker(); }, 10 * kSecond));
    cluster_.node(1).Crash();
    cluster_.node(2).Crash();
    ASSERT_TRUE(cluster_.AwaitReady());
  }
  void StartOthers() {
    cluster_.node(1).Start();
    cluster_.node(2).Start();
    ASSERT_TRUE(cluster_.AwaitReady());
    cluster_.scheduler.RunFor(10 * kSecond);
  }
  TopicRef Topic(const std::string& name) {
    return cluster_.node(0).broker().catalogue().Find(name);
  }
  std::vector<std::string> ReportedTopics() {
    const auto broker =
        cluster_.Ask(*cluster_.Controller(), kDescribeBrokerCall, v1::DescribeBrokerRequest());
    std::vector<std::string> topics;
    for (const Condition& condition : ReadConditions(broker.value().conditions()))
      if (condition.code == ConditionCode::kBelowDefaultReplication)
        topics.push_back(condition.topic);
    return topics;
  }
  SimCluster cluster_{1, 3};
};

TEST_F(ClusterDurabilityTest, TheFounderWaitsForTheOtherSeeds) {
  ASSERT_TRUE(cluster_.scheduler.RunUntil([&] { return cluster_.node(0).ready(); }, 30 * kSecond));
  EXPECT_EQ(cluster_.CreateTopic("t", 1, 0).value().replication_factor, 3u);
}

TEST_F(ClusterDurabilityTest, ADefaultTopicGrowsWhenLateSeedsJoinAndIsReportedUntilThen) {
  FoundAlone();
  for (const char* name : {"default", "accepted"})
    ASSERT_TRUE(cluster_.CreateTopic(name, 2, 0).ok());
  ASSERT_TRUE(cluster_.CreateTopic("single", 1, 1).ok());
  ASSERT_TRUE(cluster_.Append("default", 0, "early").ok());
  EXPECT_EQ(ReportedTopics(), (std::vector<std::string>{"default", "accepted"}));
  auto accept = AlterationOf("accepted", {}, 1);
  ASSERT_TRUE(cluster_.Ask(0, kAlterTopicCall, accept).ok());
  EXPECT_EQ(ReportedTopics(), std::vector<std::string>{"default"});
  cluster_.node(0).Crash();
  cluster_.node(0).Start();
  StartOthers();
  EXPECT_EQ(Topic("default")->replication_factor, 3u);
  EXPECT_EQ(Topic("accepted")->replication_factor, 1u);
  EXPECT_EQ(Topic("single")->replication_factor, 3u) << "it could not ask for more";
  EXPECT_TRUE(ReportedTopics().empty());
  cluster_.node(0).Crash();
  EXPECT_EQ(cluster_.ReadAll("default", 0).value(), std::vector<std::string>{"early"});
}

TEST_F(ClusterDurabilityTest, OnlyATopicThatAskedForEveryBrokerGrowsWithTheCluster) {
  FoundAlone();
  cluster_.node(1).Start();
  ASSERT_TRUE(cluster_.AwaitReady());
  ASSERT_TRUE(cluster_.CreateTopic("forced", 1, 2).ok());
  ASSERT_TRUE(cluster_.CreateTopic("chosen", 1, 1).ok());
  cluster_.node(2).Start();
  ASSERT_TRUE(cluster_.AwaitReady());
  cluster_.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(Topic("forced")->replication_factor, 3u);
  EXPECT_EQ(Topic("chosen")->replication_factor, 1u);
}

absl::Status Replace(SimCluster& cluster, size_t old_broker, size_t new_broker) {
  v1::SetBrokerDutyRequest request;
  request.set_node(cluster.node(old_broker).id().value());
  request.set_leave(true);
  request.set_replacement_node(cluster.node(new_broker).id().value());
  return cluster.Ask(cluster.Controller().value(), kSetBrokerDutyCall, request).status();
}

TEST(ReplacementOfTwoTest, BothRunningBrokersAreReplacedInTurn) {
  SimCluster cluster(1, 2);
  ASSERT_TRUE(cluster.AwaitReady());
  ASSERT_TRUE(cluster.CreateTopic("t", 2, 0).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "kept").ok());
  for (const size_t old_broker : {0U, 1U}) {
    cluster.AddNode();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(10 * kSecond);
    const size_t added = old_broker + 2;
    const Catalogue& catalogue = cluster.node(added).broker().catalogue();
    EXPECT_EQ(catalogue.Find("t")->replication_factor, 3u);
    EXPECT_EQ(ReasonOf(Replace(cluster, old_broker, old_broker + 1)), Reason::INVALID_REPLICATION);
    ASSERT_EQ(Replace(cluster, old_broker, added), absl::OkStatus());
    cluster.scheduler.RunFor(20 * kSecond);
    EXPECT_EQ(catalogue.CountReplicas(cluster.node(old_broker).id()), 0u);
    EXPECT_EQ(catalogue.Find("t")->replication_factor, 2u);
    cluster.node(old_broker).Crash();
    cluster.scheduler.RunFor(3 * kSecond);
    EXPECT_EQ(cluster.ReadAll("t", 0).value(), std::vector<std::string>{"kept"});
  }
}

TEST_F(ClusterDurabilityTest, NoBrokerThatFormedTheClusterReplacesAnother) {
  ASSERT_TRUE(cluster_.AwaitReady());
  cluster_.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster_.CreateTopic("t", 1, 0).ok());
  for (const size_t n : {1U, 2U})
    EXPECT_EQ(ReasonOf(Replace(cluster_, 0, n)), Reason::INVALID_REPLICATION);
}

TEST_F(ClusterDurabilityTest, ALateMessageForASuccessorDoesNotRemoveAReplica) {
  ASSERT_TRUE(cluster_.AwaitReady());
  ASSERT_TRUE(cluster_.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster_.Append("t", 0, "kept").ok());
  const GroupId group = Topic("t")->partitions[0].group;
  const size_t first = *cluster_.LeaderOf("t", 0), second = (first + 1) % 3,
               holder = (first + 2) % 3;
  raft::Message late{group, {}, {}, {}, raft::Heartbeat{}};
  cluster_.OnReplica(first, group, [&](Partition* leader) {
    late.from = leader->self();
    late.term = leader->leader_epoch();
    EXPECT_TRUE(leader->TransferTo(cluster_.node(second).id()).ok());
  });
  cluster_.scheduler.RunFor(kSecond);
  // Only the holder has seen the goal that replaces its replica; the new leader has not.
  Placement successor;
  successor.options.group = group;
  successor.options.self = late.to = {cluster_.node(holder).id(), ReplicaEpoch(2)};
  PartitionHost& host = cluster_.node(holder).broker().partitions();
  host.Place(successor, [](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
  const auto epoch_after = [&](const raft::Message& message) {
    host.Deliver({message});
    cluster_.scheduler.RunFor(200 * kMillisecond);
    ReplicaEpoch epoch;
    cluster_.OnReplica(holder, group, [&](Partition* replica) { epoch = replica->self().epoch; });
    return epoch;
  };
  EXPECT_EQ(epoch_after(late), ReplicaEpoch(1));
  cluster_.OnReplica(second, group, [&](Partition* leader) {
    late.from = leader->self();
    late.term = leader->leader_epoch();
  });
  EXPECT_EQ(epoch_after(late), ReplicaEpoch(2));
}

TEST(OutdatedGoalTest, ALeaderNeverTakesAFormerReplicaBack) {
  const ReplicaId a{NodeId(1), ReplicaEpoch(1)}, b{NodeId(2), ReplicaEpoch(1)};
  const ReplicaId former{NodeId(3), ReplicaEpoch(1)}, successor{NodeId(3), ReplicaEpoch(2)};
  Configuration learning, voting;
  learning.voters = {a, b};
  learning.learners = {successor};
  voting.voters = {a, b, successor};
  for (const Configuration& now : {learning, voting})
    EXPECT_FALSE(NextReplicas(now, {a, b, former}, {a, b, successor}).has_value());
}

class MetadataDamageTest : public testing::Test {
 protected:
  static constexpr char kSegments[] = "data/groups/0000000000000001";
  static SimNodeOptions Replacing() {
    SimNodeOptions options;
    options.replace_damaged = true;
    return options;
  }
  // Flips a bit so far into the node's stopped metadata segment, and drops the state built from it.
  static void Damage(SimNode& node, double share) {
    const auto files = node.disk().List(kSegments);
    for (const DirectoryEntry& file : files.value()) {
      if (!file.name.ends_with(".log")) continue;
      const std::string path = JoinPath(kSegments, file.name);
      const uint64_t size = node.disk().Stat(path).value().size;
      const auto position = 4096 + static_cast<uint64_t>(static_cast<double>(size - 4096) * share);
      ASSERT_TRUE(node.disk().FlipBit(path, position, 3).ok());
    }
    node.LoseFolds();
  }
  static void Prepare(SimCluster& cluster) {
    ASSERT_TRUE(cluster.AwaitReady());
    const auto replicas = static_cast<uint32_t>(cluster.size());
    ASSERT_TRUE(cluster.CreateTopic("precious", 1, replicas).ok());
    ASSERT_TRUE(cluster.CreateTopic("other", 1, replicas).ok());
    cluster.scheduler.RunFor(kSecond);
  }
};

TEST_F(MetadataDamageTest, ABrokerStartsWhereverABitOfItsMetadataFlipped) {
  constexpr size_t kPlaces = 15;
  for (size_t place = 0; place < kPlaces; ++place) {
    SCOPED_TRACE(place);
    SimCluster cluster(place, 3, Replacing());
    Prepare(cluster);
    SimNode& node = cluster.node(place % 3);
    node.Stop();
    Damage(node, (static_cast<double>(place) + 0.5) / kPlaces);
    node.Start();
    ASSERT_TRUE(cluster.AwaitReady(60 * kSecond));
    EXPECT_EQ(node.broker().catalogue().size(), 2u);
  }
}

TEST_F(MetadataDamageTest, TheBrokerWaitsWhileItsPeersAreDown) {
  SimCluster cluster(2, 3, Replacing());
  Prepare(cluster);
  for (size_t i = 0; i < 3; ++i) cluster.node(i).Stop();
  Damage(cluster.node(1), 0.7);
  cluster.node(1).Start();
  cluster.scheduler.RunFor(40 * kSecond);
  EXPECT_FALSE(cluster.node(1).ready());
  cluster.node(0).Start();
  cluster.node(2).Start();
  ASSERT_TRUE(cluster.AwaitReady(60 * kSecond));
  EXPECT_EQ(cluster.node(1).broker().catalogue().size(), 2u);
}

TEST_F(MetadataDamageTest, TheOnlyCopyFailsAtOnce) {
  SimCluster cluster(3, 1);
  Prepare(cluster);
  cluster.node(0).Stop();
  Damage(cluster.node(0), 0.7);
  cluster.node(0).Start();
  cluster.scheduler.RunFor(2 * kSecond);
  EXPECT_FALSE(cluster.node(0).failure().ok());
}

}  // namespace
}  // namespace varve::server
