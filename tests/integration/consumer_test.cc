// Group consumers and a real broker: what is read, committed, handed over, and taken up again.
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

TEST_F(ConsumerTest, AGroupGoesOnWhereItWas) {
  Produce(200);
  {
    Consumer consumer = Join();
    ReadAll(consumer);
    EXPECT_EQ(consumer.assignment().size(), kPartitions);
    EXPECT_TRUE(consumer.Close(kPatience).ok());
    EXPECT_EQ(consumer.Poll(milliseconds(0)).status().reason(), "SHUTTING_DOWN");
  }
  Produce(50);
  Consumer consumer = Join();
  ReadAll(consumer);
  ExpectNothingTwice();
  EXPECT_EQ(consumer.stats().records, 50u * kPartitions);
}

TEST_F(ConsumerTest, PartitionsMoveWithoutGapOrRepetition) {
  Produce(100);
  std::set<TopicPartition> taken;
  RebalanceListener listener;
  listener.revoked = [&](const auto& partitions) {
    taken.insert(partitions.begin(), partitions.end());
  };
  Consumer first = Join({.listener = listener});
  ReadAll(first);
  Consumer second = Join();
  // Both go on asking; records come in all the while.
  ASSERT_TRUE(WaitUntil(
      [&] {
        Produce(1);
        PollOnce(first, milliseconds(10));
        PollOnce(second, milliseconds(10));
        return second.assignment().size() == 2 && first.assignment().size() == 2;
      },
      kPatience));
  EXPECT_EQ(taken.size(), 2u);
  Produce(20);
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(first, milliseconds(10));
        PollOnce(second, milliseconds(10));
        return seen_.size() == static_cast<size_t>(produced_) * kPartitions;
      },
      kPatience));
  ASSERT_TRUE(second.Close(kPatience).ok());
  Produce(20);
  ReadAll(first);
  ExpectNothingTwice();
}

TEST_F(ConsumerTest, WhatWasNotProcessedIsDeliveredAgain) {
  Produce(10);
  {
    Consumer consumer = Join();
    ASSERT_FALSE(consumer.Poll(kPatience)->empty());  // The destructor finishes no record.
  }
  Consumer consumer = Join();
  ReadAll(consumer);
}

