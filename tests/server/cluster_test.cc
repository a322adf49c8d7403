// Three brokers in one thread: formation, replication, failover, brokers that come back.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

TEST(ClusterTest, ThreeBrokersFormAClusterWithThreeVoters) {
  SimCluster cluster(1, 3);
  const MonoTime begin = cluster.scheduler.Now();
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_LT(cluster.scheduler.Now() - begin, 5 * kSecond);
  const ClusterId id = cluster.node(0).broker().directory().identity().cluster;
  for (size_t i = 1; i < 3; ++i)
    EXPECT_EQ(cluster.node(i).broker().directory().identity().cluster, id);
  size_t voters = 0;
  for (int wait = 0; wait < 100 && voters < 3; ++wait) {
    cluster.scheduler.RunFor(100 * kMillisecond);
    cluster.node(0).broker().partitions().With(kMetadataGroup, [&](Partition* metadata) {
      const Configuration& now = metadata->core().log().configuration();
      voters = now.outgoing.empty() ? now.voters.size() : 0;
    });
  }
  EXPECT_EQ(voters, 3u);
  const auto reply = cluster.Ask(2, kGetClusterCall, v1::GetClusterRequest{});
  ASSERT_TRUE(reply.ok()) << reply.status();
  EXPECT_EQ(reply->brokers_size(), 3);
  EXPECT_EQ(reply->controller_node(), 1u);
}

TEST(ClusterTest, ATopicHasLeadersEverywhereAndIsWrittenThroughThem) {
  SimCluster cluster(2, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  const auto topic = cluster.CreateTopic("t", 6, 3);
  ASSERT_TRUE(topic.ok()) << topic.status();
  EXPECT_EQ(topic->replication_factor, 3u);
  std::map<size_t, int> led;
  for (uint32_t p = 0; p < 6; ++p) {
    for (int n = 0; n < 3; ++n) ASSERT_TRUE(cluster.Append("t", p, StrCat("v", n)).ok());
    const auto leader = cluster.LeaderOf("t", p);
    ASSERT_TRUE(leader.has_value());
    ++led[*leader];
    const auto all = cluster.ReadAll("t", p);
    ASSERT_TRUE(all.ok()) << all.status();
    EXPECT_EQ(*all, (std::vector<std::string>{"v0", "v1", "v2"}));
  }
  for (const auto& [node, count] : led) EXPECT_EQ(count, 2) << "node " << node;
  // Whoever does not lead says who does.
  const size_t leader = *cluster.LeaderOf("t", 0);
  ProduceRequest request;
  request.topic = "t";
  PlainRecord record;
  record.value = "x";
  request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
  const auto refused = cluster.Ask((leader + 1) % 3, &BrokerService::Produce, std::move(request));
  ASSERT_TRUE(refused.ok());
  const absl::Status& status = refused->results[0].status;
  EXPECT_EQ(ReasonOf(status), Reason::NOT_LEADER) << status;
  EXPECT_EQ(ErrorDetail("leader_address", status),
            SimNode::ClientAddress(cluster.node(leader).id()));
  const auto described = cluster.Ask((leader + 1) % 3, kGetTopicCall, kLookUpOf("t"));
  ASSERT_TRUE(described.ok());
  EXPECT_EQ(NodeId(described->topic().partitions(0).leader_node()), cluster.node(leader).id());
}

// A client that hears of no leader pauses for longer than the hand-over takes.
TEST(ClusterTest, WhoAsksDuringAHandOverIsToldTheNextLeader) {
  for (uint64_t seed = 30; seed < 34; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    SimCluster cluster(seed, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
    ASSERT_TRUE(cluster.Append("t", 0, "before").ok());
    const size_t leader = *cluster.LeaderOf("t", 0);
    bool handed_over = false;
    cluster.node(leader).broker().HandOver([&] { handed_over = true; });
    int told = 0;
    for (int i = 0; i < 50; ++i) {
      const MonoTime asked = cluster.scheduler.Now();
      ProduceRequest request;
      request.topic = "t";
      request.items.push_back({PartitionId(0), std::vector<PlainRecord>{PlainRecord{}}});
      const auto reply = cluster.Ask(leader, &BrokerService::Produce, std::move(request));
      ASSERT_TRUE(reply.ok());
      const absl::Status& status = reply->results[0].status;
      EXPECT_LT(cluster.scheduler.Now() - asked, 50 * kMillisecond);
      if (!status.ok()) {
        ++told;
        EXPECT_EQ(ReasonOf(status), Reason::NOT_LEADER) << status;
        EXPECT_NE(ErrorDetail("leader_node", status), StrCat(cluster.node(leader).id()));
      }
      cluster.scheduler.RunFor(kMillisecond / 2);
    }
    EXPECT_GT(told, 10);
    EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return handed_over; }, 5 * kSecond));
  }
}

