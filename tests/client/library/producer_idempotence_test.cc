// Idempotent producers against brokers that share their logs: each record once and in order,
// whatever is lost on the way.
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "common/env/random.h"
#include "tests/client/support/delivery_log.h"
#include "tests/client/support/fake_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Kind = ProduceFault::Kind;

class ProducerIdempotenceTest : public ::testing::Test {
 protected:
  ProducerIdempotenceTest() { broker_.AddTopic("t", 2); }
  // Small batches, so that several are under way.
  Producer Make(ProducerOptions options = {.batch_bytes = 1'024, .batch_max_bytes = 1'024}) {
    return *Producer::Create(*Client::Create({.bootstrap = {broker_.address()},
                                              .retry_backoff = milliseconds(1),
                                              .retry_backoff_max = milliseconds(20)}),
                             options);
  }
  void SendNumbered(Producer& producer, int count) {
    for (int i = 0; i < count; ++i) {
      const std::string value = std::to_string(i);
      ASSERT_TRUE(
          producer.Send({.topic = "t", .partition = 0, .value = value}, log_.Callback(value)).ok());
    }
  }
  static std::vector<std::string> Numbers(int count) {
    std::vector<std::string> values;
    for (int i = 0; i < count; ++i) values.push_back(std::to_string(i));
    return values;
  }

  FakeBroker broker_;
  DeliveryLog log_;
};

TEST_F(ProducerIdempotenceTest, FiveBatchesOfAPartitionAreUnderWayAndNotMore) {
  broker_.HoldAcks(true);
  Producer producer = Make();
  SendNumbered(producer, 2'000);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 5; }));
  broker_.HoldAcks(false);
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  EXPECT_EQ(broker_.counters().most_in_flight_of_a_partition, 5u);
  EXPECT_EQ(broker_.Values("t", 0), Numbers(2'000));
  EXPECT_EQ(producer.stats().producer_ids, 1u);
}

TEST_F(ProducerIdempotenceTest, ABrokenStreamLeavesEachRecordOnceAndInOrder) {
  Producer producer = Make();
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 1, .value = "warm"}).ok());
  broker_.NextBatches(3, {.kind = Kind::kDropAfterAppend});
  SendNumbered(producer, 2'000);
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  EXPECT_EQ(log_.failures(), 0u);
  EXPECT_EQ(broker_.Values("t", 0), Numbers(2'000));
  EXPECT_GT(producer.stats().duplicates_avoided, 0u);
  EXPECT_EQ(producer.stats().possible_duplicates, 0u);
  EXPECT_EQ(producer.stats().producer_ids, 1u);
}

TEST_F(ProducerIdempotenceTest, RefusedBatchesComeAgainBeforeTheirSuccessors) {
  for (const Reason reason : {Reason::OVERLOADED, Reason::LEADER_UNKNOWN, Reason::NO_SPACE,
                              Reason::PROPOSAL_LOST, Reason::OUTCOME_UNKNOWN}) {
    const size_t before = broker_.Values("t", 0).size();
    Producer producer = Make();
    broker_.NextBatches(3, {.reason = reason});
    SendNumbered(producer, 500);
    ASSERT_TRUE(producer.Flush(kPatience).ok());
    std::vector<std::string> values = broker_.Values("t", 0);
    values.erase(values.begin(), values.begin() + static_cast<ptrdiff_t>(before));
    EXPECT_EQ(values, Numbers(500));
  }
  EXPECT_EQ(log_.failures(), 0u);
}

TEST_F(ProducerIdempotenceTest, ABatchRefusedForGoodDoesNotTakeItsSuccessorsAlong) {
  broker_.HoldAcks(true);
  broker_.NextBatches(1, {.reason = Reason::PERMISSION_DENIED});
  Producer producer = Make();
  SendNumbered(producer, 1'000);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 5; }));
  broker_.HoldAcks(false);
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  const size_t refused = log_.failures();
  EXPECT_EQ(log_.StatusOf("0").reason(), "PERMISSION_DENIED");
  std::vector<std::string> expected = Numbers(1'000);
  expected.erase(expected.begin(), expected.begin() + static_cast<ptrdiff_t>(refused));
  EXPECT_EQ(broker_.Values("t", 0), expected);
  EXPECT_EQ(producer.stats().producer_ids, 1u) << "nothing of it can be in the log";
}

TEST_F(ProducerIdempotenceTest, ASilentLeaderIsLeftWithBatchesUnderWay) {
  FakeBroker successor(0, &broker_);
  Producer producer = Make();
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 1, .value = "warm"}).ok());
  broker_.HoldAcks(true);
  SendNumbered(producer, 1'000);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 6; }));
  broker_.Advertise(successor.address());
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  EXPECT_EQ(log_.failures(), 0u);
  EXPECT_EQ(broker_.Values("t", 0), Numbers(1'000));
  EXPECT_GT(producer.stats().duplicates_avoided, 0u);
}

TEST_F(ProducerIdempotenceTest, WhatExpiresUnderWayIsOfUnknownOutcomeAndTheRestGoesOn) {
  Producer producer = Make({.delivery_timeout = milliseconds(500)});
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "warm"}).ok());
  broker_.HoldAcks(true);
  SendNumbered(producer, 1);
  ASSERT_TRUE(log_.AwaitSize(1));
  EXPECT_EQ(log_.StatusOf("0").reason(), "OUTCOME_UNKNOWN");
  EXPECT_EQ(log_.StatusOf("0").outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(log_.StatusOf("0").Detail("first_sequence"), "1");
  broker_.HoldAcks(false);
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "next"}).ok());
  EXPECT_EQ(broker_.Values("t", 0), (std::vector<std::string>{"warm", "0", "next"}));
  EXPECT_EQ(producer.stats().producer_ids, 2u);
}

