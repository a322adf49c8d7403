// What other clients see when a consumer or its broker goes away.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <optional>

#include "common/base/error.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server {
namespace {

DeclareQueueRequest ExclusiveQueue() {
  DeclareQueueRequest request;
  request.definition.set_name("mine");
  request.definition.set_exclusive(true);
  return request;
}

class HandoverTest : public QueueServiceTest {
 protected:
  enum class Exit : uint8_t { kChannel, kConnection, kCrash };

  // The active consumer acknowledges five messages and leaves while their successors are in flight.
  void ExpectOrderAfter(Exit exit, size_t node, Nanos pause) {
    DeclareQueueRequest declare;
    const std::string queue = StrCat("ledger", ++queues_);
    declare.definition.set_name(queue);
    queues::SetField(declare.definition.mutable_arguments(), "x-single-active-consumer")
        ->set_boolean(true);
    std::optional<SimQueueClient> active(std::in_place, cluster_, node);
    SimQueueClient standby(cluster_, (node + 1) % 3);
    ASSERT_TRUE(standby.Call(&QueueChannel::DeclareQueue, declare).ok());
    std::vector<std::string> bodies = Numbers(30);
    for (const std::string& body : bodies) standby.Send("", queue, body);
    ASSERT_TRUE(standby.AwaitOutcomes());
    active->channel().SetPrefetch(PrefetchScope::kNewConsumers, 10);
    active->Consume(queue);
    standby.Consume(queue);
    ASSERT_EQ(active->Received(10).size(), 10U);
    active->channel().Settle({{.tag = 5, .multiple = true}}, nullptr);
    cluster_.scheduler.RunFor(exit == Exit::kCrash ? kSecond : pause);
    if (exit == Exit::kChannel) {
      active->channel().Close(nullptr);
    } else {
      active.reset();
    }
    if (exit == Exit::kCrash) cluster_.node(node).Crash();
    bodies.erase(bodies.begin(), bodies.begin() + 5);
    EXPECT_EQ(standby.Received(bodies.size()), bodies) << "node " << node << ", pause " << pause;
  }

  // Returns the node that leads the queue "mine", which does not exist afterwards.
  size_t LeaderOfExclusiveQueue() {
    const size_t leader = DeclareAndLocate("mine");
    EXPECT_TRUE(SimQueueClient(cluster_, leader).Call(&QueueChannel::DeleteQueue, {"mine"}).ok());
    return leader;
  }
  void RejectBetween(size_t one, size_t other) {
    cluster_.network.Reject(cluster_.node(one).id(), cluster_.node(other).id());
    cluster_.network.Reject(cluster_.node(other).id(), cluster_.node(one).id());
  }
  // The time until a client of `node` has the exclusive queue again.
  Nanos TimeToRedeclare(size_t node) {
    const MonoTime began = cluster_.scheduler.Now();
    SimQueueClient returned(cluster_, node);
    EXPECT_TRUE(returned.Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).value().created);
    return cluster_.scheduler.Now() - began;
  }

 private:
  int queues_ = 0;
};

TEST_F(HandoverTest, TheStandbyGetsEverythingInOrder) {
  for (const Exit exit : {Exit::kChannel, Exit::kConnection})
    for (size_t round = 0; round < 9; ++round)
      ExpectOrderAfter(exit, round % 3, static_cast<Nanos>(round) * 200 * kMicrosecond);
  ExpectOrderAfter(Exit::kCrash, 0, 0);
}

TEST_F(HandoverTest, TheExclusiveQueueOfAKilledFollowerGoesAtOnce) {
  const size_t leader = LeaderOfExclusiveQueue();
  const size_t owner = (leader + 1) % 3;
  std::optional<SimQueueClient> client(std::in_place, cluster_, owner);
  ASSERT_TRUE(client->Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).ok());
  client.reset();  // The crash comes before the broker notices this.
  cluster_.node(owner).Crash();
  EXPECT_LT(TimeToRedeclare(leader), kSecond);
}