// As when members die: a partition goes back and never skips, and the end is reached all the same.
TEST_F(ConsumerTest, RecordsComeAgainWhenTheirRedeliveryIsAskedFor) {
  Produce(300);
  for (const bool auto_commit : {true, false}) {
    seen_.clear();
    std::map<uint32_t, int64_t> expected;
    Consumer consumer = Join({.group = auto_commit ? "a" : "b",
                              .auto_commit = auto_commit,
                              .reader = {.poll_bytes = 1'000},
                              .redelivery = {.probability = 0.02, .seed = 7}});
    ASSERT_TRUE(WaitUntil(
        [&] {
          const auto records = consumer.Poll(milliseconds(100));
          EXPECT_TRUE(records.ok()) << records.status().ToString();
          for (const ReadRecord& record : *records) {
            int64_t& next = expected[record.partition];
            EXPECT_LE(record.offset, next) << "partition " << record.partition;
            next = record.offset + 1;
            ++seen_[{record.partition, record.offset}];
          }
          const bool committed = auto_commit || consumer.Commit(*records, kPatience).ok();
          EXPECT_TRUE(committed);
          return HasFailure() || (records->empty() && seen_.size() == 300 * kPartitions);
        },
        kPatience, milliseconds(0)));
    EXPECT_GT(consumer.stats().rewound, 0u);
    EXPECT_GT(consumer.stats().records, 300u * kPartitions);
    EXPECT_TRUE(consumer.Close(kPatience).ok());
  }
}

TEST_F(ConsumerTest, CommitsByHandAreKeptWithWhatWasSaidToThem) {
  Produce(10);
  {
    Consumer consumer = Join({.auto_commit = false});
    ReadAll(consumer);
    EXPECT_TRUE(consumer.Commit({{{"t", 0}, 4, "half"}}, kPatience).ok());
    EXPECT_EQ(consumer.Commit({{{"t", 9}, 4}}, kPatience).reason(), "PARTITION_NOT_HELD");
    EXPECT_TRUE(consumer.Close(kPatience).ok());
  }
  seen_.clear();
  Consumer consumer = Join({.auto_commit = false});
  ASSERT_TRUE(WaitUntil([&] { return PollOnce(consumer) > 0; }, kPatience));
  WaitUntil([&] { return PollOnce(consumer) == 0; }, kPatience);
  EXPECT_EQ(seen_.size(), 6u + 3 * 10u) << "partition 0 from 4, the others from the start";
  EXPECT_TRUE(consumer.Commit(kPatience).ok()) << "everything";
  EXPECT_TRUE(consumer.Commit(kPatience).ok()) << "nothing";
}

TEST_F(ConsumerTest, APartitionThatIsNotHeldKeepsNoOtherFromBeingCommitted) {
  Produce(10);
  Consumer consumer = Join({.auto_commit = false});
  ReadAll(consumer);
  const Status status = consumer.Commit({{{"t", 9}, 4}, {{"t", 1}, 7}}, kPatience);
  EXPECT_EQ(status.reason(), "PARTITION_NOT_HELD");
  EXPECT_EQ(status.Detail("partition"), "9");
  EXPECT_EQ(Committed(1), 7);
}

TEST_F(ConsumerTest, AMemberThatGoesBackTakesTheGroupsOffsetAlong) {
  Produce(10);
  Consumer consumer = Join({.auto_commit = false});
  ReadAll(consumer);
  ASSERT_TRUE(consumer.Commit(kPatience).ok());
  EXPECT_EQ(Committed(1), 10);
  ASSERT_TRUE(consumer.Seek({"t", 1}, StartPosition::Offset(3)).ok());
  ASSERT_TRUE(consumer.Commit(kPatience).ok());
  EXPECT_EQ(Committed(1), 3);
}

TEST_F(ConsumerTest, PausesResumesAndSeeks) {
  Produce(20);
  Consumer consumer = Join();
  ReadAll(consumer);
  const TopicPartition paused{"t", 1};
  ASSERT_TRUE(consumer.Pause({paused}).ok());
  EXPECT_FALSE(consumer.Pause({{"t", 99}}).ok());
  Produce(5);
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(consumer);
        return seen_.size() == 20u * 4 + 5u * 3;
      },
      kPatience));
  EXPECT_EQ(PollOnce(consumer, milliseconds(200)), 0u) << "it is paused";
  ASSERT_TRUE(consumer.Resume({paused}).ok());
  ReadAll(consumer);
  ExpectNothingTwice();
  ASSERT_TRUE(consumer.Seek(paused, StartPosition::Offset(3)).ok());
  size_t again = 0;
  ASSERT_TRUE(WaitUntil([&] { return (again += PollOnce(consumer)) == 22; }, kPatience));
  ASSERT_TRUE(consumer.Seek(paused, StartPosition::Start()).ok());
  again = 0;
  ASSERT_TRUE(WaitUntil([&] { return (again += PollOnce(consumer)) == 25; }, kPatience));
}

TEST_F(ConsumerTest, RecordsThatRetentionTookAreToldOnceAndReadingGoesOn) {
  Produce(20);
  Consumer consumer = Join();
  ReadAll(consumer);
  const TopicPartition trimmed{"t", 2};
  ASSERT_EQ(*Admin(Connect()).DeleteRecords(trimmed, 15), 15);
  seen_.clear();
  ASSERT_TRUE(consumer.Seek(trimmed, StartPosition::Offset(3)).ok());
  EXPECT_EQ(consumer.Poll(kPatience).status().reason(), "OFFSET_OUT_OF_RANGE");
  ASSERT_TRUE(WaitUntil([&] { return PollOnce(consumer) > 0; }, kPatience));
  EXPECT_EQ(seen_.begin()->first, std::pair(2u, int64_t{15}));
}

TEST_F(ConsumerTest, AGroupThatBeginsAtTheEndSkipsNothingAfterwards) {
  Produce(10);
  {
    Consumer consumer = Join({.start = StartPosition::End()});
    ASSERT_TRUE(WaitUntil(
        [&] {
          PollOnce(consumer);
          return consumer.assignment().size() == kPartitions;
        },
        kPatience));
  }  // it never got a record
  Produce(10);
  Consumer consumer = Join({.start = StartPosition::End()});
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(consumer);
        return seen_.size() == 10u * kPartitions;
      },
      kPatience));
  EXPECT_TRUE(seen_.contains({0, 10}));
  ExpectNothingTwice();
}

