#include "server/kafka_protocol/codec.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/kafka_protocol/wire/metadata.h"
#include "server/kafka_protocol/wire/produce.h"
#include "tests/support/server/kafka_connection.h"

namespace varve::server::kafka {
namespace {

template <class Message>
absl::StatusOr<Message> DecodeBody(int16_t version, const std::string& bytes) {
  Decoder decoder(Message::kApi, version, SharedBytes::Copy(bytes));
  Message message;
  Visit(decoder, message);
  if (!decoder.status().ok()) return decoder.status();
  return message;
}

template <class Message>
std::vector<SharedBytes> EncodeBody(int16_t version, Message message) {
  Encoder encoder(Message::kApi, version);
  Visit(encoder, message);
  return std::move(encoder).Finish();
}

std::string Unhex(const char* hex) { return absl::HexStringToBytes(hex); }

TEST(KafkaCodec, TellsNullFromEmpty) {
  EXPECT_FALSE(DecodeBody<wire::MetadataRequest>(1, Unhex("ffffffff"))->topics.has_value());
  EXPECT_TRUE(DecodeBody<wire::MetadataRequest>(1, Unhex("00000000"))->topics.value().empty());
  EXPECT_THAT(DecodeBody<wire::MetadataRequest>(0, Unhex("ffffffff")).status().ToString(),
              testing::HasSubstr("a required field is null"));
}

TEST(KafkaCodec, SkipsUnknownTagsAndTrailingBytes) {
  const auto request = DecodeBody<wire::MetadataRequest>(12, Unhex("0001000107026162ffff"));
  ASSERT_TRUE(request.ok()) << request.status();
  EXPECT_TRUE(request->allow_auto_topic_creation);
}

TEST(KafkaCodec, ChecksCountsBeforeAllocating) {
  EXPECT_THAT(DecodeBody<wire::MetadataRequest>(1, Unhex("7fffffff0000")).status().ToString(),
              testing::HasSubstr("a length of 2147483647 exceeds the remaining 2 bytes"));
  std::string many(4 + 2 * (kMaxRequestElements + 1), '\0');
  StoreBig(many.data(), static_cast<int32_t>(kMaxRequestElements + 1));
  EXPECT_EQ(ReasonOf(DecodeBody<wire::MetadataRequest>(1, many).status()),
            Reason::REQUEST_TOO_LARGE);
  StoreBig(many.data(), static_cast<int32_t>(kMaxRequestElements));
  EXPECT_TRUE(DecodeBody<wire::MetadataRequest>(1, many).ok());
  EXPECT_FALSE(DecodeBody<wire::MetadataRequest>(12, Unhex("ffffffffff01")).ok());
}

TEST(KafkaCodec, RefusesEveryTruncation) {
  wire::ProduceRequest request{.transactional_id = "id"};
  request.topic_data.push_back({.name = "t", .partition_data = {{3, {{SharedBytes::Copy("x")}}}}});
  for (const int16_t version : {int16_t{7}, int16_t{11}}) {
    const std::string whole = JoinPieces(EncodeBody(version, request)).substr(4);
    ASSERT_TRUE(DecodeBody<wire::ProduceRequest>(version, whole).ok());
    for (size_t length = 0; length < whole.size(); ++length)
      EXPECT_FALSE(DecodeBody<wire::ProduceRequest>(version, whole.substr(0, length)).ok());
  }
}

TEST(KafkaCodec, SharesLargeBatchesInsteadOfCopyingThem) {
  const SharedBytes batch = SharedBytes::Take(std::string(100'000, 'b'));
  wire::FetchResponse response;
  auto& partition = response.responses.emplace_back().partitions.emplace_back();
  partition.records.chunks = {SharedBytes::Copy("small"), batch};
  partition.current_leader = {2, 7};
  const std::vector<SharedBytes> pieces = EncodeBody(12, response);
  ASSERT_EQ(pieces.size(), 3u);
  EXPECT_EQ(pieces[1].view().data(), batch.view().data());

  const auto decoded = DecodeBody<wire::FetchResponse>(12, JoinPieces(pieces).substr(4));
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_EQ(decoded->responses[0].partitions[0].records.chunks[0].size(), 100'005u);
  EXPECT_EQ(decoded->responses[0].partitions[0].current_leader.leader_epoch, 7);
  EXPECT_EQ(decoded->responses[0].partitions[0].diverging_epoch.epoch, -1);
}

TEST(KafkaErrors, DependOnTheApi) {
  const auto code = [](int16_t key, int16_t version, Reason reason) {
    return static_cast<int>(ErrorFor(key, version, MakeError(reason, "why")));
  };
  EXPECT_EQ(code(0, 9, Reason::STARTING), 6);
  EXPECT_EQ(code(0, 9, Reason::OUTCOME_UNKNOWN), 7);
  EXPECT_EQ(code(0, 9, Reason::PRODUCER_FENCED), 47);
  EXPECT_EQ(code(1, 12, Reason::LEADER_UNKNOWN), 6);
  EXPECT_EQ(code(12, 3, Reason::NOT_LEADER), 16);
  EXPECT_EQ(code(12, 3, Reason::OVERLOADED), 15);
  EXPECT_EQ(code(19, 7, Reason::NOT_LEADER), 41);
  EXPECT_EQ(code(26, 1, Reason::PRODUCER_FENCED), 47);
  EXPECT_EQ(code(26, 2, Reason::PRODUCER_FENCED), 90);
  EXPECT_EQ(code(26, 2, Reason::CONCURRENT_TRANSACTIONS), 51);
  EXPECT_EQ(ErrorFor(22, 4, MakeError(Reason::INVALID_REQUEST, "why"),
                     {{Reason::INVALID_REQUEST, ErrorCode::INVALID_TRANSACTION_TIMEOUT}}),
            ErrorCode::INVALID_TRANSACTION_TIMEOUT);
}

}  // namespace
}  // namespace varve::server::kafka
