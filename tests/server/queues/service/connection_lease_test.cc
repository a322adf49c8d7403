// What a broker that is cut off or frozen does about the deliveries of its clients.
#include "server/queues/service/connection_lease.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/queues/service/partition_session.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server {
namespace {

using ::testing::ElementsAre;

// Whether the broker's lease on the queue has ended. A connection shows that only while it holds a
// delivery, so this counts one for a moment. After a true result, the connection stays expired.
bool BrokersLeaseHasEnded(SimQueueClient& client, std::string_view queue) {
  auto& lease = dynamic_cast<queueing::ConnectionLease&>(client.lease());
  const uint32_t partition = queueing::PartitionOfQueue(queue);
  lease.OnDelivered(partition);
  const bool ended = lease.Expired();
  lease.OnSettled(partition);
  return ended;
}

TEST_F(QueueServiceTest, ACutOffConsumerIsToldBeforeItsMessageMovesOn) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient cut_off(cluster_, (leader + 1) % 3);
  SimQueueClient other(cluster_, leader);
  cut_off.Consume("q");
  other.Publish("", "q", "task");
  ASSERT_THAT(cut_off.Received(1), ElementsAre("task"));
  other.Consume("q");
  cluster_.Isolate((leader + 1) % 3);
  ASSERT_TRUE(cut_off.Await([&] { return !cut_off.seen->error.ok(); }));
  EXPECT_EQ(ReasonOf(cut_off.seen->error), Reason::QUEUE_SESSION_ENDED);
  EXPECT_TRUE(cut_off.LeaseExpired());
  cluster_.scheduler.RunFor(1'500 * kMillisecond);
  EXPECT_TRUE(other.seen->deliveries.empty());
  ASSERT_THAT(other.Received(1), ElementsAre("task"));
  EXPECT_EQ(other.seen->deliveries[0].earlier_deliveries, 1U);
}

TEST_F(QueueServiceTest, ABrokerThatReturnsRightAfterItsLeaseStillLeavesTimeToCloseItsConsumer) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient cut_off(cluster_, (leader + 1) % 3);
  SimQueueClient other(cluster_, leader);
  other.Publish("", "q", "task");
  cut_off.Consume("q");
  ASSERT_THAT(cut_off.Received(1), ElementsAre("task"));
  other.Consume("q");
  cluster_.Isolate((leader + 1) % 3);
  ASSERT_TRUE(cut_off.Await([&] { return !cut_off.seen->error.ok(); }));
  cluster_.network.Heal();
  cluster_.scheduler.RunFor(1'500 * kMillisecond);
  EXPECT_TRUE(other.seen->deliveries.empty());
  EXPECT_THAT(other.Received(1), ElementsAre("task"));
}

TEST_F(QueueServiceTest, AConsumerWithNothingInHandOutlastsTheLease) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient client(cluster_, (leader + 1) % 3);
  client.Consume("q");
  client.Publish("", "q", "before");
  client.Received(1);
  ASSERT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = 1}}).ok());
  ASSERT_FALSE(BrokersLeaseHasEnded(client, "q"));
  cluster_.Isolate((leader + 1) % 3);
  cluster_.scheduler.RunFor(queueing::kDeliveryLease + kSecond);
  EXPECT_FALSE(client.LeaseExpired());
  EXPECT_EQ(client.seen->error, absl::OkStatus());
  EXPECT_TRUE(BrokersLeaseHasEnded(client, "q"));
}

TEST_F(QueueServiceTest, ASuspendedBrokerEndsTheConnectionOfAnIdleConsumer) {
  const size_t victim = (DeclareAndLocate("q") + 1) % 3;
  SimQueueClient client(cluster_, victim);
  client.Consume("q");
  cluster_.Isolate(victim);
  ASSERT_TRUE(client.Await([&] { return !client.seen->error.ok(); }));
  EXPECT_EQ(ReasonOf(client.seen->error), Reason::STARTING);
}

TEST_F(QueueServiceTest, ABrokerThatWakesTooLateRefusesItsConsumerEverything) {
  const size_t leader = DeclareAndLocate("q");
  SimQueueClient sleeper(cluster_, (leader + 1) % 3);
  SimQueueClient other(cluster_, leader);
  sleeper.Consume("q");
  sleeper.Publish("", "q", "in hand");
  ASSERT_THAT(sleeper.Received(1), ElementsAre("in hand"));
  cluster_.node((leader + 1) % 3).Freeze();
  sleeper.channel().Settle({{.tag = 1}}, nullptr);
  sleeper.Send("", "q", "result");
  other.Publish("", "q", "on its way");
  other.Consume("q");
  EXPECT_FALSE(sleeper.LeaseExpired());
  ASSERT_TRUE(sleeper.Await([&] { return sleeper.LeaseExpired(); }));
  EXPECT_TRUE(other.seen->deliveries.empty());
  ASSERT_THAT(other.Received(2), ElementsAre("in hand", "on its way"));
  EXPECT_FALSE(other.LeaseExpired());
  cluster_.node((leader + 1) % 3).Thaw();
  cluster_.scheduler.RunFor(kMillisecond);
  EXPECT_EQ(ReasonOf(sleeper.seen->error), Reason::QUEUE_SESSION_ENDED);
  EXPECT_THAT(sleeper.Received(1), ElementsAre("in hand"));
  EXPECT_EQ(sleeper.seen->outcomes.size(), 1U);
  EXPECT_EQ(StatisticsOf(other, "q").unacknowledged(), 2U);
  EXPECT_EQ(StatisticsOf(other, "q").counters().published(), 2U);
}

}  // namespace
}  // namespace varve::server