// Its partitions wait for it, and nobody else's move: neither when it closes nor when it is back.
TEST_F(ConsumerTest, AStaticMemberThatClosesDoesNotLeave) {
  size_t taken = 0;
  RebalanceListener listener;
  listener.revoked = [&](const auto& partitions) { taken += partitions.size(); };
  Consumer other = Join({.listener = listener});
  ASSERT_TRUE(
      WaitUntil([&] { return PollOnce(other) == 0 && other.assignment().size() == 4; }, kPatience));
  for (int start = 0; start < 2; ++start) {
    Consumer member = Join({.member = "m"});
    const auto shared = [&] {
      return PollOnce(other) + PollOnce(member) == 0 && member.assignment().size() == 2;
    };
    ASSERT_TRUE(WaitUntil(shared, kPatience));
    EXPECT_EQ(member.Close(kPatience).ToString(), "OK");
    EXPECT_EQ(Admin(Connect()).DescribeGroup("g").value().members.size(), 2u);
  }
  EXPECT_EQ(taken, 2u);
  EXPECT_NE(broker_.HttpGet("/metrics").find("varve_group_rebalances_total{group=\"g\"} 2\n"),
            std::string::npos);
}

TEST_F(ConsumerTest, TheCallbackFormDeliversTheSame) {
  Produce(100);
  std::mutex mutex;
  Consumer consumer = Join();
  consumer.SetCallback([&](const Result<Records>& records) {
    std::lock_guard lock(mutex);
    ASSERT_TRUE(records.ok()) << records.status().ToString();
    for (const ReadRecord& record : *records) ++seen_[{record.partition, record.offset}];
  });
  const auto all = [&] {
    std::lock_guard lock(mutex);
    return seen_.size() == 100u * kPartitions;
  };
  ASSERT_TRUE(WaitUntil(all, kPatience));
  ASSERT_TRUE(consumer.Close(kPatience).ok());
  Consumer next = Join();
  EXPECT_EQ(PollOnce(next, seconds(1)), 0u) << "all was committed";
  ExpectNothingTwice();
}

TEST_F(ConsumerTest, TopicsThatComeLaterMatchThePattern) {
  Consumer consumer = Join({.pattern = "t[0-9]*"});
  Produce(10);
  ASSERT_TRUE(Admin(Connect()).CreateTopic({.name = "t2"}).ok());
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(consumer);
        return consumer.assignment().size() == kPartitions + 1;
      },
      kPatience));
  EXPECT_EQ(Consumer::Create(Connect(), {.group = "g"}).status().reason(), "INVALID_CONFIG");
  Consumer bad = Join({.group = "bad", .pattern = "("});
  EXPECT_EQ(bad.Poll(kPatience).status().reason(), "INVALID_REQUEST");
}

// Where its partitions begin is still being looked up then.
TEST_F(ConsumerTest, WhoClosesBeforeTheFirstPollLeavesTheGroup) {
  Admin admin(Connect());
  for (int i = 0; i < 20; ++i) {
    const std::string group = "unread-" + std::to_string(i);
    Consumer consumer = Join({.group = group});
    if (i % 2 == 1) {
      ASSERT_TRUE(
          WaitUntil([&] { return admin.DescribeGroup(group).ok(); }, kPatience, milliseconds(0)));
    }
    EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK") << group;
    const auto left = admin.DescribeGroup(group);
    EXPECT_TRUE(!left.ok() || left->members.empty()) << group;
  }
}

TEST_F(ConsumerTest, ClosingIsBoundedWithoutABroker) {
  Produce(10);
  Consumer consumer = Join({.auto_commit_interval = std::chrono::hours(1)});
  ReadAll(consumer);
  broker_.process().Kill();
  const auto begin = std::chrono::steady_clock::now();
  EXPECT_EQ(consumer.Close(milliseconds(300)).reason(), "OUTCOME_UNKNOWN");
  EXPECT_LT(std::chrono::steady_clock::now() - begin, seconds(10));
}

}  // namespace
}  // namespace varve::testing
