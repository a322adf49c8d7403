// Sources that answer differently from Kafka 4. The tests rewrite the responses of a varve cluster.
#include "common/record/record_batch.h"
#include "server/cluster/topic_settings.h"
#include "server/kafka_protocol/codec.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/kafka_protocol/wire/metadata.h"
#include "server/mirror/source_connection.h"
#include "tests/server/mirror/mirror_fixture.h"

namespace varve::server::mirror {
namespace {

// Edits the frame if it is a response of this type and version.
template <class Request, class Edit>
void RewriteResponse(std::string* frame, int16_t version, const Edit& edit) {
  Request request;
  typename Request::Response response;
  const Exchange exchange = ExchangeOf(request, response, version, version);
  const auto id = LoadBig<int32_t>(frame->data() + 4);
  const SharedBytes body = SharedBytes::Copy(std::string_view(*frame).substr(4));
  const auto encode = [&] {
    kafka::Encoder encoder(Request::kApi, version);
    encoder.Integer(id, 4);
    if (Request::kApi.key != kafka::kApiVersionsKey) encoder.EndStruct();
    exchange.response(encoder);
    return kafka::JoinPieces(std::move(encoder).Finish());
  };
  if (!DecodeSourceResponse(exchange, version, id, body).ok() || encode() != *frame) return;
  edit(response);
  *frame = encode();
}

class SourceDialectTest : public ::testing::Test, public Mirrored {
 protected:
  SourceDialectTest() : Mirrored(1, 1, 1) {}

  // A version of -1 removes the API.
  static void LimitVersions(std::string* frame, const std::map<int16_t, int16_t>& newest) {
    if (LoadBig<int32_t>(frame->data() + 4) != 1) return;
    RewriteResponse<kafka::wire::ApiVersionsRequest>(frame, 0, [&](auto& response) {
      for (auto& offered : response.api_keys)
        if (newest.contains(offered.api_key)) offered.max_version = newest.at(offered.api_key);
      std::erase_if(response.api_keys, [](const auto& offered) { return offered.max_version < 0; });
    });
  }

  // The source has four records, and no fetch returns the last one while `hidden_` holds.
  void EndWithAGap(const std::string& policy) {
    auto request = CreationOf("keyed", 0, 0, {{"cleanup.policy", policy}});
    ASSERT_TRUE(source.Ask(0, kCreateTopicCall, request).ok());
    for (const char* key : {"a", "b", "c", "d"}) Put(key, "value");
    tamper = [this](std::string* frame) {
      RewriteResponse<kafka::wire::FetchRequest>(frame, 13, [this](auto& response) {
        response.throttle_time_ms = throttle_ms_;
        for (auto& topic : response.responses)
          for (auto& partition : topic.partitions)
            if (hidden_) partition.records = WithoutOffset3(partition.records);
      });
    };
    ASSERT_EQ(Create(), absl::OkStatus());
  }
  static kafka::Records WithoutOffset3(const kafka::Records& records) {
    const std::string bytes = kafka::JoinPieces(records.chunks);
    std::string kept;
    for (std::string_view rest = bytes; !rest.empty();) {
      const size_t size = kBatchPrefixBytes + LoadBig<uint32_t>(rest.data() + 8);
      if (LoadBig<int64_t>(rest.data()) != 3) kept += rest.substr(0, size);
      rest.remove_prefix(size);
    }
    kafka::Records out;
    out.chunks.push_back(SharedBytes::Copy(kept));
    return out;
  }
  bool AwaitEnd(int64_t end) {
    return RunUntil([&] {
      const api::Mirror mirror = Describe();
      return !mirror.partitions().empty() && mirror.partitions(0).checked() &&
             mirror.partitions(0).end_offset() == end;
    });
  }
  void ExpectToStayBeforeTheGap() {
    ASSERT_TRUE(AwaitEnd(3));
    Pass(30 * kSecond);
    EXPECT_EQ(Describe().partitions(0).end_offset(), 3);
    EXPECT_NE(TryPromote(), "");
  }

