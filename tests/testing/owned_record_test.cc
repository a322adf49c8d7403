// An OwnedRecord outlives whatever it was filled from.
#include <gtest/gtest.h>
#include <varve/varve.h>

#include <string>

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

}  // namespace
}  // namespace varve::testing
