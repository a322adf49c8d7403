// Transactional producers, and readers of what they commit, against a broker in memory.
#include <gtest/gtest.h>

#include <atomic>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "tests/client/support/delivery_log.h"
#include "tests/client/support/fake_broker.h"
#include "varve/varve.h"

namespace varve::testing {
namespace {

using std::chrono::milliseconds;
using State = TransactionalProducer::State;
using Values = std::vector<std::string>;

class TransactionTest : public ::testing::Test {
 protected:
  TransactionTest() { broker_.AddTopic("t", 2); }
  Client Connect() {
    return *Client::Create({.bootstrap = {broker_.address()},
                            .retry_backoff = milliseconds(1),
                            .retry_backoff_max = milliseconds(20)});
  }
  TransactionalProducer Make(ProducerOptions options = {}) {
    return *TransactionalProducer::Create(Connect(),
                                          {.transactional_id = "till", .producer = options});
  }
  static Status Send(TransactionalProducer& producer, const std::string& value,
                     uint32_t partition = 0) {
    return producer.SendSync({.topic = "t", .partition = partition, .value = value}).status();
  }
  static void ExpectUnanswered(const Status& status) {
    EXPECT_EQ(status.reason(), "OUTCOME_UNKNOWN") << status.ToString();
    EXPECT_EQ(status.Detail("cause"), "DEADLINE_EXCEEDED");
    EXPECT_TRUE(status.retryable());
  }
  // One transaction with one record in each partition.
  static void CommitOne(TransactionalProducer& producer, const std::string& value) {
    ASSERT_EQ(producer.Begin(kPatience).ToString(), "OK");
    ASSERT_EQ(Send(producer, value, 0).ToString(), "OK");
    ASSERT_EQ(Send(producer, value, 1).ToString(), "OK");
    ASSERT_EQ(producer.Commit(kPatience).ToString(), "OK");
    ASSERT_EQ(producer.state(), State::kNone);
  }
  // What a partition has for readers up to its end.
  Values Read(ReadIsolation isolation = ReadIsolation::kCommitted, uint32_t partition = 0) {
    Reader reader = *Reader::Create(Connect(), {.isolation = isolation});
    EXPECT_TRUE(reader.Assign({{{"t", partition}, StartPosition::Start()}}).ok());
    EXPECT_TRUE(reader.StopAtEnd(kPatience).ok());
    Values values;
    while (!reader.AtStop()) {
      const Result<Records> records = reader.Poll(kPatience);
      EXPECT_TRUE(records.ok()) << records.status().ToString();
      if (!records.ok() || (records->empty() && !reader.AtStop())) break;
      for (const ReadRecord& record : *records) values.emplace_back(*record.value);
    }
    return values;
  }

  FakeBroker broker_;
  DeliveryLog log_;
};

TEST_F(TransactionTest, CommittedReadersSeeWhatWasCommittedAndNothingElse) {
  TransactionalProducer producer = Make();
  CommitOne(producer, "a");
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "dropped").ok());
  ASSERT_EQ(producer.Abort(kPatience).ToString(), "OK");
  CommitOne(producer, "b");
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "last").ok());
  ASSERT_TRUE(producer.Abort(kPatience).ok());
  EXPECT_EQ(Read(), (Values{"a", "b"})) << "and gets past the aborted end";
  EXPECT_EQ(Read(ReadIsolation::kCommitted, 1), (Values{"a", "b"}));
  EXPECT_EQ(Read(ReadIsolation::kUncommitted), (Values{"a", "dropped", "b", "last"}));
  EXPECT_EQ(broker_.counters().producer_ids, 1u) << "the pair of the next one comes with the end";
}

TEST_F(TransactionTest, ANewerInstanceFencesTheOldOneForGood) {
  TransactionalProducer old = Make();
  ASSERT_TRUE(old.Begin(kPatience).ok());
  ASSERT_TRUE(Send(old, "stale").ok());
  TransactionalProducer fresh = Make();
  CommitOne(fresh, "fresh");
  EXPECT_EQ(Send(old, "stale too").reason(), "PRODUCER_FENCED");
  EXPECT_EQ(old.state(), State::kFailed);
  EXPECT_EQ(old.Commit(kPatience).reason(), "PRODUCER_FENCED");
  EXPECT_EQ(old.Abort(kPatience).reason(), "PRODUCER_FENCED");
  EXPECT_EQ(old.state(), State::kOver);
  EXPECT_EQ(old.Begin(kPatience).reason(), "PRODUCER_FENCED");
  EXPECT_EQ(Send(old, "x").reason(), "PRODUCER_FENCED");
  EXPECT_EQ(broker_.counters().producer_ids, 2u) << "asking again would fence the newer one";
  CommitOne(fresh, "still there");
  EXPECT_EQ(Read(), (Values{"fresh", "still there"}));
}

