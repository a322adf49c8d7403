// Clients on different shards of one broker. Consecutive connections get consecutive shards.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <set>
#include <string>

#include "common/base/error.h"
#include "server/queues/service/service_parts.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::service_shard_test {
namespace {

using ::testing::ElementsAre;
using Kind = PublishOutcome::Kind;

std::deque<SimQueueClient> OneOnEachShard(SimCluster& cluster, size_t node) {
  std::deque<SimQueueClient> clients;
  while (clients.size() < cluster.node(node).broker().partitions().shard_count())
    clients.emplace_back(cluster, node);
  return clients;
}

BindingSpec DirectBinding(const std::string& queue, const std::string& key) {
  return {"amq.direct", queue, false, key, {}};
}

void ExpectChangesToHoldOnEveryShard(SimCluster& cluster) {
  std::deque<SimQueueClient> clients = OneOnEachShard(cluster, 0);
  clients[0].Declare("q");
  for (size_t round = 0; round < 6; ++round) {
    SimQueueClient& binder = clients[round % clients.size()];
    const bool binds = round % 2 == 0;
    // The later rounds begin without a lease.
    if (round >= 3) cluster.scheduler.RunFor(kSecond);
    ASSERT_EQ(
        binder.Call(binds ? &QueueChannel::Bind : &QueueChannel::Unbind, DirectBinding("q", "k")),
        absl::OkStatus());
    for (SimQueueClient& client : clients) client.Send("amq.direct", "k", "");
    for (SimQueueClient& client : clients) {
      ASSERT_TRUE(client.AwaitOutcomes());
      EXPECT_EQ(client.seen->outcomes.back().kind, binds ? Kind::kStored : Kind::kUnroutable);
    }
  }
}

TEST_F(QueueServiceTest, AnAnsweredBindingHoldsOnEveryShard) {
  ExpectChangesToHoldOnEveryShard(cluster_);
}

TEST(SingleBrokerQueueTest, AnAnsweredBindingHoldsOnEveryShard) {
  SimCluster cluster(7, 1, {.shards = 4, .seeds = {}});
  ASSERT_TRUE(cluster.AwaitReady());
  ExpectChangesToHoldOnEveryShard(cluster);
}

TEST_F(QueueServiceTest, TheShardsOfABrokerShareItsConsumersAndRespectExclusiveQueues) {
  std::deque<SimQueueClient> clients = OneOnEachShard(cluster_, 0);
  DeclareQueueRequest exclusive;
  exclusive.definition.set_name("mine");
  exclusive.definition.set_exclusive(true);
  ASSERT_TRUE(clients[0].Call(&QueueChannel::DeclareQueue, exclusive).ok());
  EXPECT_EQ(ReasonOf(clients[1].Call(&QueueChannel::DeclareQueue, exclusive).status()),
            Reason::QUEUE_LOCKED);
  clients[0].Declare("q");
  for (SimQueueClient& client : clients) client.Consume("q");
  cluster_.scheduler.RunFor(15 * kSecond);
  for (const std::string& body : Numbers(3)) clients[0].Publish("", "q", body);
  for (SimQueueClient& client : clients) EXPECT_EQ(client.Received(1).size(), 1U);

  std::set<uint64_t> sessions;
  std::set<uint64_t> connections;
  const ListConsumersReply listed = clients[1].Call(&QueueChannel::ListConsumers, {}).value();
  for (const auto& consumer : listed.consumers) {
    sessions.insert(consumer.session());
    connections.insert(consumer.key().connection());
  }
  EXPECT_EQ(sessions.size(), 3U);
  EXPECT_EQ(connections.size(), 3U);
  clients.pop_front();
  cluster_.scheduler.RunFor(kSecond / 2);  // Nobody waits for the close of a dropped connection.
  EXPECT_TRUE(clients[0].Call(&QueueChannel::DeclareQueue, exclusive).value().created);
}

TEST_F(QueueServiceTest, OtherShardsRenewTheRoutesWhileOneIsStuck) {
  SimQueueClient(cluster_, 0).Declare("first");
  cluster_.scheduler.RunFor(2 * kSecond);
  const size_t leader = cluster_.LeaderOf(std::string(kRoutesTopic), 0).value();
  const size_t node = (leader + 1) % 3;
  const PartitionHost& partitions = cluster_.node(node).broker().partitions();
  Executor& stuck = partitions.ShardOf(kRoutesPartition);
  std::string queue = "q";
  while (&partitions.ShardOf(kFirstQueuesPartition + queueing::PartitionOfQueue(queue)) == &stuck)
    queue += "q";
  SimQueueClient binder(cluster_, leader);
  binder.Declare(queue);
  std::deque<SimQueueClient> clients = OneOnEachShard(cluster_, node);

  SimScheduler::Freeze(stuck);
  for (const std::string& key : Numbers(3)) {
    EXPECT_TRUE(binder.Call(&QueueChannel::Bind, DirectBinding(queue, key)).ok());
    for (SimQueueClient& client : clients) client.Send("amq.direct", key, "");
    cluster_.scheduler.RunFor(kSecond);
  }
  std::multiset<size_t> outcomes;
  for (SimQueueClient& client : clients) outcomes.insert(client.seen->outcomes.size());
  EXPECT_THAT(outcomes, ElementsAre(0U, 3U, 3U));
  SimScheduler::Thaw(stuck);
  for (SimQueueClient& client : clients) EXPECT_TRUE(client.AwaitOutcomes());
  EXPECT_EQ(StatisticsOf(binder, queue).ready(), 9U);
}

TEST_F(QueueServiceTest, LargeMessagesOfAllShardsGetTheirTurn) {
  std::deque<SimQueueClient> clients = OneOnEachShard(cluster_, 0);
  clients[0].Declare("q");
  for (SimQueueClient& client : clients) {
    client.Send("", "q", std::string(queueing::LargePublishWindow::kBytes, 'x'));
    client.Send("", "q", "small");
  }
  for (SimQueueClient& client : clients) {
    ASSERT_TRUE(client.AwaitOutcomes());
    for (const auto& outcome : client.seen->outcomes) EXPECT_EQ(outcome.kind, Kind::kStored);
  }
  EXPECT_EQ(StatisticsOf(clients[0], "q").ready(), 2 * clients.size());
}

// A new leader would wait ten seconds for the session.
TEST_F(QueueServiceTest, AnAbandonedSessionEndsAsSoonAsALeaderReturns) {
  DeclareAndLocate("q");
  std::deque<SimQueueClient> clients = OneOnEachShard(cluster_, 0);
  for (SimQueueClient& client : clients) client.Consume("q");
  for (const std::string& body : Numbers(3)) clients[0].Publish("", "q", body);
  for (SimQueueClient& client : clients) ASSERT_EQ(client.Received(1).size(), 1U);
  cluster_.node(1).Crash();
  cluster_.node(2).Crash();
  cluster_.scheduler.RunFor(12 * kSecond);
  cluster_.node(1).Start();
  cluster_.node(2).Start();
  ASSERT_TRUE(cluster_.AwaitReady());
  SimQueueClient next(cluster_, 1);
  next.Consume("q");
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(next.seen->deliveries.size(), 3U);
}

}  // namespace
}  // namespace varve::server::service_shard_test