TEST_F(HandoverTest, TheExclusiveQueueOfAKilledLeaderGoesAtOnce) {
  const size_t leader = LeaderOfExclusiveQueue();
  ASSERT_TRUE(
      SimQueueClient(cluster_, leader).Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).ok());
  cluster_.node(leader).Crash();
  EXPECT_LT(TimeToRedeclare((leader + 1) % 3), 2 * kSecond);
}

TEST_F(HandoverTest, ABrokerThatRestartsAtOnceGivesUpItsExclusiveQueues) {
  const size_t leader = LeaderOfExclusiveQueue();
  const size_t owner = (leader + 1) % 3;
  ASSERT_TRUE(
      SimQueueClient(cluster_, owner).Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).ok());
  cluster_.node(owner).Crash();
  cluster_.node(owner).Start();
  EXPECT_LT(TimeToRedeclare(leader), 3 * kSecond);
}

TEST_F(HandoverTest, TheConsumerOfAKilledBrokerIsSentNothingMore) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient survivor(cluster_, leader);
  survivor.Consume("q");
  std::optional<SimQueueClient> lost(std::in_place, cluster_, (leader + 1) % 3);
  lost->Consume("q");
  cluster_.scheduler.RunFor(kSecond);
  lost.reset();
  cluster_.node((leader + 1) % 3).Crash();
  cluster_.scheduler.RunFor(kSecond);
  for (const std::string& body : Numbers(4)) survivor.Publish("", "q", body);
  EXPECT_EQ(survivor.Received(0), Numbers(4));
}

TEST_F(HandoverTest, ABrokerThatMayLiveKeepsItsExclusiveQueues) {
  const size_t leader = LeaderOfExclusiveQueue();
  const size_t owner = (leader + 1) % 3;
  const NodeId owner_id = cluster_.node(owner).id();
  SimQueueClient client(cluster_, owner);
  ASSERT_TRUE(client.Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).ok());
  const std::function<void()> mishaps[] = {
      [&] { cluster_.node(owner).Freeze(); }, [&] { cluster_.Isolate(owner); },
      [&] { RejectBetween(leader, owner); },
      [&] {
        for (size_t node = 0; node < 3; ++node) RejectBetween(node, (node + 1) % 3);
        cluster_.scheduler.RunFor(kSecond);
        cluster_.network.Heal();
      },
      [&] {
        for (const size_t other : {leader, (leader + 2) % 3})
          cluster_.network.Reject(cluster_.node(other).id(), owner_id);
      }};
  for (const std::function<void()>& mishap : mishaps) {
    mishap();
    cluster_.scheduler.RunFor(4 * kSecond);
    if (cluster_.node(owner).frozen()) cluster_.node(owner).Thaw();
    cluster_.network.Heal();
    cluster_.scheduler.RunFor(12 * kSecond);
    ASSERT_EQ(client.seen->error, absl::OkStatus()) << "mishap " << &mishap - mishaps;
    ASSERT_EQ(client.Publish("", "mine"), PublishOutcome::Kind::kStored);
  }
}

TEST_F(HandoverTest, AFirewallThatMakesABrokerLookDeadLosesNothingInSilence) {
  const size_t leader = LeaderOfExclusiveQueue();
  const size_t owner = (leader + 1) % 3;
  SimQueueClient client(cluster_, owner);
  SimQueueClient other(cluster_, leader);
  ASSERT_TRUE(client.Call(&QueueChannel::DeclareQueue, ExclusiveQueue()).ok());
  other.Declare("q");
  other.Publish("", "q", "task");
  client.Consume("q");
  ASSERT_EQ(client.Received(1).size(), 1U);
  other.Consume("q");
  RejectBetween(owner, leader);
  RejectBetween(owner, (leader + 2) % 3);
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(other.Publish("", "mine"), PublishOutcome::Kind::kUnroutable);
  EXPECT_TRUE(other.seen->deliveries.empty());  // The lease still holds.
  cluster_.network.Heal();
  ASSERT_TRUE(client.Await([&] { return !client.seen->error.ok(); }));
  EXPECT_EQ(ReasonOf(client.seen->error), Reason::QUEUE_SESSION_ENDED);
  EXPECT_THAT(other.Received(1), ::testing::ElementsAre("task"));
}

}  // namespace
}  // namespace varve::server