TEST_F(TransactionTest, WhatTheClusterAbortedIsSentAgainInAnotherTransaction) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "slow").ok());
  ASSERT_TRUE(Admin(Connect()).AbortTransaction("till").ok());
  EXPECT_EQ(producer.Commit(kPatience).reason(), "TRANSACTION_ABORTED");
  EXPECT_EQ(producer.state(), State::kFailed);
  EXPECT_EQ(producer.Begin(kPatience).reason(), "INVALID_REQUEST");
  ASSERT_EQ(producer.Abort(kPatience).ToString(), "OK");
  CommitOne(producer, "again");
  EXPECT_EQ(Read(), Values{"again"});
  EXPECT_EQ(broker_.counters().producer_ids, 1u);
}

TEST_F(TransactionTest, ACommitWithoutAnswerIsAskedForAgain) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "a").ok());
  broker_.HoldEnds(true);
  ExpectUnanswered(producer.Commit(milliseconds(100)));
  EXPECT_EQ(producer.state(), State::kUndecided);
  EXPECT_EQ(Send(producer, "late").reason(), "INVALID_REQUEST");
  broker_.HoldEnds(false);
  ASSERT_EQ(producer.Commit(kPatience).ToString(), "OK");
  CommitOne(producer, "b");
  EXPECT_EQ(Read(), (Values{"a", "b"}));
}

TEST_F(TransactionTest, AnAbortWithoutAnswerHasAnUnknownOutcome) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "a").ok());
  broker_.HoldEnds(true);
  ExpectUnanswered(producer.Abort(milliseconds(100)));
  EXPECT_EQ(producer.state(), State::kFailed);
  ExpectUnanswered(producer.Close(milliseconds(100)));
  broker_.HoldEnds(false);
}

TEST_F(TransactionTest, ACommitThatStillWaitsForItsRecordsHasNotTakenEffect) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  broker_.HoldAcks(true);
  ASSERT_TRUE(producer.Send({.topic = "t", .partition = 0, .value = "a"}).ok());
  const Status early = producer.Commit(milliseconds(100));
  EXPECT_EQ(early.reason(), "DEADLINE_EXCEEDED");
  EXPECT_EQ(early.outcome(), RequestOutcome::kNotApplied);
  EXPECT_TRUE(early.retryable());
  EXPECT_EQ(producer.state(), State::kOpen);
  broker_.HoldAcks(false);
  ASSERT_EQ(producer.Commit(kPatience).ToString(), "OK");
  EXPECT_EQ(Read(), Values{"a"});
}

TEST_F(TransactionTest, AnAbortTellsThatTheCommitBeforeHadSucceeded) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "a").ok());
  broker_.HoldEnds(true);
  ExpectUnanswered(producer.Commit(milliseconds(100)));
  broker_.HoldEnds(false);
  EXPECT_EQ(producer.Abort(kPatience).reason(), "TRANSACTION_COMMITTED");
  EXPECT_EQ(producer.state(), State::kNone);
  CommitOne(producer, "b");
  EXPECT_EQ(Read(), (Values{"a", "b"}));
}

TEST_F(TransactionTest, ARecordThatFailsLeavesNothingButAbort) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "fine").ok());
  broker_.NextBatches(1, {.reason = Reason::INVALID_TIMESTAMP});
  EXPECT_EQ(Send(producer, "bad").reason(), "INVALID_TIMESTAMP");
  EXPECT_EQ(producer.state(), State::kFailed);
  EXPECT_EQ(Send(producer, "more").reason(), "INVALID_TIMESTAMP");
  EXPECT_EQ(producer.Commit(kPatience).reason(), "INVALID_TIMESTAMP");
  ASSERT_EQ(producer.Abort(kPatience).ToString(), "OK");
  CommitOne(producer, "next");
  EXPECT_EQ(Read(), Values{"next"});
}

TEST_F(TransactionTest, APartitionThatLostTheProducerDoesNotGetAnotherPair) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "a").ok());
  broker_.ForgetProducers("t", 0);
  EXPECT_EQ(Send(producer, "b").reason(), "PRODUCER_STATE_LOST");
  EXPECT_EQ(producer.Commit(kPatience).reason(), "PRODUCER_STATE_LOST");
  ASSERT_TRUE(producer.Abort(kPatience).ok());
  CommitOne(producer, "c");
  EXPECT_EQ(Read(), Values{"c"});
  EXPECT_EQ(broker_.counters().producer_ids, 1u);
}

