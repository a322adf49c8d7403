// The limit of a Poll, subscriptions, lag, partitioners, hooks and latencies, with a real broker.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class FeaturesTest : public ConsumerTest {
 protected:
  template <class Condition>
  static bool PollUntil(Consumer& consumer, Condition condition) {
    return WaitUntil([&] { return condition(consumer.Poll(milliseconds(20))); }, kPatience);
  }
  static int64_t TotalLag(const Consumer& consumer) {
    const std::vector<PartitionLag> lags = *consumer.Lag(kPatience);
    int64_t total = 0;
    for (const PartitionLag& partition : lags) total += partition.lag;
    return total;
  }
};

TEST_F(FeaturesTest, APollIsLimitedAndOnlyItsRecordsAreCommitted) {
  Produce(1'200);
  {
    Consumer first = Join();
    EXPECT_EQ(first.SetMaxPollRecords(0).reason(), "INVALID_CONFIG");
    EXPECT_LE(PollOnce(first, kPatience), 500u);
    ASSERT_TRUE(first.SetMaxPollRecords(7).ok());
    for (int i = 0; i < 3; ++i) EXPECT_LE(PollOnce(first, kPatience), 7u);
    ASSERT_TRUE(first.Close(kPatience).ok());
  }
  Consumer second = Join();
  ReadAll(second);
  ExpectNothingTwice();
}

TEST_F(FeaturesTest, TheLagIsCurrentAlsoWhilePaused) {
  Consumer consumer = Join();
  ASSERT_TRUE(PollUntil(consumer, [&](const auto&) { return consumer.settled(); }));
  ASSERT_TRUE(consumer.Pause({{"t", 0}}).ok());
  Produce(10);
  EXPECT_EQ(TotalLag(consumer), 40);
  ASSERT_TRUE(consumer.Resume({{"t", 0}}).ok());
  ReadAll(consumer);
  EXPECT_EQ(TotalLag(consumer), 0);
}

TEST_F(FeaturesTest, ASubscriptionChangesAndNamesItsMissingTopics) {
  Consumer consumer = Join();
  Produce(1);
  ReadAll(consumer);
  EXPECT_EQ(consumer.Subscribe({}).reason(), "INVALID_CONFIG");
  ASSERT_TRUE(consumer.Subscribe({"t", "later"}).ok());
  ASSERT_TRUE(WaitUntil([&] { return !consumer.missing_topics().empty(); }, kPatience));
  EXPECT_THAT(consumer.missing_topics(), ElementsAre("later"));
  ASSERT_TRUE(Admin(Connect()).CreateTopic({.name = "later"}).ok());
  ASSERT_TRUE(PollUntil(consumer, [&](const auto&) { return consumer.assignment().size() == 5; }));
  EXPECT_THAT(consumer.missing_topics(), ElementsAre());
  EXPECT_EQ(consumer.stats().revoked, 0u);

  ASSERT_TRUE(consumer.Subscribe({}, "(").ok());
  EXPECT_EQ(consumer.Poll(kPatience).status().reason(), "INVALID_REQUEST");
  Produce(1);
  ReadAll(consumer);

  ASSERT_TRUE(consumer.Subscribe({}, "la.*").ok());
  ASSERT_TRUE(PollUntil(consumer, [&](const auto&) { return consumer.assignment().size() == 1; }));
  EXPECT_TRUE(WaitUntil([&] { return Committed(1) == 2; }, kPatience));
  EXPECT_EQ(consumer.stats().lost, 0u);
  ExpectNothingTwice();
}

TEST_F(FeaturesTest, TheEndOfAnAddedTopicIsItsEndAtTheChange) {
  Consumer consumer = Join({.group = "g", .topics = {"other"}, .start = StartPosition::End()});
  ASSERT_TRUE(PollUntil(consumer, [&](const auto&) { return consumer.settled(); }));
  Produce(3);
  ASSERT_TRUE(consumer.Subscribe({"t"}).ok());
  ASSERT_TRUE(PollUntil(consumer, [&](const auto& records) {
    EXPECT_TRUE(records->empty());
    return consumer.assignment().size() == kPartitions;
  }));
  EXPECT_EQ(Committed(0), 3);
}

TEST_F(FeaturesTest, APartitionerChoosesOrLeavesTheChoice) {
  const auto by_value = [](const ProducerRecord& record,
                           uint32_t count) -> std::optional<uint32_t> {
    if (record.value == "throw") throw std::runtime_error("boom");
    if (record.value == "default") return std::nullopt;
    return record.value == "last" ? count - 1 : count;
  };
  Producer producer = *Producer::Create(Connect(), {}, {.partitioner = by_value});
  // The first record waits for the topic's metadata, and the second does not.
  for (int i = 0; i < 2; ++i)
    EXPECT_EQ(producer.SendSync({.topic = "t", .value = "last"})->partition, kPartitions - 1);
  EXPECT_EQ(producer.SendSync({.topic = "t", .partition = 1, .value = "last"})->partition, 1u);
  EXPECT_TRUE(producer.SendSync({.topic = "t", .value = "default"}).ok());
  EXPECT_EQ(producer.Send({.topic = "t", .value = "beyond"}).reason(), "UNKNOWN_PARTITION");
  EXPECT_THAT(producer.Send({.topic = "t", .value = "throw"}).ToString(), HasSubstr("boom"));
  EXPECT_TRUE(producer.Close(kPatience).ok());
}

TEST_F(FeaturesTest, HooksCarryAHeaderAndLatenciesAreCounted) {
  const Client client = Connect();
  std::atomic<int> ended = 0;
  const auto on_send = [&](const ProducerRecord&) {
    return SendAdditions{{{"trace", "new"}}, [&](const DeliveryReport&) { ++ended; }};
  };
  auto producer =
      *TransactionalProducer::Create(client, {.transactional_id = "w"}, {.on_send = on_send});
  const HeaderView own[] = {{"trace", "old"}, {"other", "kept"}};
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  EXPECT_FALSE(producer.Send({.topic = "", .value = "refused"}).ok());
  ASSERT_TRUE(producer.Abort(kPatience).ok());
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(producer.Send({.topic = "t", .value = "v", .headers = own}).ok());
  ASSERT_TRUE(producer.Commit(kPatience).ok());
  EXPECT_EQ(ended, 2);
  std::vector<std::string> headers;
  const auto on_receive = [&](const ReadRecord& record) {
    for (const HeaderView& header : record.headers) headers.emplace_back(*header.value);
    throw std::runtime_error("the record is still returned");
  };
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}}, {on_receive});
  EXPECT_EQ(consumer.Poll(kPatience)->size(), 1u);
  EXPECT_THAT(headers, ElementsAre("kept", "new"));
  ASSERT_TRUE(consumer.Close(kPatience).ok());
  for (const LatencyOf operation :
       {LatencyOf::kDelivery, LatencyOf::kEndToEnd, LatencyOf::kOffsetCommit,
        LatencyOf::kTransactionCommit, LatencyOf::kRequest}) {
    const Latency latency = client.TakeLatency(operation);
    EXPECT_GT(latency.count, 0u);
    EXPECT_GT(latency.p50.count(), 0);
    EXPECT_LE(latency.p50, latency.max);
  }
  EXPECT_EQ(client.TakeLatency(LatencyOf::kDelivery).count, 0u);
}

}  // namespace
}  // namespace varve::testing