TEST_F(ProducerIdempotenceTest, AnUnknownOutcomeCanBeResolved) {
  Producer producer = Make({.retry_unknown = false});
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "warm"}).ok());
  broker_.NextBatches(1, {.kind = Kind::kDropAfterAppend});
  const Status lost = producer.SendSync({.topic = "t", .partition = 0, .value = "there"}).status();
  ASSERT_EQ(lost.outcome(), RequestOutcome::kUnknown);
  const auto known =
      Admin(*Client::Create({.bootstrap = {broker_.address()}}))
          .DescribeProducer({"t", 0}, std::stoll(std::string(lost.Detail("producer_id"))));
  ASSERT_TRUE(known.ok()) << known.status().ToString();
  ASSERT_EQ(known->batches.size(), 2u);
  EXPECT_EQ(std::to_string(known->batches[1].first_sequence), lost.Detail("first_sequence"));
  EXPECT_EQ(known->batches[1].base_offset, 1);
}

TEST_F(ProducerIdempotenceTest, APartitionThatForgotTheProducerIsNotNoticed) {
  Producer producer = Make();
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "a"}).ok());
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 1, .value = "a"}).ok());
  broker_.ForgetProducers("t", 0);
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "b"}).ok());
  ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 1, .value = "b"}).ok());
  EXPECT_EQ(broker_.Values("t", 0), (std::vector<std::string>{"a", "b"}));
  EXPECT_EQ(producer.stats().producer_ids, 2u);
}

TEST_F(ProducerIdempotenceTest, RecordsWaitForAProducerId) {
  broker_.FailProducerIds(Reason::STARTING);
  Producer producer = Make();
  SendNumbered(producer, 100);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.producer_ids >= 7; }));
  EXPECT_EQ(log_.size(), 0u);
  broker_.FailProducerIds(Reason::OK);
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  EXPECT_EQ(broker_.Values("t", 0), Numbers(100));
}

TEST_F(ProducerIdempotenceTest, RecordsWithoutAProducerIdExpire) {
  broker_.FailProducerIds(Reason::STARTING);
  Producer producer = Make({.delivery_timeout = milliseconds(50)});
  const auto sent = producer.SendSync({.topic = "t", .value = "v"});
  EXPECT_EQ(sent.status().reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(sent.status().outcome(), RequestOutcome::kNotApplied);
}

TEST_F(ProducerIdempotenceTest, BrokersWithoutTheFeatureAreNotTakenForOnesThatHaveIt) {
  broker_.FailProducerIds(Reason::UNSUPPORTED_FEATURE);
  Producer producer = Make();
  const auto sent = producer.SendSync({.topic = "t", .value = "v"});
  EXPECT_EQ(sent.status().reason(), "UNSUPPORTED_FEATURE");
  EXPECT_EQ(sent.status().outcome(), RequestOutcome::kNotApplied);
  EXPECT_TRUE(Make({.idempotent = false}).SendSync({.topic = "t", .value = "v"}).ok());
}

TEST_F(ProducerIdempotenceTest, CloseTellsWhatMayBeInTheLog) {
  broker_.HoldAcks(true);
  Producer producer = Make();
  SendNumbered(producer, 1'000);
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 5; }));
  EXPECT_EQ(producer.Close(milliseconds(20)).reason(), "DEADLINE_EXCEEDED");
  ASSERT_TRUE(log_.AwaitSize(1'000));
  const std::vector<std::string> there = broker_.Values("t", 0);
  for (size_t i = 0; i < 1'000; ++i) {
    EXPECT_EQ(log_.StatusOf(std::to_string(i)).outcome(),
              i < there.size() ? RequestOutcome::kUnknown : RequestOutcome::kNotApplied)
        << i;
  }
}

// Faults of all kinds while records flow; both brokers serve, and leadership moves.
TEST_F(ProducerIdempotenceTest, AStormOfFaultsLeavesEachRecordOnceAndInOrder) {
  FakeBroker other(0, &broker_);
  FakeBroker* const brokers[] = {&broker_, &other};
  const std::unique_ptr<Random> random = SeededRandom(7);
  Producer producer = Make();
  constexpr int kRounds = 60;
  constexpr int kRecords = 100;
  for (int round = 0; round < kRounds; ++round) {
    FakeBroker& broker = *brokers[random->Below(2)];
    const ProduceFault faults[] = {
        {.kind = Kind::kDropAfterAppend},
        {.kind = Kind::kDropBeforeAppend},
        {.reason = Reason::OVERLOADED},
        {.reason = Reason::OUTCOME_UNKNOWN},
        {.reason = Reason::NOT_LEADER, .leader_address = other.address()}};
    broker.NextBatches(1 + random->Below(3), faults[random->Below(5)]);
    if (random->OneIn(5)) {
      const std::string& leader = brokers[random->Below(2)]->address();
      for (FakeBroker* each : brokers) each->Advertise(leader);
      broker.MoveProducers();
    }
    for (int i = round * kRecords; i < (round + 1) * kRecords; ++i) {
      const std::string value = std::to_string(i);
      ASSERT_TRUE(
          producer.Send({.topic = "t", .partition = 0, .value = value}, log_.Callback(value)).ok());
    }
    ASSERT_TRUE(log_.AwaitSize(static_cast<size_t>(round * kRecords)));
  }
  ASSERT_TRUE(producer.Flush(kPatience).ok());
  EXPECT_EQ(log_.failures(), 0u);
  EXPECT_EQ(broker_.Values("t", 0), Numbers(kRounds * kRecords));
  EXPECT_GT(producer.stats().duplicates_avoided, 0u);
}

}  // namespace
}  // namespace varve::testing
