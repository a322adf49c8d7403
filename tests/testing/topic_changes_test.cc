// Running clients while their topic is altered, gets partitions, or is deleted and created again.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <atomic>
#include <chrono>
#include <string>
#include <vector>

#include "tests/integration/support/wait_until.h"
#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::UnorderedElementsAre;

class TopicChanges : public ::testing::Test {
 protected:
  void Create(uint32_t partitions) {
    ExpectOk(admin_.CreateTopic({.name = "t", .partitions = partitions}).status());
  }
  void Recreate(uint32_t partitions) {
    ExpectOk(admin_.DeleteTopic("t"));
    Create(partitions);
  }
  void Set(const std::string& name, const std::string& value) {
    ExpectOk(admin_.AlterTopic("t", {{name, value}}, {}).status());
  }
  void SendTo(uint32_t partition, const std::string& value) {
    ExpectOk(Producer::Create(client_)
                 ->SendSync({.topic = "t", .partition = partition, .value = value})
                 .status());
  }
  template <class Source>
  static std::vector<std::string> Take(Source& source, size_t count) {
    std::vector<std::string> values;
    WaitUntil(
        [&] {
          const Result<Records> records = source.Poll(std::chrono::milliseconds(50));
          for (size_t i = 0; records.ok() && i < records->size(); ++i)
            values.emplace_back(*(*records)[i].value);
          return values.size() >= count;
        },
        kPatience);
    return values;
  }

  TestCluster cluster_ = Started();
  Client client_ = ClientOf(cluster_);
  Admin admin_{ClientOf(cluster_)};  // shares no metadata with the clients under test
};

// The old offset is inside the new log, or beyond its end.
TEST_F(TopicChanges, AReaderThatWasAwayReportsARecreatedTopic) {
  Create(1);
  for (const size_t records : {5, 1}) {
    Recreate(1);
    Send(client_, "t", {"old", "old", "old"});
    Reader reader = *Reader::Create(client_);
    ExpectOk(reader.AssignTopic("t", StartPosition::Start(), kPatience));
    ASSERT_EQ(Take(reader, 3).size(), 3u);
    ExpectOk(reader.Pause({{"t", 0}}));
    Recreate(1);
    Send(ClientOf(cluster_), "t", std::vector<std::string>(records, "new"));
    ExpectOk(reader.Resume({{"t", 0}}));
    const Status status = reader.Poll(kPatience).status();
    EXPECT_EQ(status.reason(), "UNKNOWN_TOPIC");
    EXPECT_THAT(status.ToString(), HasSubstr("was deleted"));
    ExpectOk(reader.Seek({"t", 0}, StartPosition::Offset(0)));
    EXPECT_EQ(Take(reader, records), std::vector<std::string>(records, "new"));
  }
}

TEST_F(TopicChanges, AReaderOfAWholeTopicReadsAddedPartitionsFromTheirStart) {
  Create(1);
  Reader reader = *Reader::Create(client_);
  ExpectOk(reader.AssignTopic("t", StartPosition::End(), kPatience));
  ExpectOk(admin_.AddPartitions("t", 2).status());
  SendTo(1, "added");
  EXPECT_THAT(Take(reader, 1), ElementsAre("added"));
}

TEST_F(TopicChanges, AConsumerReadsARecreatedTopicFromItsStart) {
  Create(1);
  Send(client_, "t", {"old", "old"});
  Consumer consumer =
      *Consumer::Create(client_, {.group = "g", .topics = {"t"}, .auto_commit = true});
  ASSERT_EQ(Take(consumer, 2).size(), 2u);
  Recreate(1);
  Send(ClientOf(cluster_), "t", {"a", "b", "c"});
  EXPECT_THAT(Take(consumer, 3), ElementsAre("a", "b", "c"));
}

TEST_F(TopicChanges, AGroupThatBeganAtTheEndReadsAddedPartitionsFromTheirStart) {
  Create(1);
  SendTo(0, "before");
  const ConsumerOptions options{
      .group = "g", .topics = {"t"}, .start = StartPosition::End(), .auto_commit = true};
  Consumer first = *Consumer::Create(client_, options);
  ASSERT_TRUE(
      WaitUntil([&] { return first.Poll({}).ok() && first.assignment().size() == 1; }, kPatience));
  ExpectOk(admin_.AddPartitions("t", 2).status());
  SendTo(1, "while running");
  EXPECT_THAT(Take(first, 1), ElementsAre("while running"));
  EXPECT_TRUE(first.Poll({})->empty());  // It finishes the record.
  ExpectOk(first.Close(kPatience));

  ExpectOk(admin_.AddPartitions("t", 3).status());
  SendTo(0, "old partition");
  SendTo(2, "while away");
  Consumer second = *Consumer::Create(client_, options);
  EXPECT_THAT(Take(second, 2), UnorderedElementsAre("old partition", "while away"));
}

