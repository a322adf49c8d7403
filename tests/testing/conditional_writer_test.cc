// ConditionalWriter and Reader::PositionOf against real brokers.
#include <gtest/gtest.h>

#include <future>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class ConditionalWriterTest : public ::testing::Test {
 protected:
  using Values = std::vector<std::string>;

  ConditionalWriterTest() { CreateTopic(client_, "t", 1); }

  static Values ReadToEnd(Reader& reader) {
    ExpectOk(reader.StopAtEnd(kPatience));
    Values values;
    while (!reader.AtStop()) {
      const Records records = *reader.Poll(kPatience);
      for (const ReadRecord& record : records) values.emplace_back(*record.value);
    }
    return values;
  }
  Reader ReaderFrom(StartPosition from) {
    Reader reader = *Reader::Create(client_);
    ExpectOk(reader.Assign({{partition_, from}}));
    return reader;
  }

  TestCluster cluster_ = Started();
  const Client client_ = ClientOf(cluster_);
  const TopicPartition partition_{"t", 0};
  ConditionalWriter writer_ = *ConditionalWriter::Create(client_, partition_);
};

TEST_F(ConditionalWriterTest, ARetryFindsItsOwnWriteAndAConflictStoresNothing) {
  ExpectOk(cluster_.FailAnswers("Produce", 2));
  const LogPosition end = *writer_.Append({{.value = "a"}, {.value = "b"}}, {0});
  EXPECT_EQ(end.offset, 2);
  for (const int64_t wrong : {0, 1, 3}) {
    const Status conflict = writer_.Append({{.value = "x"}}, {wrong}).status();
    EXPECT_EQ(conflict.reason(), "OFFSET_CONFLICT");
    EXPECT_EQ(conflict.Detail("log_end"), "2");
    EXPECT_EQ(conflict.outcome(), RequestOutcome::kNotApplied);
  }
  ExpectOk(cluster_.KillBroker(1));
  ExpectOk(cluster_.StartBroker(1));
  EXPECT_EQ(writer_.Append({{.value = "c"}}, end)->offset, 3);
  EXPECT_EQ(ValuesOf(client_, "t"), (Values{"a", "b", "c"}));
}

TEST_F(ConditionalWriterTest, OnlyTheSameKeyConflictsAndARetryFindsItsOwnWrite) {
  const LogPosition since = *writer_.Append({{.key = "a", .value = "0"}}, {0});
  EXPECT_EQ(writer_.AppendIfKeysUnchanged({{.key = "a", .value = "1"}}, since)->first_offset, 1);
  ExpectOk(cluster_.FailAnswers("Produce", 2));
  const AppendedRecords stored = *writer_.AppendIfKeysUnchanged(
      {{.key = "b", .value = "2"}, {.key = "c", .value = "3"}}, since);
  EXPECT_EQ(std::pair(stored.first_offset, stored.last_offset),
            (std::pair<int64_t, int64_t>(2, 3)));
  std::promise<Status> answer;
  writer_.AppendIfKeysUnchangedAsync(
      {{.key = "d"}, {.key = "c"}}, since,
      [&answer](const Result<AppendedRecords>& result) { answer.set_value(result.status()); });
  const Status conflict = answer.get_future().get();
  EXPECT_EQ(conflict.reason(), "OFFSET_CONFLICT");
  EXPECT_EQ(conflict.Detail("log_end"), "4");
  EXPECT_EQ(writer_.AppendIfKeysUnchanged({{.value = "x"}}, {4}).status().reason(),
            "INVALID_REQUEST");
  EXPECT_EQ(ValuesOf(client_, "t"), (Values{"0", "1", "2", "3"}));
}

TEST_F(ConditionalWriterTest, AKeyIsAcceptedOnlyInItsPartition) {
  ExpectOk(Admin(client_).CreateTopic({.name = "wide", .partitions = 3}).status());
  const TopicPartition own = *PartitionOfKey(client_, "wide", "anna");
  EXPECT_EQ(own.partition, *PartitionOfKey("anna", 3));
  for (uint32_t number = 0; number < 3; ++number) {
    ConditionalWriter writer = *ConditionalWriter::Create(client_, {"wide", number});
    EXPECT_EQ(writer.AppendIfKeysUnchanged({{.key = "anna"}}, {0}).status().reason(),
              number == own.partition ? "" : "INVALID_REQUEST");
  }
  EXPECT_EQ(PartitionOfKey("anna", 0).status().reason(), "INVALID_REQUEST");
  EXPECT_EQ(PartitionOfKey(client_, "none", "anna").status().reason(), "UNKNOWN_TOPIC");
}

