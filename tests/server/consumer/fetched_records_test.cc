#include "server/consumer/fetched_records.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/grpc/convert/convert.h"
#include "server/listeners/grpc/convert/plain_records.h"
#include "varve/v1/group.pb.h"

namespace varve::server {
namespace {

v1::FetchReply SampleFetchReply() {
  v1::FetchReply reply;
  reply.add_results()->mutable_error()->set_message("no leader");
  v1::FetchResult& result = *reply.add_results();
  result.set_topic("orders");
  result.set_next_offset(int64_t{1} << 40);
  result.add_records();  // a tombstone at offset 0
  v1::PlainRecord& record = *result.add_records();
  record.set_value(std::string(300, 'v'));
  record.add_headers()->set_key("name");
  record.set_timestamp_ms(-1);
  record.set_offset(result.next_offset() - 1);
  return reply;
}

TEST(FetchedRecordsTest, RecordsBecomeThoseOfAConsumeGroupReply) {
  v1::FetchReply reply = SampleFetchReply();
  FetchedRecords fetched;
  ASSERT_TRUE(fetched.ParseFromString(reply.SerializeAsString()));
  ASSERT_EQ(fetched.results.size(), 2u);
  EXPECT_EQ(fetched.results[0].rest.error().message(), "no leader");
  EXPECT_TRUE(fetched.results[0].records.empty());
  const auto& [rest, records] = fetched.results[1];
  ASSERT_EQ(records.size(), 2u);
  for (size_t i = 0; i < records.size(); ++i) {
    const v1::PlainRecord& sent = reply.results(1).records(static_cast<int>(i));
    v1::ConsumeGroupReply passed;
    ASSERT_TRUE(passed.ParseFromString(std::string(records[i].field)));
    ASSERT_EQ(passed.records_size(), 1);
    EXPECT_EQ(passed.records(0).SerializeAsString(), sent.SerializeAsString());
    EXPECT_EQ(records[i].offset, sent.offset());
    EXPECT_EQ(records[i].bytes, static_cast<int64_t>(sent.ByteSizeLong()));
  }
  reply.mutable_results(1)->clear_records();
  EXPECT_EQ(rest.SerializeAsString(), reply.results(1).SerializeAsString());
}

TEST(FetchedRecordsTest, ALeaderWritesRecordsAsProtobufDoes) {
  FetchReply reply;
  reply.results.resize(2);
  reply.results[0].status = MakeError(Reason::NOT_LEADER, "no leader");
  reply.results[1].topic = "orders";
  reply.results[1].partition = PartitionId(3);
  reply.results[1].next_offset = Offset(301);
  std::vector<PlainRecord>& records = reply.results[1].records;
  records.resize(2);
  records[1].key = "";
  records[1].value = std::string(20'000, 'v');
  records[1].headers = {{"", ""}, {"name", std::nullopt}};
  records[1].timestamp_ms = -1;
  records[1].offset = Offset(300);
  v1::FetchReply written;
  ToProto(reply, &written);
  v1::FetchReply expected = written;
  v1::FetchResult& result = *expected.mutable_results(1);
  result.add_records()->set_offset(records[0].offset.value());
  result.mutable_records(0)->set_timestamp_ms(records[0].timestamp_ms);
  v1::PlainRecord& record = *result.add_records();
  record.set_key("");
  record.set_value(*records[1].value);
  record.add_headers()->set_value("");
  record.add_headers()->set_key("name");
  record.set_timestamp_ms(-1);
  record.set_offset(300);
  AddPlainRecords(reply, &written);
  EXPECT_EQ(written.SerializeAsString(), expected.SerializeAsString());
}

TEST(FetchedRecordsTest, ATruncatedReplyIsRefusedAsProtobufRefusesIt) {
  const std::string whole = SampleFetchReply().SerializeAsString();
  for (size_t size = 0; size <= whole.size(); ++size) {
    const std::string part = whole.substr(0, size);
    EXPECT_EQ(FetchedRecords().ParseFromString(part), v1::FetchReply().ParseFromString(part))
        << size;
  }
}

}  // namespace
}  // namespace varve::server
