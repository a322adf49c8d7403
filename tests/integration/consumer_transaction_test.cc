// Group consumers and transactions, on a real broker: offsets within one, and records of one.
#include <gtest/gtest.h>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

TEST_F(ConsumerTest, ATransactionWhoseInputWentToAnotherMemberCannotCommit) {
  Produce(10);
  TransactionalProducer producer =
      *TransactionalProducer::Create(Connect(), {.transactional_id = "copy"});
  Consumer first = Join({.auto_commit = false});
  ASSERT_TRUE(producer.Begin(first, kPatience).ok());
  ReadAll(first);
  Consumer second = Join({.auto_commit = false});
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(first, milliseconds(10));
        PollOnce(second, milliseconds(10));
        return second.assignment().size() == kPartitions / 2;
      },
      kPatience));
  EXPECT_EQ(producer.Commit(kPatience).reason(), "PARTITION_NOT_HELD");
  EXPECT_EQ(producer.state(), TransactionalProducer::State::kFailed);
  EXPECT_EQ(producer.Abort(kPatience).ToString(), "OK");
  // Each goes on with its own, from the start.
  seen_.clear();
  ASSERT_TRUE(producer.Begin(first, kPatience).ok());
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(first);
        return seen_.size() == 10 * kPartitions / 2;
      },
      kPatience));
  EXPECT_EQ(producer.Commit(kPatience).ToString(), "OK");
}

TEST_F(ConsumerTest, WhoCommitsByItselfIsNoInput) {
  TransactionalProducer producer =
      *TransactionalProducer::Create(Connect(), {.transactional_id = "copy"});
  EXPECT_EQ(producer.Begin(Join(), kPatience).reason(), "INVALID_REQUEST");
  EXPECT_EQ(producer.state(), TransactionalProducer::State::kNone);
}

TEST_F(ConsumerTest, AGroupGetsToTheEndBehindAnAbortedTransaction) {
  auto producer = TransactionalProducer::Create(Connect(), {.transactional_id = "till"});
  for (const bool commit : {true, false}) {
    ASSERT_EQ(producer->Begin(kPatience).ToString(), "OK");
    ASSERT_TRUE(producer->SendSync({.topic = "t", .partition = 0, .value = "0:0"}).ok());
    ASSERT_EQ((commit ? producer->Commit(kPatience) : producer->Abort(kPatience)).ToString(), "OK");
  }
  constexpr int64_t kEnd = 4;  // a record and a marker of each
  Consumer consumer = Join();
  EXPECT_TRUE(WaitUntil(
      [&] {
        PollOnce(consumer);
        const std::vector<PartitionOffset> assignment = consumer.assignment();
        return !assignment.empty() && assignment[0].offset == kEnd;
      },
      kPatience, milliseconds(0)));
  EXPECT_EQ(seen_.size(), 1u);
  ASSERT_EQ(consumer.Close(kPatience).ToString(), "OK");
  const auto group = Admin(Connect()).DescribeGroup("g");
  ASSERT_TRUE(group.ok()) << group.status().ToString();
  EXPECT_EQ(group->partitions.at(0).committed, kEnd);
  EXPECT_EQ(group->partitions.at(0).lag_records, 0);
}

}  // namespace
}  // namespace varve::testing
