// Records outlive whatever they were filled from.
#include <gtest/gtest.h>
#include <varve/varve.h>

#include <string>
#include <vector>

#include "tests/testing/cluster_steps.h"

namespace varve::testing {
namespace {

OwnedRecord KeptRecordAt(const Client& client, int64_t offset) {
  Reader reader = *Reader::Create(client);
  ExpectOk(reader.Assign({{{"t", 0}, StartPosition::Offset(offset)}}));
  const Records records = *reader.Poll(kPatience);
  return records.empty() ? OwnedRecord() : OwnedRecord::Copy(records[0]);
}

TEST(OwnedRecordTest, IsSentKeptAndSentAgain) {
  const TestCluster cluster = Started();
  const Client client = ClientOf(cluster);
  ExpectOk(Admin(client).CreateTopic({.name = "t", .partitions = 1}).status());
  OwnedRecord copy;
  {
    OwnedRecord record{.topic = "t", .headers = {{"absent", std::nullopt}, {"empty", ""}}};
    record.value = std::string(100, 'v');
    record.headers.Add(std::to_string(7), std::string(100, 'h'));
    copy = record;
    record.headers.Add("later", "not in the copy");
  }
  Producer producer = *Producer::Create(client);
  ExpectOk(producer.SendSync(copy).status());
  const OwnedRecord first = KeptRecordAt(client, 0);
  ExpectOk(producer.SendSync(first).status());

  const OwnedRecord second = KeptRecordAt(client, 1);
  EXPECT_EQ(second.offset, 1);
  EXPECT_EQ(second.partition, 0u);
  EXPECT_EQ(second.timestamp_ms, first.timestamp_ms);
  EXPECT_EQ(second.key, std::nullopt);
  EXPECT_EQ(second.value, std::string(100, 'v'));
  ASSERT_EQ(second.headers.size(), 3u);
  EXPECT_EQ(second.headers[0].value, std::nullopt);
  EXPECT_EQ(second.headers[1].value, "");
  EXPECT_EQ(second.headers[2].key, "7");
  EXPECT_EQ(second.headers[2].value, std::string(100, 'h'));
}

std::string ValueOf(int64_t n) { return std::string(100, 'v') + std::to_string(n); }

// Half of each batch is put back and returned by a later Poll.
TEST(OwnedRecordTest, CopiesOfReadRecordsOutliveTheirReader) {
  const TestCluster cluster = Started();
  const Client client = ClientOf(cluster);
  ExpectOk(Admin(client).CreateTopic({.name = "t", .partitions = 1}).status());
  for (const Compression compression : {Compression::kNone, Compression::kLz4}) {
    Producer producer = *Producer::Create(client, {.compression = compression});
    for (int n = 0; n < 10; ++n)
      ExpectOk(producer.Send({.topic = "t", .value = ValueOf(n), .headers = {{"h", ValueOf(n)}}}));
    ExpectOk(producer.Close(kPatience));
  }
  std::vector<ReadRecord> kept;
  {
    Reader reader = *Reader::Create(client);
    ExpectOk(reader.SetMaxPollRecords(5));
    ExpectOk(reader.Assign({{{"t", 0}, StartPosition::Start()}}));
    while (kept.size() < 20)
      for (const ReadRecord& record : *reader.Poll(kPatience)) kept.push_back(record);
  }
  for (const ReadRecord& record : kept) {
    EXPECT_EQ(record.topic, "t");
    EXPECT_EQ(record.key, std::nullopt);
    EXPECT_EQ(record.value, ValueOf(record.offset % 10));
    ASSERT_EQ(record.headers.size(), 1u);
    EXPECT_EQ(record.headers[0].value, record.value);
  }
}

TEST(OwnedRecordTest, HookMayKeepTheRecordThatItSees) {
  const TestCluster cluster = Started();
  const Client client = ClientOf(cluster);
  ExpectOk(Admin(client).CreateTopic({.name = "t", .partitions = 1}).status());
  ProducerRecord seen;
  const auto keep = [&](const ProducerRecord& record) {
    seen = record;
    return SendAdditions();
  };
  Producer producer = *Producer::Create(client, {}, {.on_send = keep});
  std::string value = ValueOf(1);
  ExpectOk(producer.SendSync({.topic = "t", .value = value, .headers = {{"h", value}}}).status());
  value.assign(value.size(), '?');
  EXPECT_EQ(seen.value, ValueOf(1));
  EXPECT_EQ(seen.headers[0].value, ValueOf(1));
}

TEST(OwnedRecordTest, CopyGoesToThePartitionOfItsKeyUnlessOneIsNamed) {
  const TestCluster cluster = Started();
  const Client client = ClientOf(cluster);
  ExpectOk(Admin(client).CreateTopic({.name = "t", .partitions = 4}).status());
  Producer producer = *Producer::Create(client);
  const uint32_t of_key = producer.SendSync({.topic = "t", .key = "k"})->partition;
  const uint32_t other = (of_key + 1) % 4;
  OwnedRecord copy = OwnedRecord::Copy({.topic = "t", .partition = other, .key = "k"});
  EXPECT_EQ(producer.SendSync(copy)->partition, of_key);
  copy.partition = other;
  EXPECT_EQ(producer.SendSync(copy)->partition, other);
}

}  // namespace
}  // namespace varve::testing