TEST_F(TransactionTest, AbortDoesNotWaitForRecordsThatAreUnderWay) {
  TransactionalProducer producer = Make({.batch_bytes = 1'024, .batch_max_bytes = 1'024});
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  broker_.HoldAcks(true);
  for (int i = 0; i < 1'000; ++i) {
    const std::string value = std::to_string(i);
    ASSERT_TRUE(
        producer.Send({.topic = "t", .partition = 0, .value = value}, log_.Callback(value)).ok());
  }
  ASSERT_TRUE(broker_.Await([](const auto& counters) { return counters.batches_received == 5; }));
  ASSERT_EQ(producer.Abort(kPatience).ToString(), "OK");
  EXPECT_EQ(log_.failures(), 1'000u);
  EXPECT_EQ(log_.StatusOf("999").reason(), "TRANSACTION_ABORTED");
  broker_.HoldAcks(false);
  CommitOne(producer, "next");
  EXPECT_EQ(Read(), Values{"next"});
}

TEST_F(TransactionTest, AFullBufferFailsTheTransaction) {
  TransactionalProducer producer =
      Make({.buffer_bytes = 1024 * 1024, .when_full = WhenFull::kFail});
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  broker_.HoldAcks(true);
  const std::string large(600'000, 'x');
  ASSERT_TRUE(producer.Send({.topic = "t", .partition = 0, .value = large}).ok());
  EXPECT_EQ(producer.Send({.topic = "t", .partition = 0, .value = large}).reason(), "OVERLOADED");
  EXPECT_EQ(producer.state(), TransactionalProducer::State::kFailed);
  broker_.HoldAcks(false);
  EXPECT_EQ(producer.Commit(kPatience).reason(), "OVERLOADED");
  EXPECT_EQ(producer.Abort(kPatience).ToString(), "OK");
  CommitOne(producer, "next");
  EXPECT_EQ(Read(), Values{"next"});
}

TEST_F(TransactionTest, AbortFreesAThreadThatWaitsForMemoryAndItsRecordGoesNowhere) {
  TransactionalProducer producer = Make({.buffer_bytes = 1024 * 1024});
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  broker_.HoldAcks(true);
  const std::string large(400'000, 'x');
  std::thread sender([&] {
    while (producer.Send({.topic = "t", .partition = 0, .value = large}, log_.Callback("x")).ok()) {
    }
  });
  while (producer.stats().records_accepted < 2) std::this_thread::yield();  // a third has no room
  EXPECT_EQ(producer.Abort(kPatience).ToString(), "OK");
  sender.join();
  broker_.HoldAcks(false);
  CommitOne(producer, "next");
  EXPECT_EQ(Read(), Values{"next"});
  EXPECT_EQ(log_.failures(), log_.size());
}

TEST_F(TransactionTest, FaultsThatPassAreRetriedWithin) {
  TransactionalProducer producer = Make({.batch_bytes = 1'024, .batch_max_bytes = 1'024});
  CommitOne(producer, "first");
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  broker_.NextBatches(3, {.reason = Reason::CONCURRENT_TRANSACTIONS});
  ASSERT_TRUE(Send(producer, "warm").ok());
  broker_.NextBatches(3, {.kind = ProduceFault::Kind::kDropAfterAppend});
  Values expected{"first", "warm"};
  for (int i = 0; i < 1'000; ++i) {
    expected.push_back(std::to_string(i));
    ASSERT_TRUE(producer.Send({.topic = "t", .partition = 0, .value = expected.back()}).ok());
  }
  broker_.NextEnds(5, Reason::CONCURRENT_TRANSACTIONS);
  ASSERT_EQ(producer.Commit(kPatience).ToString(), "OK");
  EXPECT_EQ(Read(), expected);
  EXPECT_EQ(broker_.counters().ends, 7u);
}

TEST_F(TransactionTest, AnotherBrokerThatCoordinatesIsFound) {
  FakeBroker coordinator(0, &broker_);
  broker_.CoordinateAt(coordinator.address());
  TransactionalProducer producer = Make();
  CommitOne(producer, "a");
  EXPECT_EQ(Read(), Values{"a"});
  EXPECT_EQ(coordinator.counters().ends, 1u);
  EXPECT_EQ(broker_.counters().ends, 0u);
}

TEST_F(TransactionTest, CloseAbortsWhatIsOpen) {
  TransactionalProducer producer = Make();
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  ASSERT_TRUE(Send(producer, "a").ok());
  EXPECT_EQ(producer.Close(kPatience).ToString(), "OK");
  EXPECT_EQ(broker_.counters().ends, 1u);
  EXPECT_EQ(Read(), Values{});
  EXPECT_EQ(producer.Begin(kPatience).reason(), "SHUTTING_DOWN");
  EXPECT_EQ(Send(producer, "b").reason(), "SHUTTING_DOWN");
}

// A record belongs to the transaction in which Send took it. What a thread sent while the number of
// the transaction did not change can be in no other one.
TEST_F(TransactionTest, ThreadsThatSendDoNotMixTransactions) {
  constexpr int kTransactions = 40;
  constexpr int kRecords = 50;  // of each thread in each transaction, at most
  TransactionalProducer producer = Make();
  std::atomic<int> number = 0;
  std::vector<std::vector<std::pair<int, std::string>>> sent(2);
  std::vector<std::thread> threads;
  for (auto& mine : sent) {
    threads.emplace_back([&] {
      std::vector<int> taken(kTransactions + 1);
      for (int now = 0; now <= kTransactions; now = number) {
        const std::string value =
            StrCat(now, ":", &mine - sent.data(), ":", static_cast<int64_t>(mine.size()));
        if (taken[now] < kRecords &&
            producer.Send({.topic = "t", .partition = 0, .value = value}).ok()) {
          ++taken[now];
          mine.emplace_back(number == now ? now : 0, value);
        } else {
          std::this_thread::yield();
        }
      }
    });
  }
  for (int i = 1; i <= kTransactions; ++i) {
    number = i;
    EXPECT_EQ(producer.Begin(kPatience).ToString(), "OK");
    EXPECT_EQ(Send(producer, "own").ToString(), "OK");
    const Status ended = i % 2 == 0 ? producer.Commit(kPatience) : producer.Abort(kPatience);
    EXPECT_EQ(ended.ToString(), "OK");
  }
  number = kTransactions + 1;
  for (std::thread& thread : threads) thread.join();
  const Values values = Read();
  const std::set<std::string> visible(values.begin(), values.end());
  size_t certain = 0;
  for (const auto& mine : sent) {
    for (const auto& [transaction, value] : mine) {
      if (transaction == 0) continue;
      ++certain;
      EXPECT_EQ(visible.contains(value), transaction % 2 == 0) << value;
    }
  }
  EXPECT_GT(certain, 0u);
}

TEST_F(TransactionTest, CallsThatDoNotFitSayWhatComesFirst) {
  TransactionalProducer producer = Make();
  EXPECT_EQ(Send(producer, "a").reason(), "INVALID_REQUEST");
  EXPECT_EQ(producer.Commit(kPatience).reason(), "INVALID_REQUEST");
  EXPECT_EQ(producer.Abort(kPatience).reason(), "INVALID_REQUEST");
  ASSERT_TRUE(producer.Begin(kPatience).ok());
  EXPECT_EQ(producer.Begin(kPatience).reason(), "INVALID_REQUEST");
  const auto create = [&](const TransactionOptions& options) {
    return TransactionalProducer::Create(Connect(), options).status().reason();
  };
  EXPECT_EQ(create({}), "INVALID_CONFIG");
  EXPECT_EQ(create({.transactional_id = "x", .transaction_timeout = milliseconds(999)}),
            "INVALID_CONFIG");
  EXPECT_EQ(create({.transactional_id = "x", .producer = {.idempotent = false}}), "INVALID_CONFIG");
}

TEST_F(TransactionTest, AdministratorsSeeAllTransactionalIds) {
  std::vector<TransactionalProducer> producers;
  for (const char* id : {"b", "c", "a"}) {
    producers.push_back(*TransactionalProducer::Create(Connect(), {.transactional_id = id}));
    ASSERT_TRUE(producers.back().Begin(kPatience).ok());
  }
  Admin admin(Connect());
  const auto survey = admin.ListTransactions();
  ASSERT_TRUE(survey.ok()) << survey.status().ToString();
  std::string ids;
  for (const TransactionSummary& one : survey->transactions) ids += one.transactional_id;
  EXPECT_EQ(ids, "abc") << "several pages";
  EXPECT_EQ(survey->transactions[0].state, TransactionState::kOngoing);
  const auto described = admin.DescribeTransaction("b");
  ASSERT_TRUE(described.ok()) << described.status().ToString();
  EXPECT_EQ(described->partitions, (std::vector<TopicPartition>{{"t", 0}, {"t", 1}}));
  EXPECT_EQ(admin.DescribeTransaction("x").status().reason(), "UNKNOWN_TRANSACTION");
  EXPECT_EQ(admin.AbortTransaction("x").reason(), "UNKNOWN_TRANSACTION");
}

}  // namespace
}  // namespace varve::testing
