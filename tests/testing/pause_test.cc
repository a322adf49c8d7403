// A pause keeps what was fetched, and does not hold up other partitions.
#include <gtest/gtest.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <array>
#include <random>
#include <string>

#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

class Pauses : public ::testing::Test {
 protected:
  static constexpr uint32_t kPartitions = 4;
  static constexpr int64_t kRecords = 300;  // in each partition: more than four windows
  static constexpr ReaderOptions kSmallWindow{.window_bytes = 64 * 1024};

  Pauses() {
    ExpectOk(Admin(client_).CreateTopic({.name = "t", .partitions = kPartitions}).status());
    Producer producer = *Producer::Create(client_, {.batch_bytes = 8192, .batch_max_bytes = 8192});
    const std::string value(1000, 'x');
    for (uint32_t i = 0; i < kPartitions * kRecords; ++i)
      ExpectOk(producer.Send({.topic = "t", .partition = i % kPartitions, .value = value}));
    ExpectOk(producer.Close(kPatience));
  }

  template <class Source>
  void TakeNext(Source& source) {
    const Result<Records> records = source.Poll(kPatience);
    ASSERT_TRUE(records.ok() && !records->empty()) << records.status().ToString();
    for (const ReadRecord& record : *records) {
      ASSERT_FALSE(paused_[record.partition]);
      ASSERT_EQ(record.offset, next_[record.partition]++);
      --left_;
    }
  }
  template <class Source>
  void ReadAllWithRandomPauses(Source& source) {
    std::mt19937 random(1);
    while (left_ > 0 && !HasFailure()) {
      const uint32_t wanted = random() % kPartitions;
      for (uint32_t number = 0; number < kPartitions; ++number) {
        paused_[number] = number != wanted && random() % 4 != 0;
        ExpectOk(paused_[number] ? source.Pause({{"t", number}}) : source.Resume({{"t", number}}));
      }
      for (auto polls = random() % 20; polls > 0 && next_[wanted] < kRecords; --polls)
        ASSERT_NO_FATAL_FAILURE(TakeNext(source));
    }
  }
  Consumer SettledConsumer() {
    Consumer consumer = *Consumer::Create(
        client_, {.group = "g", .topics = {"t"}, .auto_commit = false, .reader = kSmallWindow});
    ExpectOk(consumer.SetMaxPollRecords(3));
    while (!consumer.settled() && !HasFailure()) TakeNext(consumer);
    return consumer;
  }

  TestCluster cluster_ = Started();
  Client client_ = ClientOf(cluster_);
  std::array<bool, kPartitions> paused_{};
  std::array<int64_t, kPartitions> next_{};
  int64_t left_ = kPartitions * kRecords;
};

TEST_F(Pauses, AReaderReturnsEachRecordOnceAndInOrder) {
  Reader reader = *Reader::Create(client_, kSmallWindow);
  ExpectOk(reader.SetMaxPollRecords(3));
  ExpectOk(reader.AssignTopic("t", StartPosition::Start(), kPatience));
  ReadAllWithRandomPauses(reader);
}

TEST_F(Pauses, AConsumerReturnsEachRecordOnceAndInOrder) {
  Consumer consumer = SettledConsumer();
  ReadAllWithRandomPauses(consumer);
}

TEST_F(Pauses, AConsumerNeedsNoBrokerForWhatItHadFetched) {
  Consumer consumer =
      *Consumer::Create(client_, {.group = "g", .topics = {"t"}, .auto_commit = false});
  ExpectOk(consumer.SetMaxPollRecords(1));
  const TopicPartition partition{"t", (*consumer.Poll(kPatience))[0].partition};
  ExpectOk(consumer.Pause({partition}));
  ExpectOk(cluster_.StopBroker(1));
  ExpectOk(consumer.Resume({partition}));
  const Records records = *consumer.Poll({});
  ASSERT_EQ(records.size(), 1u);
  EXPECT_EQ(records[0].partition, partition.partition);
  EXPECT_EQ(records[0].offset, 1);
  (void)consumer.Close({});  // no broker hears it leave
}

}  // namespace
}  // namespace varve::testing