  bool hidden_ = true;
  int32_t throttle_ms_ = 0;
};

TEST_F(SourceDialectTest, AGapAtTheEndOfACompactedLogIsPassedAlsoAfterARestart) {
  EndWithAGap("compact");
  ASSERT_TRUE(AwaitEnd(4));
  copy.node(0).Crash();
  copy.node(0).Start();
  Pass(2 * kSecond);
  ASSERT_TRUE(AwaitEnd(4));
  const api::VerifyMirrorReply verified = Verify("keyed", 4);
  EXPECT_EQ(verified.difference(), "");
  EXPECT_EQ(verified.records(), 3);
  Put("e", "value");
  ASSERT_TRUE(AwaitEnd(5));
  Promote();
}

TEST_F(SourceDialectTest, ARecordThatAppearsInAPassedGapBarsThePromotion) {
  EndWithAGap("compact");
  ASSERT_TRUE(AwaitEnd(4));
  hidden_ = false;
  ASSERT_TRUE(AwaitProblem("source_unconfirmed"));
  EXPECT_NE(Verify("keyed", 4).difference(), "");
  EXPECT_NE(TryPromote(), "");
}

// A read from tiered storage may return nothing for a long time.
TEST_F(SourceDialectTest, EmptyFetchesShowNoGapWithoutCompaction) {
  EndWithAGap("delete");
  ExpectToStayBeforeTheGap();
  hidden_ = false;
  EXPECT_TRUE(AwaitCopy("keyed"));
}

TEST_F(SourceDialectTest, ThrottledFetchesShowNoGap) {
  throttle_ms_ = 1;
  EndWithAGap("compact");
  ExpectToStayBeforeTheGap();
}

TEST_F(SourceDialectTest, AGapIsPassedBesideABusyPartition) {
  ASSERT_TRUE(source.CreateTopic("orders", 1, 1).ok());
  EndWithAGap("compact");
  for (int i = 0; i < 200; ++i) {
    Write("orders", 1);
    Pass(100 * kMillisecond);
  }
  EXPECT_EQ(Describe().partitions(0).end_offset(), 4);
}

TEST_F(SourceDialectTest, TheLeaderEpochsOfOldMetadataAreNotUsed) {
  int stale = 0;
  tamper = [&stale](std::string* frame) {
    LimitVersions(frame, {{kafka::wire::MetadataRequest::kApi.key, 8}});
    RewriteResponse<kafka::wire::MetadataRequest>(frame, 8, [&stale](auto& response) {
      for (auto& topic : response.topics)
        for (auto& partition : topic.partitions) stale += --partition.leader_epoch >= 0 ? 1 : 0;
    });
  };
  ASSERT_TRUE(source.CreateTopic("t", 1, 1).ok());
  Write("t", 3);
  ASSERT_EQ(Create(), absl::OkStatus());
  EXPECT_TRUE(AwaitCopy("t"));
  EXPECT_GT(stale, 0);
  tamper = nullptr;
}

TEST_F(SourceDialectTest, RedpandasWordForNoCompressionIsTranslated) {
  tamper = [](std::string* frame) {
    RewriteResponse<kafka::wire::DescribeConfigsRequest>(frame, 4, [](auto& response) {
      for (auto& result : response.results)
        for (auto& config : result.configs)
          if (config.name == "compression.type") config.value = "none";
    });
  };
  ASSERT_TRUE(source.CreateTopic("_schemas", 1, 1).ok());
  Write("_schemas", 3);
  ASSERT_EQ(Create(), absl::OkStatus());
  ASSERT_TRUE(AwaitCopy("_schemas"));
  EXPECT_THAT(DescribeTopicConfig(CopyOf("_schemas")->config),
              ::testing::Contains(::testing::Field(&TopicSetting::value, "uncompressed")));
}

TEST_F(SourceDialectTest, TopicsKeepAllRecordsIfTheSourceHasNoSettings) {
  tamper = [](std::string* frame) {
    LimitVersions(frame, {{kafka::wire::DescribeConfigsRequest::kApi.key, -1},
                          {kafka::wire::MetadataRequest::kApi.key, 5},
                          {kafka::wire::FetchRequest::kApi.key, 6}});
  };
  ASSERT_TRUE(source.CreateTopic("t", 1, 1).ok());
  Write("t", 3);
  ASSERT_EQ(Create(), absl::OkStatus());
  ASSERT_TRUE(AwaitCopy("t"));
  EXPECT_EQ(EffectiveSetting("retention.ms", CopyOf("t")->config), kUnlimited);
  EXPECT_TRUE(AwaitProblem("not_copied"));
  Promote();
}

}  // namespace
}  // namespace varve::server::mirror
