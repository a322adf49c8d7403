// A Reader that starts at a whole LogPosition, against real brokers.
#include <gtest/gtest.h>

#include <future>

#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class ReaderPositionTest : public ::testing::Test {
 protected:
  ReaderPositionTest() { CreateTopic(client_, "t", 1); }

  LogPosition Append(const std::vector<ConditionalRecord>& records, const LogPosition& at = {}) {
    return *ConditionalWriter::Create(client_, partition_)->Append(records, at);
  }
  void CreateTopicAgain() {
    ExpectOk(Admin(client_).DeleteTopic("t"));
    CreateTopic(client_, "t", 1);
  }
  // The values up to the end, followed by the reason of an error.
  std::string ReadToEnd() {
    ExpectOk(reader_.StopAtEnd(kPatience));
    std::string text;
    while (!reader_.AtStop()) {
      const Result<Records> records = reader_.Poll(kPatience);
      if (!records.ok()) return text.append(records.status().reason());
      for (const ReadRecord& record : *records) text += *record.value;
    }
    return text;
  }

  TestCluster cluster_ = Started();
  const Client client_ = ClientOf(cluster_);
  const TopicPartition partition_{"t", 0};
  Reader reader_ = *Reader::Create(client_);
};

TEST_F(ReaderPositionTest, GoesOnFromAPositionAndItsText) {
  const LogPosition middle = Append({{.value = "a"}});
  const LogPosition end = Append({{.value = "b"}}, middle);
  ExpectOk(reader_.AssignPositions({{partition_, *LogPosition::Parse(middle.ToString())}}));
  EXPECT_EQ(ReadToEnd(), "b");
  EXPECT_EQ(*reader_.PositionOf(partition_, kPatience), end);
  ExpectOk(reader_.SeekToPosition(partition_, middle));
  EXPECT_EQ(ReadToEnd(), "b");
  ExpectOk(reader_.SeekToPosition(partition_, end));
  EXPECT_EQ(ReadToEnd(), "");
}

TEST_F(ReaderPositionTest, APositionOfAnEarlierTopicMatchesNowhere) {
  const LogPosition old = Append({{.value = "a"}, {.value = "b"}});
  CreateTopicAgain();
  LogPosition end;
  // The new topic ends before the old position, then at it, and then behind it.
  for (int i = 0; i < 3; ++i) {
    end = Append({{.value = "x"}}, end);
    ExpectOk(reader_.AssignPositions({{partition_, old}}));
    EXPECT_EQ(reader_.PositionOf(partition_, kPatience).status().reason(), "UNKNOWN_TOPIC");
    EXPECT_EQ(ReadToEnd(), "UNKNOWN_TOPIC");
    // A seek must check the position after a failure, and also on a stream that is open.
    ExpectOk(reader_.SeekToPosition(partition_, old));
    EXPECT_EQ(ReadToEnd(), "UNKNOWN_TOPIC");
    ExpectOk(reader_.Seek(partition_, StartPosition::Start()));
    EXPECT_EQ(ReadToEnd(), std::string(static_cast<size_t>(end.offset), 'x'));
    ExpectOk(reader_.SeekToPosition(partition_, old));
    EXPECT_EQ(ReadToEnd(), "UNKNOWN_TOPIC");
  }
}

TEST_F(ReaderPositionTest, RefusesAMalformedPosition) {
  ExpectOk(reader_.AssignPositions({{partition_, {}}}));
  for (const LogPosition& bad : {LogPosition{-1}, LogPosition{0, 1, "short"}}) {
    EXPECT_EQ(reader_.AssignPositions({{partition_, bad}}).reason(), "INVALID_REQUEST");
    EXPECT_EQ(reader_.SeekToPosition(partition_, bad).reason(), "INVALID_REQUEST");
  }
  EXPECT_EQ(reader_.SeekToPosition({"t", 1}, {}).reason(), "INVALID_REQUEST");
}

TEST_F(ReaderPositionTest, CallbacksMayOwnAPromise) {
  std::promise<LogPosition> appended;
  std::future<LogPosition> end = appended.get_future();
  ConditionalWriter writer = *ConditionalWriter::Create(client_, partition_);
  writer.AppendAsync({{.value = "a"}}, {},
                     [appended = std::move(appended)](Result<LogPosition> next) mutable {
                       appended.set_value(*next);
                     });
  EXPECT_EQ(end.get().offset, 1);

  std::promise<Records> polled;
  std::future<Records> records = polled.get_future();
  reader_.SetCallback([polled = std::move(polled)](Result<Records> some) mutable {
    if (some.ok()) polled.set_value(std::move(*some));
  });
  ExpectOk(reader_.AssignPositions({{partition_, {}}}));
  EXPECT_EQ(records.get()[0].value, "a");
}

TEST_F(ReaderPositionTest, AnUnconfirmedPositionStartsNoReader) {
  ExpectOk(reader_.Assign({{{"missing", 0}, StartPosition::Offset(3)}}));
  const LogPosition position = reader_.positions().at(0).position();
  EXPECT_EQ(reader_.AssignPositions({{partition_, position}}).reason(), "INVALID_REQUEST");
}

TEST_F(ReaderPositionTest, AConsumerTakesOnlyThePositionsOfItsTopic) {
  const LogPosition old = Append({{.value = "old"}});
  CreateTopicAgain();
  const LogPosition middle = Append({{.value = "a"}});
  const LogPosition end = Append({{.value = "b"}}, middle);
  Consumer consumer = *Consumer::Create(client_, {.group = "g", .topics = {"t"}});
  for (size_t count = 0; count < 2;) count += consumer.Poll(kPatience)->size();
  EXPECT_EQ(consumer.assignment().at(0).position(), end);

  EXPECT_EQ(consumer.SeekToPosition(partition_, old).reason(), "UNKNOWN_TOPIC");
  const PartitionOffset stale{.partition = partition_, .offset = 1, .topic_id = old.topic_id};
  EXPECT_EQ(consumer.Commit({stale}, kPatience).reason(), "UNKNOWN_TOPIC");
  ExpectOk(consumer.SeekToPosition(partition_, middle));
  const Records again = *consumer.Poll(kPatience);
  EXPECT_EQ(again[0].value, "b");
  ExpectOk(consumer.Commit(again, kPatience));
}

TEST_F(ReaderPositionTest, ANegativeOffsetDeletesNothing) {
  Append({{.value = "a"}, {.value = "b"}});
  Admin admin(client_);
  for (const int64_t before : {-1, -2, -900})
    EXPECT_EQ(admin.DeleteRecords(partition_, before).status().reason(), "OFFSET_OUT_OF_RANGE");
  EXPECT_EQ(ValuesOf(client_, "t").size(), 2u);
  EXPECT_EQ(*admin.DeleteAllRecords(partition_), 2);
}

}  // namespace
}  // namespace varve::testing
