// Which call of a handler answers for a record, when handlers send on threads of their own.
#include <atomic>
#include <future>
#include <latch>
#include <optional>
#include <thread>
#include <vector>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

// Each partition has one record.
class HandlerThreadsTest : public ConsumerTest {
 protected:
  void SetUp() override {
    ConsumerTest::SetUp();
    Produce(1);
    client_ = Connect();
    ASSERT_TRUE(Admin(*client_).CreateTopic({.name = "dead", .partitions = 1}).ok());
    const NewTopic json{.name = "json", .named_settings = {{"value.format", "json"}}};
    ASSERT_TRUE(Admin(*client_).CreateTopic(json).ok());
    producer_ = *Producer::Create(*client_);
    stranger_ = *Producer::Create(Connect());
    consumer_ = *Consumer::Create(*client_, {.group = "g", .topics = {"t"}});
  }
  template <class Work>
  static auto OnAnotherThread(const Work& work) {
    return std::async(std::launch::async, work).get();
  }
  // Call it in each call that is the last one for its record.
  void StopAfterAll() {
    if (++finished_ == kPartitions) consumer_->Stop();
  }
  bool IsAllCommitted() const {
    for (uint32_t partition = 0; partition < kPartitions; ++partition)
      if (Committed(partition) != 1) return false;
    return true;
  }
  // Runs the loop until all is committed, and returns the number of its dead letters.
  template <class Loop>
  uint64_t CountDeadLetters(const Loop& loop) {
    const std::jthread thread([&] { EXPECT_EQ(loop().ToString(), "OK"); });
    EXPECT_TRUE(WaitUntil([&] { return consumer_->settled() && IsAllCommitted(); }, kPatience));
    consumer_->Stop();
    return consumer_->stats().dead_letters;
  }
  // The brokers refuse the output of partition 2.
  static Status SendResult(const Output& output, const ReadRecord& input) {
    return OnAnotherThread(
        [&] { return output.Send({.topic = "json", .value = input.partition == 2 ? "{" : "{}"}); });
  }

  std::optional<Client> client_;
  std::optional<Producer> producer_;
  std::optional<Producer> stranger_;  // of another client
  std::optional<Consumer> consumer_;
  std::atomic<size_t> finished_ = 0;
};

TEST_F(HandlerThreadsTest, ARefusedRecordOfAnOutputMakesOnlyItsOwnInputADeadLetter) {
  std::latch began(kPartitions);
  const auto handler = [&](const ReadRecord& record, Output& output) {
    began.arrive_and_wait();
    return SendResult(output, record);
  };
  const varve::RunOptions options{.concurrency = kPartitions, .dead_letter_topic = "dead"};
  EXPECT_EQ(CountDeadLetters([&] { return consumer_->Run(*stranger_, handler, options); }), 1u);
  EXPECT_EQ(stranger_->stats().records_delivered, kPartitions - 1);
}

TEST_F(HandlerThreadsTest, ABatchIsSplitForARefusedRecordOfItsOutput) {
  const auto handler = [&](const std::vector<ReadRecord>& records, Output& output) {
    for (const ReadRecord& record : records) EXPECT_TRUE(SendResult(output, record).ok());
  };
  const varve::RunOptions options{.dead_letter_topic = "dead"};
  EXPECT_EQ(
      CountDeadLetters([&] { return consumer_->RunBatches(*producer_, handler, {}, options); }),
      1u);
}

TEST_F(HandlerThreadsTest, AFlushOfAPoolsThreadLetsNoInputPass) {
  const Status ended = consumer_->Run([&](const ReadRecord&) {
    OnAnotherThread([&] {
      EXPECT_TRUE(producer_->Send({.topic = "missing"}).ok());
      EXPECT_EQ(producer_->Flush(kPatience).reason(), "UNKNOWN_TOPIC");
    });
    StopAfterAll();
  });
  EXPECT_EQ(ended.reason(), "UNKNOWN_TOPIC");
  for (uint32_t partition = 0; partition < kPartitions; ++partition)
    EXPECT_LT(Committed(partition), 1);
}

TEST_F(HandlerThreadsTest, AHandlerMayGoOnWithoutARecordWhoseOwnResultItHasRead) {
  const Status ended = consumer_->Run(*producer_, [&](const ReadRecord&, Output& output) {
    EXPECT_FALSE(OnAnotherThread([&] { return output.SendSync({.topic = "missing"}); }).ok());
    EXPECT_FALSE(OnAnotherThread([&] { return output.Send({.topic = ""}); }).ok());
    StopAfterAll();
  });
  EXPECT_EQ(ended.ToString(), "OK");
  EXPECT_TRUE(IsAllCommitted());
}

TEST_F(HandlerThreadsTest, AnOutputRefusesARecordAfterItsHandlerHasReturned) {
  std::optional<Output> kept;
  const Status ended = consumer_->Run(*producer_, [&](const ReadRecord&, Output& output) {
    if (!kept) return (void)kept.emplace(output);
    (void)kept->Send({.topic = "json", .value = "{}"});
    consumer_->Stop();
  });
  EXPECT_EQ(ended.reason(), "INVALID_REQUEST");
  producer_.reset();
  EXPECT_EQ(kept->Send({.topic = "json", .value = "{}"}).reason(), "SHUTTING_DOWN");
}

TEST_F(HandlerThreadsTest, NoCallAnswersForAnUnrelatedProducer) {
  Producer unrelated = *Producer::Create(*client_, {.holds_commits = false});
  EXPECT_EQ(consumer_->Run(unrelated, [](const ReadRecord&, Output&) {}).reason(),
            "INVALID_CONFIG");
  const Status ended = consumer_->Run([&](const ReadRecord&) {
    StopAfterAll();
    return unrelated.Send({.topic = "missing"});
  });
  EXPECT_EQ(ended.ToString(), "OK");
  EXPECT_TRUE(IsAllCommitted());
  EXPECT_EQ(unrelated.Close(kPatience).Detail("failed_records"), "4");
}

TEST_F(HandlerThreadsTest, TransformWaitsForThePlainRecordsOfItsCallsInAnyClient) {
  const Status ended = consumer_->Transform("id", [&](const ReadRecord&, TransformOutput&) {
    StopAfterAll();
    return stranger_->Send({.topic = "missing"});
  });
  EXPECT_EQ(ended.reason(), "UNKNOWN_TOPIC");
  for (uint32_t partition = 0; partition < kPartitions; ++partition)
    EXPECT_LT(Committed(partition), 1);
}

TEST_F(HandlerThreadsTest, TheRecordsOfAFailedCallOfTransformConcernNobody) {
  int calls = 0;
  const Status ended = consumer_->Transform("id", [&](const ReadRecord&, TransformOutput&) {
    if (++calls > 1) return StopAfterAll(), Status();
    EXPECT_TRUE(producer_->Send({.topic = "missing"}).ok());
    return producer_->Flush(kPatience);
  });
  EXPECT_EQ(ended.ToString(), "OK");
  EXPECT_TRUE(IsAllCommitted());
}

}  // namespace
}  // namespace varve::testing