TEST_F(TopicChanges, AProducerGoesOnWithARecreatedTopicThatHasFewerPartitions) {
  Create(4);
  Producer producer = *Producer::Create(client_);
  const std::vector<std::string> keys = {"a", "b", "c", "d", "e", "f"};
  for (const std::string& key : keys)
    ExpectOk(producer.SendSync({.topic = "t", .key = key, .value = "old"}).status());
  Recreate(1);
  EXPECT_EQ(producer.SendSync({.topic = "t", .value = "lost"}).status().reason(), "UNKNOWN_TOPIC");
  for (const std::string& key : keys)
    ExpectOk(producer.SendSync({.topic = "t", .key = key, .value = key}).status());
  EXPECT_EQ(ValuesOf(client_, "t"), keys);
}

TEST_F(TopicChanges, BatchesAboveALoweredLimitAreSplitAndKeepTheirOrder) {
  Create(1);
  for (const ProducerOptions& options : {ProducerOptions{}, ProducerOptions{.idempotent = false},
                                         ProducerOptions{.compression = Compression::kSnappy}}) {
    Recreate(1);
    Producer producer = *Producer::Create(ClientOf(cluster_), options);
    std::vector<std::string> sent = {"first"};
    ExpectOk(producer.SendSync({.topic = "t", .value = "first"}).status());
    Set("max.batch.bytes", "16384");
    std::atomic<int64_t> in_place = 0;
    for (int64_t i = 1; i <= 3'000; ++i) {
      sent.push_back(std::to_string(i * 7'919 * 104'729 * 1'299'709) + std::string(100, 'x'));
      ExpectOk(
          producer.Send({.topic = "t", .value = sent.back()},
                        [&, i](const DeliveryReport& report) { in_place += report.offset == i; }));
    }
    ExpectOk(producer.Flush(kPatience));
    EXPECT_EQ(in_place, 3'000);
    EXPECT_EQ(producer.stats().buffered_bytes, 0u);
    EXPECT_TRUE(ValuesOf(client_, "t") == sent);
  }
}

TEST_F(TopicChanges, SendUsesARaisedLimitAndAddedPartitionsAtOnce) {
  Create(1);
  Producer producer = *Producer::Create(client_);
  const std::string large(2'000'000, 'x');
  EXPECT_EQ(producer.Send({.topic = "t", .value = large}).reason(), "BATCH_TOO_LARGE");
  Set("max.batch.bytes", "8388608");
  ExpectOk(producer.SendSync({.topic = "t", .value = large}).status());
  ExpectOk(admin_.AddPartitions("t", 2).status());
  ExpectOk(producer.SendSync({.topic = "t", .partition = 1, .value = "v"}).status());
}

TEST_F(TopicChanges, ARecordWithoutAKeyFailsAloneInACompactedTopic) {
  ExpectOk(admin_.CreateTopic({.name = "t", .named_settings = {{"cleanup.policy", "compact"}}})
               .status());
  Producer producer = *Producer::Create(client_);
  ExpectOk(producer.Send({.topic = "t", .key = "k", .value = "kept"}));
  EXPECT_THAT(producer.SendSync({.topic = "t", .value = "v"}).status().ToString(),
              HasSubstr("has no key"));
  ExpectOk(producer.Flush(kPatience));
  EXPECT_THAT(ValuesOf(client_, "t"), ElementsAre("kept"));
}

TEST_F(TopicChanges, NamesThatAreNotUtf8AreRefusedWithTheCause) {
  const std::string name = "gr\xf6sse";
  for (const Status& status :
       {admin_.GetTopic(name).status(), admin_.DescribeGroup(name).status(),
        admin_.AbortTransaction(name), admin_.DeleteRecords({name, 0}, 1).status(),
        admin_.DescribePartitions(name).status(),
        Producer::Create(client_)->SendSync({.topic = name}).status(),
        Consumer::Create(client_, {.group = name, .topics = {"t"}}).status(),
        TransactionalProducer::Create(client_, {.transactional_id = name}).status()})
    EXPECT_THAT(status.ToString(), HasSubstr("is not UTF-8"));
}

}  // namespace
}  // namespace varve::testing
