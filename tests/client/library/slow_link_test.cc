// Brokers that are slow but alive, and leaders that freeze.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tests/client/support/delivery_log.h"
#include "tests/client/support/fake_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

class SlowLinkTest : public ::testing::Test {
 protected:
  SlowLinkTest() { broker_.AddTopic("t", 2); }
  Client Connect() { return *Client::Create({.bootstrap = {broker_.address()}}); }

  FakeBroker broker_;
  DeliveryLog log_;
};

TEST_F(SlowLinkTest, BatchesAreSmallUntilTheBrokerHasAnswered) {
  Producer producer = *Producer::Create(Connect());
  broker_.HoldAcks(true);
  broker_.FailTopicCalls(Reason::OVERLOADED);  // The records gather meanwhile.
  std::vector<std::string> values;
  for (int i = 0; i < 300; ++i) {
    const std::string& value = values.emplace_back(std::to_string(i) + std::string(10'000, 'x'));
    ASSERT_TRUE(producer
                    .Send({.topic = "t", .partition = 0, .value = value},
                          i % 3 == 0 ? log_.Callback(value) : nullptr)
                    .ok());
  }
  broker_.FailTopicCalls(Reason::OK);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 5; }));
  EXPECT_LE(std::ranges::max(broker_.RecordsPerBatch("t", 0)), 13u);
  broker_.HoldAcks(false);
  ASSERT_EQ(producer.Flush(kPatience).ToString(), "OK");
  EXPECT_TRUE(broker_.Values("t", 0) == values);
  const std::vector<std::string> reported = log_.ValuesOf(0);
  ASSERT_EQ(reported.size(), 100u);
  for (size_t i = 0; i < reported.size(); ++i) EXPECT_TRUE(reported[i] == values[3 * i]) << i;
}

TEST_F(SlowLinkTest, ABacklogThatMovesOutlastsTheDeliveryTimeout) {
  constexpr std::chrono::seconds kTimeout{2};
  constexpr size_t kRecords = 30;
  broker_.DelayAcks(std::chrono::milliseconds(100));
  Producer producer = *Producer::Create(
      Connect(), {.batch_bytes = 1'024, .batch_max_bytes = 1'024, .delivery_timeout = kTimeout});
  const std::string value(900, 'x');
  for (size_t i = 1; i < kRecords; ++i)
    ASSERT_TRUE(
        producer.Send({.topic = "t", .partition = static_cast<uint32_t>(i % 2), .value = value})
            .ok());
  EXPECT_EQ(producer.SendSync({.topic = "t", .partition = 0, .value = value}).status().ToString(),
            "OK");
  EXPECT_EQ(producer.Flush(kPatience).ToString(), "OK");
  EXPECT_EQ(broker_.counters().batches_received, kRecords);

  broker_.HoldAcks(true);
  EXPECT_EQ(producer.SendSync({.topic = "t", .value = value}).status().reason(), "OUTCOME_UNKNOWN");
}

// The reader asks for the leader once at the start, and then four times in 8 s.
TEST_F(SlowLinkTest, AReaderFindsTheNextLeaderAfterALongSilence) {
  FakeBroker successor(0, &broker_);
  Reader reader = *Reader::Create(Connect());
  ASSERT_TRUE(reader.Assign({{{"t", 0}, StartPosition::Start()}}).ok());
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.topic_calls >= 5; }));
  broker_.Advertise(successor.address());
  EXPECT_TRUE(successor.Await([](const auto& counters) { return counters.subscribe_streams > 0; }));
}

}  // namespace
}  // namespace varve::testing