TEST_F(ConditionalWriterTest, TheOutcomeIsUnknownOnlyIfAnAttemptWasSent) {
  ExpectOk(cluster_.FailAnswers("Produce", 1'000'000));
  ConditionalWriter hasty =
      *ConditionalWriter::Create(client_, partition_, {.timeout = std::chrono::milliseconds(300)});
  Status error;
  ASSERT_TRUE(WaitUntil(
      [&] {
        error = hasty.Append({{.value = "a"}}, {0}).status();
        return error.outcome() != RequestOutcome::kNotApplied;
      },
      kPatience));
  EXPECT_EQ(error.reason(), "OUTCOME_UNKNOWN");
  EXPECT_FALSE(error.retryable());
  ExpectOk(cluster_.KillBroker(1));
  EXPECT_EQ(hasty.Append({{.value = "b"}}, {1}).status().outcome(), RequestOutcome::kNotApplied);
}

TEST_F(ConditionalWriterTest, APositionOfADeletedTopicDoesNotMatch) {
  const LogPosition old = *writer_.Append({{.value = "old"}}, {0});
  ConditionalWriter other = *ConditionalWriter::Create(client_, partition_);
  ExpectOk(Admin(client_).DeleteTopic("t"));
  CreateTopic(client_, "t", 1);
  const LogPosition end = *other.Append({{.value = "new"}}, {0});
  EXPECT_EQ(other.Append({{.value = "x"}}, old).status().reason(), "UNKNOWN_TOPIC");
  EXPECT_EQ(writer_.Append({{.value = "next"}}, end)->offset, 2);
}

TEST_F(ConditionalWriterTest, AReadersPositionPassesAMarker) {
  auto producer = *TransactionalProducer::Create(client_, {.transactional_id = "x"});
  ExpectOk(producer.Begin(kPatience));
  ExpectOk(producer.Send({.topic = "t", .value = "a"}, {}));
  ExpectOk(producer.Commit(kPatience));
  Reader reader = ReaderFrom(StartPosition::Start());
  EXPECT_EQ(reader.PositionOf(partition_, kPatience)->offset, 0);
  ASSERT_TRUE(WaitUntil([&] { return !ReadToEnd(reader).empty(); }, kPatience));
  const LogPosition end =
      *writer_.Append({{.value = "b"}}, *reader.PositionOf(partition_, kPatience));
  EXPECT_EQ(end.offset, 3);
  EXPECT_EQ(*ReaderFrom(StartPosition::End()).PositionOf(partition_, kPatience), end);
  EXPECT_EQ(reader.PositionOf({"t", 1}, kPatience).status().reason(), "INVALID_REQUEST");
}

TEST_F(ConditionalWriterTest, ASecondStopReturnsTheRecordsBeyondTheFirst) {
  Reader reader = ReaderFrom(StartPosition::Start());
  EXPECT_EQ(ReadToEnd(reader), Values{});
  Send(client_, "t", {"a", "b"});
  ASSERT_TRUE(
      WaitUntil([&] { return reader.Poll(kPatience)->empty() && reader.stats().batch_bytes > 0; },
                kPatience));
  EXPECT_EQ(reader.PositionOf(partition_, kPatience)->offset, 0);
  EXPECT_EQ(ReadToEnd(reader), (Values{"a", "b"}));
}

TEST_F(ConditionalWriterTest, EveryCallbackRunsAndBadInputIsRefused) {
  EXPECT_EQ(writer_.Append({}, {0}).status().reason(), "INVALID_REQUEST");
  EXPECT_EQ(writer_.Append({{}}, {-1}).status().reason(), "INVALID_REQUEST");
  EXPECT_EQ(writer_.Append({{}}, {0, 0, "short"}).status().reason(), "INVALID_REQUEST");
  const auto begin = [this] {
    const auto reason = std::make_shared<std::promise<std::string>>();
    writer_.AppendAsync({{.value = "a"}}, {0}, [reason](const Result<LogPosition>& next) {
      reason->set_value(std::string(next.status().reason()));
    });
    return reason->get_future();
  };
  auto first = begin();
  EXPECT_EQ(begin().get(), "OFFSET_CONFLICT");
  EXPECT_EQ(first.get(), "");
  ExpectOk(cluster_.KillBroker(1));
  first = begin();
  for (int i = 1; i < 100; ++i) begin();
  EXPECT_EQ(begin().get(), "OVERLOADED");
  const std::jthread restart([this] { ExpectOk(cluster_.StartBroker(1)); });
  writer_ = *ConditionalWriter::Create(client_, partition_);  // It waits for the pending appends.
  ASSERT_EQ(first.wait_for(std::chrono::seconds(0)), std::future_status::ready);
  EXPECT_EQ(first.get(), "OFFSET_CONFLICT");
}

}  // namespace
}  // namespace varve::testing
