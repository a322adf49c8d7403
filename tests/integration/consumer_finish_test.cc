// Loops of a program's own with a real broker: a commit covers the records that they have named.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <stdexcept>
#include <vector>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

using ::testing::HasSubstr;

// Partition 0 has the offsets 0 to 89, and a Poll returns ten of them at most.
class FinishTest : public ConsumerTest {
 protected:
  static constexpr int64_t kRecords = 90;

  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ConsumerTest::SetUp());
    Producer producer = *Producer::Create(Connect());
    for (int i = 0; i < kRecords; ++i)
      ASSERT_TRUE(producer.Send({.topic = "t", .partition = 0, .value = "v"}).ok());
    ASSERT_TRUE(producer.Close(kPatience).ok());
  }
  Consumer Member(ConsumerOptions options = {.auto_commit = false}) {
    Consumer consumer = Join(std::move(options));
    EXPECT_TRUE(consumer.SetMaxPollRecords(10).ok());
    return consumer;
  }
  // Calls `body(Records&)` for each Poll. No record may come twice.
  template <class Body>
  static void ForEachPoll(Consumer& consumer, const Body& body) {
    for (int64_t next = 0; next < kRecords;) {
      Records records = *consumer.Poll(kPatience);
      ASSERT_FALSE(records.empty());
      for (const ReadRecord& record : records) ASSERT_EQ(record.offset, next++);
      body(records);
    }
  }
};

TEST_F(FinishTest, AFilterNamesTheRecordsThatItSkipsToo) {
  Consumer consumer = Member();
  int shipped = 0, alarms = 0;
  ForEachPoll(consumer, [&](const Records& records) {
    for (const ReadRecord& record : records) {
      if (record.offset % 3 == 0) ++shipped;
      consumer.Finish(record);
    }
    // A search says nothing about what is finished.
    alarms += std::ranges::any_of(records, [](const auto& one) { return one.offset == 3; });
    EXPECT_EQ(consumer.Commit(kPatience).ToString(), "OK");
  });
  EXPECT_EQ(shipped, 30);
  EXPECT_EQ(alarms, 1);
  EXPECT_EQ(Committed(0), kRecords);
}

TEST_F(FinishTest, AFilterThatForgetsARecordIsToldWhichOne) {
  Consumer consumer =
      Member({.auto_commit = false, .session_timeout = seconds(6), .progress_timeout = seconds(6)});
  ReadRecord forgotten;
  ForEachPoll(consumer, [&](const Records& records) {
    for (const ReadRecord& record : records)
      record.offset == 3 ? void(forgotten = record) : consumer.Finish(record);
  });
  Status commit;
  ASSERT_TRUE(WaitUntil(
      [&] {
        EXPECT_TRUE(consumer.Poll(milliseconds(100))->empty());
        return !(commit = consumer.Commit(kPatience)).ok();
      },
      kPatience));
  EXPECT_EQ(commit.reason(), "RECORD_UNFINISHED");
  EXPECT_THAT(commit.ToString(), HasSubstr("offset 3 of partition 0 of topic \"t\""));
  EXPECT_EQ(Committed(0), 3);
  EXPECT_EQ(consumer.Commit(forgotten, kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), kRecords);
}

TEST_F(FinishTest, AShortJobThatForgetsARecordIsToldWhenItCloses) {
  std::atomic<int> warnings = 0;
  const auto log = [&](LogLevel, std::string_view text) {
    warnings += text.find("offset 3 of partition 0 of topic \"t\" is unfinished") != text.npos;
  };
  const Client client = *Client::Create({.bootstrap = {broker_.address()}, .log = log});
  Consumer consumer = *Consumer::Create(client, {.group = "g", .topics = {"t"}});
  ForEachPoll(consumer, [&](const Records& records) {
    for (const ReadRecord& record : records)
      if (record.offset != 3) consumer.Finish(record);
  });
  EXPECT_EQ(consumer.Commit(kPatience).ToString(), "OK");
  EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK");
  ASSERT_TRUE(WaitUntil([&] { return warnings > 0; }, kPatience));
  EXPECT_EQ(Committed(0), 3);
  EXPECT_EQ(warnings, 1);
}

TEST_F(FinishTest, ACommitWithoutAnswerHasAnUnknownOutcome) {
  Consumer consumer = Member();
  const Records records = *consumer.Poll(kPatience);
  broker_.process().Kill();
  for (const Status& late :
       {consumer.Commit(records, milliseconds(100)), consumer.Close(milliseconds(100))}) {
    EXPECT_EQ(late.reason(), "OUTCOME_UNKNOWN") << late.ToString();
    EXPECT_EQ(late.Detail("cause"), "DEADLINE_EXCEEDED");
    EXPECT_TRUE(late.retryable());
  }
}

TEST_F(FinishTest, ABulkInsertThatHasFailedHoldsTheCommitsUntilItsRetry) {
  Consumer consumer = Member();
  std::vector<Records> failed;
  ForEachPoll(consumer, [&](Records& records) {
    const bool database_is_away = records[0].offset >= 20 && records[0].offset < 50;
    if (database_is_away) return failed.push_back(std::move(records));
    EXPECT_EQ(consumer.Commit(records, kPatience).ToString(), "OK");
  });
  EXPECT_EQ(Committed(0), failed.at(0)[0].offset);
  EXPECT_EQ(consumer.Commit(failed, kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), kRecords);
}

