// How workers at three simulated brokers share the messages of their queues.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>

#include "common/base/error.h"
#include "common/env/xoshiro.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::work_sharing_test {

using ::testing::ElementsAre;

class WorkSharingTest : public QueueServiceTest {
 protected:
  void SetUp() override {
    QueueServiceTest::SetUp();
    sender_.emplace(cluster_, 0);
    for (const char* queue : {"a", "b"}) DeclareAndLocate(queue);
  }
  SimQueueClient& AddWorker(PrefetchScope scope, uint32_t prefetch) {
    SimQueueClient& worker = workers_.emplace_back(cluster_, workers_.size() % 3);
    worker.channel().SetPrefetch(scope, prefetch);
    for (const char* queue : {"a", "b"}) worker.Consume(queue);
    return worker;
  }
  void Send(const std::string& queue, size_t count) {
    for (const std::string& body : Numbers(count)) sender_->Send("", queue, body);
    ASSERT_TRUE(sender_->AwaitOutcomes());
  }
  // How many deliveries each worker has had, a moment from now.
  std::vector<size_t> Counts(Nanos pause = 200 * kMillisecond) {
    cluster_.scheduler.RunFor(pause);
    std::vector<size_t> counts;
    counts.reserve(workers_.size());
    for (const SimQueueClient& worker : workers_) counts.push_back(worker.seen->deliveries.size());
    return counts;
  }
  static void AcknowledgeAll(SimQueueClient& worker) {
    ASSERT_TRUE(worker.Call(&QueueChannel::Settle, {{.multiple = true}}).ok());
  }

  std::optional<SimQueueClient> sender_;
  std::deque<SimQueueClient> workers_;
};

TEST_F(WorkSharingTest, IdleWorkersTakeTurnsUnderBothKindsOfPrefetch) {
  for (const PrefetchScope scope : {PrefetchScope::kChannel, PrefetchScope::kNewConsumers}) {
    for (int i = 0; i < 3; ++i) AddWorker(scope, 16);
    Counts();
    for (int i = 0; i < 6; ++i) Send("a", 1);
    EXPECT_THAT(Counts(), ElementsAre(2, 2, 2));
    Send("b", 30);
    EXPECT_THAT(Counts(), ElementsAre(12, 12, 12));
    for (SimQueueClient& worker : workers_) AcknowledgeAll(worker);
    workers_.clear();
    Counts();
  }
}

TEST_F(WorkSharingTest, WorkersTakeTurnsAgainAfterABacklog) {
  for (int i = 0; i < 3; ++i) AddWorker(PrefetchScope::kChannel, 4);
  Counts();
  Send("a", 15);
  EXPECT_THAT(Counts(), ElementsAre(4, 4, 4));
  AcknowledgeAll(workers_[0]);
  EXPECT_THAT(Counts(), ElementsAre(7, 4, 4));
  for (SimQueueClient& worker : workers_) AcknowledgeAll(worker);
  Counts();
  Send("b", 6);
  EXPECT_THAT(Counts(), ElementsAre(9, 6, 6));
}

// A message with a TTL of 0 expires unless its first consumer takes it.
TEST_F(WorkSharingTest, AFullWorkerIsNotReadyForItsOtherQueues) {
  for (int i = 0; i < 2; ++i) AddWorker(PrefetchScope::kChannel, 1);
  Counts();
  Send("a", 1);
  EXPECT_THAT(Counts(), ElementsAre(1, 0));
  std::vector<PublishRequest> urgent(1);
  urgent[0].message.set_routing_key("b");
  urgent[0].message.set_expiration("0");
  ASSERT_TRUE(sender_->channel().Publish(std::move(urgent)));
  EXPECT_THAT(Counts(), ElementsAre(1, 1));
}

TEST_F(WorkSharingTest, ABurstOnSeveralQueuesFillsEveryWorkerExactly) {
  for (int i = 0; i < 3; ++i) AddWorker(PrefetchScope::kChannel, 4);
  Counts();
  for (int i = 0; i < 10; ++i)
    for (const char* queue : {"a", "b"}) sender_->Send("", queue, "");
  EXPECT_THAT(Counts(), ElementsAre(4, 4, 4));
  EXPECT_EQ(StatisticsOf(*sender_, "a").ready() + StatisticsOf(*sender_, "b").ready(), 8U);
}

TEST_F(WorkSharingTest, TwoBacklogsShareOneSlot) {
  Send("a", 20);
  Send("b", 20);
  SimQueueClient& worker = AddWorker(PrefetchScope::kChannel, 1);
  for (size_t count = 1; count <= 20; ++count) {
    ASSERT_THAT(Counts(30 * kMillisecond), ElementsAre(count));
    AcknowledgeAll(worker);
  }
  EXPECT_NEAR(static_cast<double>(StatisticsOf(worker, "a").ready()), 10, 1);
}