TEST(ClusterTest, NothingAcknowledgedIsLostWhenALeaderDies) {
  for (uint64_t seed = 10; seed < 16; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    SimCluster cluster(seed, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    const auto topic = cluster.CreateTopic("t", 2, 3);
    ASSERT_TRUE(topic.ok()) << topic.status();
    std::vector<std::string> sent;
    for (int round = 0; round < 4; ++round) {
      for (int n = 0; n < 5; ++n) {
        sent.push_back(StrCat(round, ".", n));
        const auto result = cluster.Append("t", 0, sent.back());
        ASSERT_TRUE(result.ok()) << result.status();
        EXPECT_EQ(result->base_offset, Offset(static_cast<int64_t>(sent.size()) - 1));
      }
      const size_t victim = *cluster.LeaderOf("t", 0);
      cluster.node(victim).Crash(seed % 2 == 0);
      sent.push_back(StrCat("after ", round));
      const MonoTime begin = cluster.scheduler.Now();
      const auto result = cluster.Append("t", 0, sent.back());
      ASSERT_TRUE(result.ok()) << result.status();
      EXPECT_LT(cluster.scheduler.Now() - begin, kSecond);
      cluster.node(victim).Start();
      ASSERT_TRUE(cluster.AwaitReady());
      // A voter that started votes against nobody's leader for a while; the next death comes later.
      cluster.scheduler.RunFor(kSecond);
    }
    const auto all = cluster.ReadAll("t", 0);
    ASSERT_TRUE(all.ok()) << all.status();
    EXPECT_EQ(*all, sent);
  }
}

// Ready means that the cluster outlives any one broker, the one that founded it included.
TEST(ClusterTest, TheFounderMayDieAsSoonAsAllAreReady) {
  SimCluster cluster(29, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.node(0).Crash(false);
  const auto topic = cluster.CreateTopic("orders", 1, 2);
  EXPECT_TRUE(topic.ok()) << topic.status();
}

TEST(ClusterTest, TheControllersDeathStopsNoTopic) {
  SimCluster cluster(3, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("before", 1, 3).ok());
  const size_t controller = *cluster.Controller();
  cluster.node(controller).Crash();
  const auto after = cluster.CreateTopic("after", 3, 2);
  ASSERT_TRUE(after.ok()) << after.status();
  for (uint32_t p = 0; p < 3; ++p) EXPECT_TRUE(cluster.Append("after", p, "x").ok());
  cluster.node(controller).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(2 * kSecond);
  const auto known = cluster.Ask(controller, kGetTopicCall, kLookUpOf("after"));
  EXPECT_TRUE(known.ok()) << known.status();
}

TEST(ClusterTest, ADeletedTopicGoesOnEveryBroker) {
  SimCluster cluster(10, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  auto request = kDeletionOf("t");
  ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kDeleteTopicCall, request).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  for (size_t i = 0; i < 3; ++i) {
    const auto groups = cluster.node(i).broker().directory().groups();
    EXPECT_EQ(std::count(groups.begin(), groups.end(), group), 0) << "node " << i;
    const auto gone = cluster.Ask(i, kGetTopicCall, kLookUpOf("t"));
    EXPECT_EQ(ReasonOf(gone.status()), Reason::UNKNOWN_TOPIC) << "node " << i;
  }
}

// Elections that come all at once, and the clients that follow them, hold up each other.
TEST(ClusterTest, AHandOverIsSpreadOverASecondAtMost) {
  for (const uint32_t partitions : {30u, 450u}) {
    SCOPED_TRACE(testing::Message() << partitions << " partitions");
    SimCluster cluster(23, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    ASSERT_TRUE(cluster.CreateTopic("t", partitions, 3).ok());
    cluster.scheduler.RunFor(5 * kSecond);
    Broker& broker = cluster.node(0).broker();
    const auto count_led = [&] {
      uint32_t led = 0;
      bool counted = false;
      broker.partitions().ForEach([&](Partition& replica) { led += replica.serving() ? 1 : 0; },
                                  [&] { counted = true; });
      EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return counted; }, kSecond));
      return led;
    };
    ASSERT_GE(count_led(), partitions / 3);
    bool handed_over = false;
    broker.HandOver([&] { handed_over = true; });
    cluster.scheduler.RunFor(70 * kMillisecond);
    EXPECT_GE(count_led(), partitions / 6);
    ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return handed_over; }, 1'100 * kMillisecond));
    EXPECT_EQ(count_led(), 0u);
  }
}

