#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/describe_cluster.h"
#include "server/kafka_protocol/wire/find_coordinator.h"
#include "server/kafka_protocol/wire/heartbeat.h"
#include "server/kafka_protocol/wire/metadata.h"
#include "server/kafka_protocol/wire/sasl_handshake.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

class KafkaDiscovery : public testing::Test {
 protected:
  static wire::MetadataRequest Asking(const std::vector<std::string>& names, bool create) {
    wire::MetadataRequest request{.allow_auto_topic_creation = create};
    request.topics.emplace();
    for (const std::string& name : names) request.topics->push_back({.name = name});
    return request;
  }
  SimBroker sim_{1};
  KafkaConnection kafka_{sim_.scheduler, sim_.broker().services()};
};

TEST_F(KafkaDiscovery, ApiVersionsListsWhatIsRegistered) {
  const auto response = kafka_.Ask(3, wire::ApiVersionsRequest{"a-client", "1.0"});
  EXPECT_EQ(response.error_code, ErrorCode::NONE);
  EXPECT_EQ(response.api_keys.size(), AllApis().rows().size());
  EXPECT_EQ(kafka_.Ask(3, wire::ApiVersionsRequest{"a client", "1.0"}).error_code,
            ErrorCode::INVALID_REQUEST);
}

TEST_F(KafkaDiscovery, ANewerApiVersionsIsAnsweredInVersionZero) {
  auto ticket = kafka_.Send(99, wire::ApiVersionsRequest{"a-client", "1.0"});
  ticket.version = 0;
  const auto response = kafka_.Await(ticket);
  EXPECT_EQ(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
  ASSERT_EQ(response.api_keys.size(), 1u);
  EXPECT_EQ(response.api_keys[0].max_version, 4);
}

TEST_F(KafkaDiscovery, MetadataDescribesTopicsAndHidesInternalOnes) {
  sim_.CreateTopic("orders", 3);
  const auto found = kafka_.Ask(2, wire::FindCoordinatorRequest{.key = "group"});
  EXPECT_EQ(found.error_code, ErrorCode::NONE);
  EXPECT_EQ(found.port, 9092);

  const auto all = kafka_.Ask(12, wire::MetadataRequest{});
  ASSERT_EQ(all.brokers.size(), 1u);
  EXPECT_EQ(all.brokers[0].host, "localhost");
  EXPECT_EQ(all.cluster_id->size(), 22u);
  ASSERT_EQ(all.topics.size(), 1u);
  ASSERT_EQ(all.topics[0].partitions.size(), 3u);
  EXPECT_EQ(all.topics[0].partitions[2].leader_id, 1);
  EXPECT_GE(all.topics[0].partitions[2].leader_epoch, 1);
  EXPECT_THAT(all.topics[0].partitions[2].isr_nodes, testing::ElementsAre(1));
  EXPECT_EQ(kafka_.Ask(0, Asking({}, true)).topics.size(), 1u);
  EXPECT_TRUE(kafka_.Ask(1, Asking({}, true)).topics.empty());
  EXPECT_EQ(kafka_.Ask(1, wire::DescribeClusterRequest{}).cluster_id, all.cluster_id);

  wire::MetadataRequest by_id = Asking({}, false);
  by_id.topics->push_back({.topic_id = all.topics[0].topic_id});
  by_id.topics->push_back({.topic_id = TopicId{{1}}});
  const auto named = kafka_.Ask(12, by_id);
  ASSERT_EQ(named.topics.size(), 2u);
  EXPECT_EQ(named.topics[0].name, "orders");
  EXPECT_EQ(named.topics[1].error_code, ErrorCode::UNKNOWN_TOPIC_ID);
}

TEST_F(KafkaDiscovery, MetadataCreatesTopicsOnlyWhenBothSidesAllowIt) {
  EXPECT_EQ(kafka_.Ask(9, Asking({"new"}, false)).topics.at(0).error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  const auto allow = [this](const std::string& value) {
    return sim_.Ask(kAlterClusterSettingsCall, SettingChangeOf("kafka.auto_create_topics", value))
        .ok();
  };
  ASSERT_TRUE(allow("false"));
  EXPECT_EQ(kafka_.Ask(9, Asking({"new"}, true)).topics.at(0).error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  ASSERT_TRUE(allow("true"));

  const auto response =
      kafka_.Ask(9, Asking({"new", "new", "a b", "@groups", "__consumer_offsets"}, true));
  ASSERT_EQ(response.topics.size(), 4u);
  EXPECT_EQ(response.topics[0].partitions.size(), 1u);
  EXPECT_EQ(response.topics[1].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
  EXPECT_EQ(response.topics[2].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
  EXPECT_EQ(response.topics[3].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

TEST_F(KafkaDiscovery, FindCoordinatorTakesSeveralKeys) {
  const auto found =
      kafka_.Ask(4, wire::FindCoordinatorRequest{.key_type = 1, .coordinator_keys = {"a", "b"}});
  ASSERT_EQ(found.coordinators.size(), 2u);
  EXPECT_EQ(found.coordinators[1].key, "b");
  EXPECT_EQ(found.coordinators[1].node_id, 1);
  EXPECT_EQ(kafka_.Ask(2, wire::FindCoordinatorRequest{.key_type = 2}).error_code,
            ErrorCode::INVALID_REQUEST);
}

TEST_F(KafkaDiscovery, SaslIsRefused) {
  EXPECT_EQ(kafka_.Ask(1, wire::SaslHandshakeRequest{"PLAIN"}).error_code,
            ErrorCode::UNSUPPORTED_SASL_MECHANISM);
}

// A session with a Heartbeat handler that the test ends by hand.
class KafkaSession : public testing::Test {
 protected:
  KafkaSession() {
    AddDiscoveryApis(table_);
    AddMetadataApis(table_);
    table_.Add<wire::HeartbeatRequest>(0, 2, [this](const CallPtr& call, const auto& request) {
      if (request.group_id == "pipelined") call->AllowNext();
      if (request.group_id != "dropped") calls_.push_back(call);
    });
    kafka_.emplace(sim_.scheduler, sim_.broker().services(), HandlerOptions{}, table_);
  }
  void End(size_t i) {
    calls_.at(i)->Post([call = calls_[i]] { call->Respond(wire::HeartbeatResponse{}); });
    sim_.scheduler.RunFor(kSecond);
  }
  SimBroker sim_{1};
  ApiTable table_;
  std::vector<CallPtr> calls_;
  std::optional<KafkaConnection> kafka_;
};

TEST_F(KafkaSession, ARequestStartsOnlyAfterTheEarlierOnesEnded) {
  kafka_->Send(0, wire::HeartbeatRequest{});
  kafka_->Send(0, wire::HeartbeatRequest{});
  sim_.scheduler.RunFor(kSecond);
  ASSERT_EQ(calls_.size(), 1u);
  End(0);
  EXPECT_EQ(calls_.size(), 2u);
}

TEST_F(KafkaSession, PipelinedRequestsOverlapAndAreAnsweredInOrder) {
  const auto first = kafka_->Send(0, wire::HeartbeatRequest{"pipelined"});
  const auto second = kafka_->Send(0, wire::HeartbeatRequest{"pipelined"});
  const auto other_api = kafka_->Send(1, wire::MetadataRequest{});
  sim_.scheduler.RunFor(kSecond);
  ASSERT_EQ(calls_.size(), 2u);
  End(1);
  EXPECT_FALSE(kafka_->Answered(second) || kafka_->Answered(other_api));
  End(0);
  EXPECT_TRUE(kafka_->Answered(first) && kafka_->Answered(second) && kafka_->Answered(other_api));
}

TEST_F(KafkaSession, RequestsInFlightAreLimited) {
  for (size_t i = 0; i < kMaxRequestsInFlight + 5; ++i)
    kafka_->Send(0, wire::HeartbeatRequest{"pipelined"});
  sim_.scheduler.RunFor(kSecond);
  EXPECT_EQ(calls_.size(), kMaxRequestsInFlight);
}

TEST_F(KafkaSession, AnUnsupportedVersionClosesItAndCancelsTheRest) {
  kafka_->Send(0, wire::HeartbeatRequest{"pipelined"});
  kafka_->Send(3, wire::HeartbeatRequest{});
  EXPECT_THAT(kafka_->AwaitClosed().ToString(),
              testing::HasSubstr("Heartbeat version 3 is not supported, only versions 0 to 2"));
  EXPECT_TRUE(calls_.at(0)->Context().cancellation->cancelled());
}

TEST_F(KafkaSession, ADroppedCallClosesIt) {
  kafka_->Send(0, wire::HeartbeatRequest{"dropped"});
  EXPECT_EQ(ReasonOf(kafka_->AwaitClosed()), Reason::INTERNAL);
}

}  // namespace
}  // namespace varve::server::kafka