TEST_F(FinishTest, AListIsCollectedOverSeveralPolls) {
  Consumer consumer = Member();
  std::vector<OwnedRecord> rows;
  ForEachPoll(consumer, [&](const Records& records) {
    for (const ReadRecord& record : records) {
      rows.push_back(OwnedRecord::Copy(record));
      if (rows.size() < 25) continue;
      EXPECT_EQ(consumer.Commit(rows, kPatience).ToString(), "OK");
      EXPECT_EQ(Committed(0), record.offset + 1);
      rows.clear();
    }
  });
  EXPECT_EQ(Committed(0), 75);
}

TEST_F(FinishTest, APoolFinishesRecordsInAnyOrder) {
  Consumer consumer = Member();
  std::vector<std::future<void>> jobs;
  std::promise<void> slow_job_may_end;
  ForEachPoll(consumer, [&](const Records& records) {
    for (const ReadRecord& record : records)
      jobs.push_back(std::async(std::launch::async, [&, record] {
        if (record.offset == 42) slow_job_may_end.get_future().wait();
        consumer.CommitAsync(record);
      }));
  });
  for (size_t i = 0; i < jobs.size(); ++i)
    if (i != 42) jobs[i].wait();
  EXPECT_EQ(consumer.Commit(kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), 42);
  slow_job_may_end.set_value();
  jobs.clear();
  EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), kRecords);
}

TEST_F(FinishTest, AProgramThatNamesNothingCommitsNothingAndIsToldWhatToAdd) {
  Consumer consumer = Member();
  ASSERT_FALSE(consumer.Poll(kPatience)->empty());
  const Status refused = consumer.Commit(kPatience);
  EXPECT_EQ(refused.reason(), "RECORD_UNFINISHED");
  EXPECT_THAT(refused.ToString(), HasSubstr("Commit(*records, timeout)"));
  EXPECT_EQ(Committed(0), 0);
  ASSERT_TRUE(consumer.Seek({"t", 0}, StartPosition::Offset(50)).ok());
  EXPECT_EQ(consumer.Commit(kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), 50);
}

TEST_F(FinishTest, AutoCommitFinishesAPollAtTheNextOneButNotAtClose) {
  Consumer consumer = Member({.auto_commit = true});
  ASSERT_FALSE(consumer.Poll(kPatience)->empty());
  const Records last = *consumer.Poll(kPatience);
  ASSERT_FALSE(last.empty());
  consumer.Finish(last[0]);
  EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK");
  EXPECT_EQ(Committed(0), last[0].offset + 1);
}

TEST_F(FinishTest, ACallbackThatThrowsGetsOnlyItsUnfinishedRecordsAgain) {
  std::atomic<int> calls = 0;
  Consumer consumer = Member();
  consumer.SetCallback([&](const Result<Records>& records) {
    for (const ReadRecord& record : *records) {
      if (++calls == 15) throw std::runtime_error("the database is busy");
      consumer.CommitAsync(record);
    }
  });
  EXPECT_TRUE(WaitUntil([&] { return calls > 0 && Committed(0) == kRecords; }, kPatience));
  EXPECT_EQ(consumer.Close(kPatience).ToString(), "OK");
  EXPECT_EQ(calls, kRecords + 1);
}

TEST_F(FinishTest, ATransactionRequiresEveryPolledRecord) {
  Consumer consumer = Member();
  auto producer = *TransactionalProducer::Create(Connect(), {.transactional_id = "copy"});
  ASSERT_TRUE(producer.Begin(consumer, kPatience).ok());
  const Records before = *consumer.Poll(kPatience);
  EXPECT_EQ(producer.Commit(std::span(before).subspan(1), kPatience).Detail("offset"), "0");
  EXPECT_EQ(producer.state(), TransactionalProducer::State::kFailed);
  ASSERT_TRUE(producer.Abort(kPatience).ok());

  ASSERT_TRUE(producer.Begin(consumer, kPatience).ok());
  ASSERT_EQ((*consumer.Poll(kPatience))[0].offset, 0);
  EXPECT_EQ(producer.Commit(before, kPatience).reason(), "RECORD_UNFINISHED");
  ASSERT_TRUE(producer.Abort(kPatience).ok());

  ASSERT_TRUE(producer.Begin(consumer, kPatience).ok());
  const Records again = *consumer.Poll(kPatience);
  EXPECT_EQ(producer.Commit(again, kPatience).ToString(), "OK");
  EXPECT_TRUE(WaitUntil([&] { return Committed(0) == std::ssize(again); }, kPatience));

  ASSERT_TRUE(producer.Begin(kPatience).ok());
  EXPECT_EQ(producer.Commit(again, kPatience).reason(), "INVALID_REQUEST");
}

TEST_F(FinishTest, MarkersAndAbortedRecordsNeedNoName) {
  auto producer = *TransactionalProducer::Create(Connect(), {.transactional_id = "till"});
  for (const bool commit : {true, false, true}) {
    ASSERT_TRUE(producer.Begin(kPatience).ok());
    ASSERT_TRUE(producer.SendSync({.topic = "t", .partition = 0, .value = "v"}).ok());
    ASSERT_TRUE((commit ? producer.Commit(kPatience) : producer.Abort(kPatience)).ok());
  }
  Consumer consumer = Member();
  EXPECT_TRUE(WaitUntil(
      [&] {
        EXPECT_TRUE(consumer.Commit(*consumer.Poll(milliseconds(100)), kPatience).ok());
        return Committed(0) == kRecords + 6;
      },
      kPatience, milliseconds(0)));
}

}  // namespace
}  // namespace varve::testing