TEST(ClusterTest, AnAlteredRetentionTrimsEveryReplicaWhoeverLeads) {
  SimCluster cluster(19, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  ASSERT_NO_FATAL_FAILURE(cluster.MakeSegments("t", 40));
  const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  const auto start_on = [&](size_t node) {
    Offset start;
    cluster.OnReplica(node, group,
                      [&](Partition* replica) { start = replica->log().start().offset; });
    return start;
  };
  ASSERT_EQ(start_on(0), Offset{0});
  auto request = AlterationOf("t", {{"retention.bytes", "100000"}});
  ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kAlterTopicCall, request).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  const Offset first = start_on(0);
  EXPECT_GT(first, Offset{20});
  EXPECT_LE(first, Offset{31}) << "100,000 bytes stay";
  for (const size_t node : {1, 2}) EXPECT_EQ(start_on(node), first) << "node " << node;

  const size_t former = *cluster.LeaderOf("t", 0);
  cluster.node(former).Crash(true);
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(cluster.Append("t", 0, std::string(10'000, 'y')).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  const Offset second = start_on((former + 1) % 3);
  EXPECT_GT(second, Offset{40}) << "the next leader keeps to the setting";
  cluster.node(former).Start();
  cluster.scheduler.RunFor(30 * kSecond);
  for (const size_t node : {1, 2}) EXPECT_EQ(start_on(node), start_on(0)) << "node " << node;
  EXPECT_GE(start_on(former), second);
}

// Else it would begin the replica anew, with the id that has voted and without its records.
TEST(ClusterTest, ABrokerThatDiesRightAfterARemovalStillKnowsTheDecision) {
  for (const size_t victim : {0, 1, 2}) {
    SCOPED_TRACE(testing::Message() << "node " << victim);
    SimCluster cluster(17, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
    ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
    SimNode& node = cluster.node(victim);
    const GroupId group = *node.broker().catalogue().FindGroup("t", PartitionId(0));
    const auto held = [&] {
      const auto groups = node.broker().directory().groups();
      return std::count(groups.begin(), groups.end(), group) > 0;
    };
    BrokerService& controller = cluster.node(*cluster.Controller()).broker().service();
    controller.CallController(cluster.Context(), CallWith(kDeletionOf("t")), [](const auto&) {});
    ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return !node.broker().catalogue().Find("t"); },
                                           10 * kSecond));
    cluster.Isolate(victim);  // no later entry tells it what is committed
    ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return !held(); }, 10 * kSecond));
    cluster.scheduler.RunFor(50 * kMillisecond);
    node.Crash(true);
    node.Start();
    ASSERT_TRUE(cluster.AwaitReady());
    EXPECT_FALSE(held());
    EXPECT_EQ(node.broker().catalogue().Find("t"), nullptr);
  }
}

}  // namespace
}  // namespace varve::server
