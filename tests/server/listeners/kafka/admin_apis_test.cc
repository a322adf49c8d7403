// Kafka's admin APIs, sent to a broker that is not the controller.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/catalogue.h"
#include "server/kafka_protocol/wire/alter_configs.h"
#include "server/kafka_protocol/wire/alter_partition_reassignments.h"
#include "server/kafka_protocol/wire/create_partitions.h"
#include "server/kafka_protocol/wire/create_topics.h"
#include "server/kafka_protocol/wire/delete_topics.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/kafka_protocol/wire/describe_log_dirs.h"
#include "server/kafka_protocol/wire/elect_leaders.h"
#include "server/kafka_protocol/wire/incremental_alter_configs.h"
#include "server/kafka_protocol/wire/list_partition_reassignments.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::kafka {
namespace {

class KafkaAdminTest : public testing::Test {
 protected:
  using NewTopic = wire::CreateTopicsRequest::CreatableTopic;
  using Ids = std::vector<int32_t>;

  void SetUp() override {
    ASSERT_TRUE(cluster_.AwaitReady());
    ASSERT_EQ(cluster_.Controller(), 0u);
    kafka_.emplace(cluster_.scheduler, cluster_.node(1).broker().services());
  }
  wire::CreateTopicsResponse::CreatableTopicResult Create(NewTopic topic,
                                                          bool validate_only = false) {
    return kafka_->Ask(7, wire::CreateTopicsRequest{{std::move(topic)}, 0, validate_only})
        .topics.at(0);
  }
  void CreateOn(const Ids& brokers) {
    ASSERT_EQ(Create({"t", -1, -1, {{0, brokers}}}).error_code, ErrorCode::NONE);
  }
  TopicRef Topic(const std::string& name) {
    return cluster_.node(1).broker().catalogue().Find(name);
  }
  Ids ReplicasOf(size_t partition) {
    Ids ids;
    for (const ReplicaId& replica : Topic("t")->partitions.at(partition).goal())
      ids.push_back(static_cast<int32_t>(replica.node.value()));
    return ids;
  }
  // "VALUE from SOURCE" by name.
  std::map<std::string, std::string> Describe(int8_t type, const std::string& name) {
    std::map<std::string, std::string> out;
    const auto response = kafka_->Ask(4, wire::DescribeConfigsRequest{{{type, name}}});
    for (const auto& config : response.results.at(0).configs)
      out[config.name] = StrCat(config.value.value_or("null"), " from ", +config.config_source);
    return out;
  }
  ErrorCode Change(int8_t operation, const std::string& name, std::optional<std::string> value,
                   int8_t type = 2) {
    const wire::IncrementalAlterConfigsRequest request{
        {{type, type == 4 ? "2" : "t", {{name, operation, std::move(value)}}}}};
    return kafka_->Ask(1, request).responses.at(0).error_code;
  }
  ErrorCode Reassign(std::optional<Ids> replicas, bool any_count = true) {
    const wire::AlterPartitionReassignmentsRequest request{
        10'000, any_count, {{"t", {{0, std::move(replicas)}}}}};
    return kafka_->Ask(1, request).responses.at(0).partitions.at(0).error_code;
  }
  wire::ListPartitionReassignmentsResponse Reassignments() {
    return kafka_->Ask(0, wire::ListPartitionReassignmentsRequest{});
  }
  ErrorCode Elect(int8_t type, int32_t partition = 0) {
    wire::ElectLeadersRequest request{.election_type = type};
    request.topic_partitions.emplace().push_back({"t", {partition}});
    return kafka_->Ask(2, request).replica_election_results.at(0).partition_result.at(0).error_code;
  }

  SimCluster cluster_{1, 3};
  std::optional<KafkaConnection> kafka_;
};

TEST_F(KafkaAdminTest, CreatesGrowsAndDeletesThroughAnyBroker) {
  const NewTopic topic{"t", 2, -1, {}, {{"min.insync.replicas", "2"}}};
  EXPECT_EQ(Create(topic, /*validate_only=*/true).replication_factor, 3);
  EXPECT_EQ(Topic("t"), nullptr);
  const auto created = Create(topic);
  ASSERT_EQ(created.error_code, ErrorCode::NONE);
  ASSERT_NE(Topic("t"), nullptr) << "the answering broker knows the topic at once";
  EXPECT_EQ(created.topic_id, Topic("t")->id);
  EXPECT_EQ(created.num_partitions, 2);
  EXPECT_EQ(Create(topic).error_code, ErrorCode::TOPIC_ALREADY_EXISTS);

  wire::CreatePartitionsRequest grow{{{"t", 3}}};
  grow.topics[0].assignments.emplace().push_back({{3, 1}});
  EXPECT_EQ(kafka_->Ask(3, grow).results.at(0).error_code, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
  grow.topics[0].assignments->front().broker_ids.push_back(2);
  EXPECT_EQ(kafka_->Ask(3, grow).results.at(0).error_code, ErrorCode::NONE);
  EXPECT_EQ(ReplicasOf(2), (Ids{3, 1, 2}));
  EXPECT_EQ(kafka_->Ask(3, grow).results.at(0).error_code, ErrorCode::INVALID_PARTITIONS);

  const wire::DeleteTopicsRequest by_id{.topics = {{std::nullopt, created.topic_id}}};
  EXPECT_EQ(kafka_->Ask(6, by_id).responses.at(0).name, "t");
  EXPECT_EQ(Topic("t"), nullptr);
  EXPECT_EQ(kafka_->Ask(6, by_id).responses.at(0).error_code, ErrorCode::UNKNOWN_TOPIC_ID);
  const auto by_name = kafka_->Ask(3, wire::DeleteTopicsRequest{.topic_names = {"t", "@groups"}});
  for (const auto& result : by_name.responses)
    EXPECT_EQ(result.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

TEST_F(KafkaAdminTest, EachBadTopicGetsKafkasErrorAndTheOthersAreCreated) {
  const std::vector<std::pair<NewTopic, ErrorCode>> cases = {
      {{"good", -1, -1}, ErrorCode::NONE},
      {{"a b", 1, 1}, ErrorCode::INVALID_TOPIC_EXCEPTION},
      {{"a", 0, 1}, ErrorCode::INVALID_PARTITIONS},
      {{"b", 1, 0}, ErrorCode::INVALID_REPLICATION_FACTOR},
      {{"c", 1, 4}, ErrorCode::INVALID_REPLICATION_FACTOR},
      {{"d", 1, -1, {{0, {1}}}}, ErrorCode::INVALID_REQUEST},
      {{"e", -1, -1, {{1, {1}}}}, ErrorCode::INVALID_REPLICA_ASSIGNMENT},
      {{"f", -1, -1, {{0, {9}}}}, ErrorCode::INVALID_REPLICA_ASSIGNMENT},
      {{"g", -1, -1, {{0, {}}}}, ErrorCode::INVALID_REPLICA_ASSIGNMENT},
      {{"h", 1, 1, {}, {{"no.such", "1"}}}, ErrorCode::INVALID_CONFIG},
      {{"i", 1, 1, {}, {{"retention.ms", std::nullopt}}}, ErrorCode::INVALID_CONFIG},
      {{"j", 1, 3, {}, {{"min.insync.replicas", "0"}}}, ErrorCode::INVALID_CONFIG},
      {{"twice", 1, 1}, ErrorCode::INVALID_REQUEST}};
  wire::CreateTopicsRequest request;
  for (const auto& [topic, error] : cases) request.topics.push_back(topic);
  request.topics.push_back(cases.back().first);
  const auto response = kafka_->Ask(5, request);
  ASSERT_EQ(response.topics.size(), cases.size());
  for (size_t i = 0; i < cases.size(); ++i)
    EXPECT_EQ(response.topics[i].error_code, cases[i].second) << cases[i].first.name;
  EXPECT_EQ(cluster_.node(1).broker().catalogue().size(), 1u);
}

TEST_F(KafkaAdminTest, ARequestWaitsForTheNextController) {
  cluster_.node(0).Crash();
  EXPECT_EQ(Create({"t", 1, 2}).error_code, ErrorCode::NONE);
}

TEST_F(KafkaAdminTest, TwoReplicasBecomeThreeAndTheOtherPairsAreReported) {
  EXPECT_EQ(Create({"raised", 3, 2}).replication_factor, 3);
  CreateOn({1, 2});
  ASSERT_TRUE(
      cluster_
          .Ask(1, kAlterClusterSettingsCall, SettingChangeOf("kafka.raise_two_replicas", "false"))
          .ok());
  EXPECT_EQ(Create({"kept", 1, 2}).replication_factor, 2);
  const auto controller = cluster_.Ask(0, kDescribeBrokerCall, v1::DescribeBrokerRequest());
  std::vector<std::string> reported;
  for (const Condition& condition : ReadConditions(controller.value().conditions()))
    if (condition.code == ConditionCode::kTwoReplicas) reported.push_back(condition.topic);
  EXPECT_EQ(reported, (std::vector<std::string>{"t", "kept"}));
  cluster_.node(2).Crash();
  for (uint32_t i = 0; i < 3; ++i) EXPECT_TRUE(cluster_.Append("raised", i, "survives").ok());
}

TEST(KafkaSmallClusterTest, TwoBrokersGiveTwoReplicas) {
  SimCluster cluster(1, 2);
  ASSERT_TRUE(cluster.AwaitReady());
  KafkaConnection kafka(cluster.scheduler, cluster.node(1).broker().services());
  EXPECT_EQ(kafka.Ask(7, wire::CreateTopicsRequest{{{"t", 1, 2}}}).topics.at(0).replication_factor,
            2);
}

TEST_F(KafkaAdminTest, SettingsAreDescribedWithSourcesAndAltered) {
  ASSERT_EQ(Create({"t", 1, 3, {}, {{"segment.ms", "100"}, {"flush.ms", "5"}}}).error_code,
            ErrorCode::NONE);
  auto settings = Describe(2, "t");
  EXPECT_EQ(settings["segment.ms"], "100 from 1");
  EXPECT_EQ(settings["flush.ms"], "5 from 1");
  EXPECT_EQ(settings["message.timestamp.type"], "CreateTime from 5");
  EXPECT_FALSE(settings.contains("max.batch.bytes"));

  EXPECT_EQ(Change(0, "message.timestamp.type", "LogAppendTime"), ErrorCode::NONE);
  EXPECT_EQ(Change(1, "flush.ms", std::nullopt), ErrorCode::NONE);
  EXPECT_EQ(Change(2, "cleanup.policy", "compact"), ErrorCode::NONE);
  EXPECT_EQ(Change(0, "retention.ms", "soon"), ErrorCode::INVALID_CONFIG);
  EXPECT_EQ(Change(0, "retention.ms", std::nullopt), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(Change(9, "retention.ms", "1000"), ErrorCode::INVALID_REQUEST);
  settings = Describe(2, "t");
  EXPECT_EQ(settings["message.timestamp.type"], "LogAppendTime from 1");
  EXPECT_EQ(settings["flush.ms"], "9223372036854775807 from 5");
  EXPECT_EQ(settings["cleanup.policy"], "delete,compact from 1");

  const wire::AlterConfigsRequest replace{{{2, "t", {{"max.message.bytes", "2000"}}}}};
  EXPECT_EQ(kafka_->Ask(2, replace).responses.at(0).error_code, ErrorCode::NONE);
  TopicConfig expected;
  expected.max_batch_bytes = 2000;
  EXPECT_EQ(Topic("t")->config, expected);
  EXPECT_EQ(kafka_->Ask(1, wire::DescribeConfigsRequest{{{2, "missing"}}}).results.at(0).error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

TEST_F(KafkaAdminTest, OneBrokerHasNoSettingsOfItsOwnButThrottles) {
  auto settings = Describe(4, "2");
  EXPECT_EQ(settings["default.replication.factor"], "3 from 4");
  EXPECT_EQ(settings["log.cleanup.policy"], "delete from 5");
  EXPECT_TRUE(Describe(4, "1").empty());
  EXPECT_EQ(Change(0, "log.retention.ms", "1000", 4), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(Change(1, "leader.replication.throttled.rate", std::nullopt, 4), ErrorCode::NONE);
}

TEST_F(KafkaAdminTest, AReassignmentIsListedUntilItIsDoneOrCancelled) {
  CreateOn({1});
  ASSERT_TRUE(cluster_.Append("t", 0, "moves").ok());
  EXPECT_EQ(Reassign(std::nullopt), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
  EXPECT_EQ(Reassign(Ids{2, 2}), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
  EXPECT_EQ(Reassign(Ids{2, 3}, /*any_count=*/false), ErrorCode::INVALID_REPLICATION_FACTOR);
  cluster_.node(2).Crash();
  ASSERT_EQ(Reassign(Ids{2, 3}), ErrorCode::NONE);
  cluster_.scheduler.RunFor(3 * kSecond);
  const auto pending = Reassignments().topics.at(0).partitions.at(0);
  EXPECT_EQ(pending.replicas, (Ids{2, 3, 1}));
  EXPECT_EQ(pending.adding_replicas, (Ids{2, 3}));
  EXPECT_EQ(pending.removing_replicas, Ids{1});
  EXPECT_EQ(Reassign(std::nullopt), ErrorCode::NONE);
  EXPECT_EQ(ReplicasOf(0), Ids{1});
  cluster_.node(2).Start();
  ASSERT_TRUE(cluster_.AwaitReady());

  ASSERT_EQ(Reassign(Ids{1, 2, 3}), ErrorCode::NONE);
  cluster_.scheduler.RunFor(10 * kSecond);
  EXPECT_TRUE(Reassignments().topics.empty());
  EXPECT_EQ(Topic("t")->replication_factor, 3u);
  cluster_.node(0).Crash();
  EXPECT_EQ(cluster_.ReadAll("t", 0).value(), std::vector<std::string>{"moves"});
}

TEST_F(KafkaAdminTest, ElectsThePreferredLeaderAndNeverAnUncleanOne) {
  CreateOn({1, 2, 3});
  cluster_.scheduler.RunFor(kSecond);
  EXPECT_EQ(Elect(0), ErrorCode::ELECTION_NOT_NEEDED);
  EXPECT_EQ(Elect(0, -1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  ASSERT_EQ(Reassign(Ids{3, 2, 1}), ErrorCode::NONE);
  EXPECT_EQ(Elect(0), ErrorCode::NONE);
  EXPECT_EQ(cluster_.LeaderOf("t", 0), 2u);
  cluster_.node(2).Crash();
  cluster_.node(0).Crash();
  cluster_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(Elect(0), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
  EXPECT_EQ(Elect(1), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
}

TEST_F(KafkaAdminTest, TheLogDirectoryListsOnlyLocalReplicas) {
  ASSERT_EQ(Create({"t", -1, -1, {{0, {1}}, {1, {2}}}}).error_code, ErrorCode::NONE);
  ASSERT_TRUE(cluster_.Append("t", 1, std::string(10'000, 'x')).ok());
  const auto directory = kafka_->Ask(4, wire::DescribeLogDirsRequest{}).results.at(0);
  EXPECT_EQ(directory.log_dir, "data");
  EXPECT_GT(directory.usable_bytes, 0);
  ASSERT_EQ(directory.topics.size(), 1u);
  ASSERT_EQ(directory.topics[0].partitions.size(), 1u);
  EXPECT_EQ(directory.topics[0].partitions[0].partition_index, 1);
  EXPECT_GT(directory.topics[0].partitions[0].partition_size, 10'000);
}

}  // namespace
}  // namespace varve::server::kafka