// Bursts, acknowledgements and changes of the limit race with each other.
void ExpectOrderAndLimit(SimCluster& cluster) {
  const std::vector<std::string> queues = {"a", "b", "c"};
  SimQueueClient sender(cluster, 0);
  SimQueueClient worker(cluster, 1);
  worker.channel().SetPrefetch(PrefetchScope::kChannel, 5);
  for (const std::string& queue : queues) {
    worker.Declare(queue);
    worker.Consume(queue);
  }
  const std::vector<ChannelDelivery>& deliveries = worker.seen->deliveries;
  SplitMix64 random(1);
  size_t sent = 0;
  for (uint64_t round = 0, settled = 0; round < 2'000 || settled < sent; ++round) {
    ASSERT_LT(round, 20'000U);
    if (round < 2'000 && random.Next() % 16 == 0)
      for (uint64_t i = random.Next() % 12; i > 0; --i)
        sender.Send("", queues[random.Next() % 3], StrCat(++sent));
    if (random.Next() % 50 == 0)
      worker.channel().SetPrefetch(PrefetchScope::kChannel, 1 + random.Next() % 5);
    if (settled < deliveries.size()) worker.channel().Settle({{.tag = ++settled}}, nullptr);
    cluster.scheduler.RunFor(static_cast<Nanos>(random.Next() % 2'000) * kMicrosecond);
    ASSERT_LE(deliveries.size() - settled, 5U);
  }
  std::map<std::string, int> last;
  for (const ChannelDelivery& delivery : deliveries) {
    const int number = std::stoi(delivery.message.body());
    ASSERT_LT(std::exchange(last[delivery.consumer], number), number);
    ASSERT_EQ(delivery.earlier_deliveries, 0U);
  }
}

TEST_F(WorkSharingTest, ASharedLimitKeepsTheOrderOfEachQueue) { ExpectOrderAndLimit(cluster_); }

TEST_F(WorkSharingTest, ALimitForConsumersLiftsThatOfTheChannel) {
  AddWorker(PrefetchScope::kChannel, 1).channel().SetPrefetch(PrefetchScope::kNewConsumers, 2);
  Send("a", 5);
  EXPECT_THAT(Counts(), ElementsAre(5));
}

TEST_F(WorkSharingTest, AnInferredLimitBeforeAConsumerIsThatConsumers) {
  for (const char* queue : {"a", "b"}) Send(queue, 20);
  SimQueueClient& worker = workers_.emplace_back(cluster_, 1);
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 1);
  worker.Consume("a");
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 10);
  EXPECT_THAT(Counts(), ElementsAre(1));
  worker.Consume("b");
  EXPECT_THAT(Counts(2 * kSecond), ElementsAre(11));
}

TEST_F(WorkSharingTest, AnInferredLimitFollowsCelery) {
  SimQueueClient& worker = AddWorker(PrefetchScope::kInferred, 2);
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 2);
  for (const char* queue : {"a", "b"}) Send(queue, 20);
  EXPECT_THAT(Counts(), ElementsAre(2));
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 5);
  EXPECT_THAT(Counts(), ElementsAre(5));
  worker.Declare("added");
  worker.Consume("added");
  Send("added", 3);
  EXPECT_THAT(Counts(), ElementsAre(5));
  // This is what Celery sends for a count above 65,535, and then on the way back.
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 0);
  EXPECT_THAT(Counts(), ElementsAre(43));
  worker.channel().SetPrefetch(PrefetchScope::kInferred, 44);
  Send("a", 5);
  EXPECT_THAT(Counts(), ElementsAre(44));
}

TEST_F(WorkSharingTest, AnInferredLimitThatNoConsumerFollowsIsTheChannels) {
  AddWorker(PrefetchScope::kInferred, 1).channel().SetPrefetch(PrefetchScope::kInferred, 5);
  Send("a", 9);
  EXPECT_THAT(Counts(kSecond), ElementsAre(5));
}

TEST_F(WorkSharingTest, EachDeliveryHasTheTimeoutOfItsConsumerOrItsQueue) {
  DeclareAndLocate("q", {{"x-consumer-timeout", "30000"}});
  Send("q", 1);
  for (const std::optional<int64_t> own : {std::optional<int64_t>(), {2'000}, {45'000}}) {
    SimQueueClient worker(cluster_, 1);
    ASSERT_TRUE(
        worker.Call(&QueueChannel::Consume, {.queue = "q", .tag = {}, .timeout_ms = own}).ok());
    worker.Received(1);
    Counts(own.value_or(30'000) * kMillisecond - kSecond);
    EXPECT_EQ(worker.seen->error, absl::OkStatus());
    Counts(kSecond);
    EXPECT_EQ(ReasonOf(worker.seen->error), Reason::QUEUE_PRECONDITION_FAILED);
  }
}

TEST_F(WorkSharingTest, OnlyASettlementThatIsNotRolledBackEndsATimeout) {
  DeclareAndLocate("q", {{"x-consumer-timeout", "1000"}});
  Send("q", 2);
  SimQueueClient worker(cluster_, 1);
  ASSERT_TRUE(worker.Call(&QueueChannel::Get, {"q"}).ok());
  AcknowledgeAll(worker);
  worker.channel().SelectTransactions();
  ASSERT_TRUE(worker.Call(&QueueChannel::Get, {"q"}).ok());
  AcknowledgeAll(worker);
  Counts(2 * kSecond);
  EXPECT_EQ(worker.seen->error, absl::OkStatus());
  worker.channel().Rollback([](const absl::Status&) {});
  Counts();
  EXPECT_THAT(std::string(MessageOf(worker.seen->error)),
              testing::HasSubstr("delivery 2 was not settled"));
}

}  // namespace varve::server::work_sharing_test
