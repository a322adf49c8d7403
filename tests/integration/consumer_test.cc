// Group consumers and a real broker: what is read, committed, handed over, and taken up again.
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "tests/integration/support/test_broker.h"
#include "tests/integration/support/wait_until.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr seconds kPatience{30};
constexpr uint32_t kPartitions = 4;

class ConsumerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(broker_.Start());
    ASSERT_TRUE(Admin(Connect()).CreateTopic({.name = "t", .partitions = kPartitions}).ok());
  }
  Client Connect() const {
    return *Client::Create({.bootstrap = {broker_.address()}, .client_id = "consumer-test"});
  }
  // Numbered records, the same number in each partition.
  void Produce(int per_partition) {
    auto producer = Producer::Create(Connect());
    for (int i = 0; i < per_partition; ++i) {
      for (uint32_t p = 0; p < kPartitions; ++p) {
        const std::string value = std::to_string(p) + ":" + std::to_string(produced_ + i);
        ASSERT_TRUE(producer->Send({.topic = "t", .partition = p, .value = value}, nullptr).ok());
      }
    }
    ASSERT_TRUE(producer->Flush(kPatience).ok());
    produced_ += per_partition;
  }
  Consumer Join(ConsumerOptions options = {}) {
    if (options.group.empty()) options.group = "g";
    if (options.topics.empty() && options.pattern.empty()) options.topics = {"t"};
    return *Consumer::Create(Connect(), std::move(options));
  }
  // One Poll; each record must be the next one of its partition, and is counted.
  size_t PollOnce(Consumer& consumer, milliseconds timeout = milliseconds(100)) {
    const auto records = consumer.Poll(timeout);
    EXPECT_TRUE(records.ok()) << records.status().ToString();
    if (!records.ok()) return 0;
    for (const ReadRecord& record : *records) {
      ++seen_[{record.partition, record.offset}];
      EXPECT_EQ(record.value,
                std::to_string(record.partition) + ":" + std::to_string(record.offset));
    }
    return records->size();
  }
  void ReadAll(Consumer& consumer) {
    const bool all = WaitUntil(
        [&] {
          PollOnce(consumer);
          return seen_.size() == static_cast<size_t>(produced_) * kPartitions || HasFailure();
        },
        kPatience, milliseconds(0));
    ASSERT_TRUE(all) << seen_.size() << " of " << produced_ * kPartitions;
  }
  // As the coordinator has it; -1: nothing.
  int64_t Committed(uint32_t partition) const {
    const Result<GroupDescription> group = Admin(Connect()).DescribeGroup("g");
    EXPECT_TRUE(group.ok()) << group.status().ToString();
    if (!group.ok()) return -1;
    for (const GroupPartition& at : group->partitions)
      if (at.partition.partition == partition) return at.committed;
    return -1;
  }
  void ExpectNothingTwice() const {
    for (const auto& [record, times] : seen_)
      ASSERT_EQ(times, 1) << "partition " << record.first << " offset " << record.second;
  }

  TestBroker broker_;
  int64_t produced_ = 0;
  std::map<std::pair<uint32_t, int64_t>, int> seen_;
};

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
    ReadAll(consumer);  // and the destructor cannot know that it was processed
  }
  const size_t before = seen_.size();
  Consumer consumer = Join();
  size_t again = 0;
  ASSERT_TRUE(WaitUntil([&] { return (again += PollOnce(consumer)) > 0; }, kPatience));
  EXPECT_EQ(seen_.size(), before);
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
          const bool committed = auto_commit || consumer.Commit(kPatience).ok();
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

// --- Consumers whose offsets are a part of a transaction

TEST_F(ConsumerTest, AfterAnAbortedTransactionItsInputComesAgain) {
  Produce(10);
  TransactionalProducer producer =
      *TransactionalProducer::Create(Connect(), {.transactional_id = "copy"});
  Consumer consumer = Join({.auto_commit = false});
  ASSERT_TRUE(producer.Begin(consumer, kPatience).ok());
  ReadAll(consumer);
  EXPECT_EQ(producer.Abort(kPatience).ToString(), "OK");
  ExpectNothingTwice();
  seen_.clear();
  ASSERT_TRUE(producer.Begin(consumer, kPatience).ok());
  ReadAll(consumer);
  EXPECT_EQ(producer.Commit(kPatience).ToString(), "OK");
  ExpectNothingTwice();
  EXPECT_TRUE(consumer.Close(kPatience).ok());

  Produce(1);
  seen_.clear();
  Consumer next = Join({.auto_commit = false});
  ASSERT_TRUE(WaitUntil([&] { return PollOnce(next) > 0; }, kPatience));
  WaitUntil([&] { return PollOnce(next) == 0; }, kPatience);
  EXPECT_EQ(seen_.size(), kPartitions) << "those of before are committed";
}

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

TEST_F(ConsumerTest, TheNewestInstanceOfAMemberWins) {
  Produce(10);
  Consumer former = Join({.member = "m"});
  ReadAll(former);
  Consumer newest = Join({.member = "m"});
  Status status;
  ASSERT_TRUE(WaitUntil(
      [&] {
        PollOnce(newest, milliseconds(10));
        status = former.Poll(milliseconds(10)).status();
        return !status.ok();
      },
      kPatience));
  EXPECT_EQ(status.reason(), "MEMBER_FENCED");
  EXPECT_FALSE(status.retryable());
  // The former one may hear of it first.
  EXPECT_TRUE(WaitUntil(
      [&] {
        PollOnce(newest, milliseconds(10));
        return newest.assignment().size() == kPartitions;
      },
      kPatience));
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
    EXPECT_EQ(Admin(Connect()).DescribeGroup("g")->members.size(), 2u);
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
  Consumer consumer = Join();
  ReadAll(consumer);
  broker_.process().Kill();
  const auto begin = std::chrono::steady_clock::now();
  EXPECT_EQ(consumer.Close(milliseconds(300)).reason(), "DEADLINE_EXCEEDED");
  EXPECT_LT(std::chrono::steady_clock::now() - begin, seconds(10));
}

}  // namespace
}  // namespace varve::testing
