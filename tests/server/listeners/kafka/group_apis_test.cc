// The Kafka APIs of groups, through the codec, against simulated brokers.
#include <gtest/gtest.h>

#include "server/groups/consumer_blobs.h"
#include "server/kafka_protocol/wire/all.h"
#include "tests/support/server/group_cluster.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

wire::JoinGroupRequest JoinGroupOf(const std::string& member = "") {
  wire::JoinGroupRequest request;
  request.group_id = "g";
  request.member_id = member;
  request.session_timeout_ms = 20'000;
  request.rebalance_timeout_ms = 300'000;
  request.protocol_type = "consumer";
  request.protocols = {{"range", WriteSubscribedTopics({"orders"})}};
  return request;
}

wire::SyncGroupRequest SyncGroupOf(const wire::JoinGroupResponse& joined) {
  wire::SyncGroupRequest request;
  request.group_id = "g";
  request.member_id = joined.member_id;
  request.generation_id = joined.generation_id;
  request.assignments = {{joined.member_id, WriteAssignedPartitions({{"orders", {0, 1}}})}};
  return request;
}

wire::OffsetCommitRequest OffsetCommitOf(int64_t offset, const std::string& member = "",
                                         int32_t generation = -1) {
  return {"g", generation, member, {}, -1, {{"orders", {}, {{0, offset, 3, "note"}}}}};
}

wire::OffsetFetchRequest OffsetFetchOf(const std::string& topic, bool require_stable = false) {
  return {"g", {{{topic, {0}}}}, {}, require_stable};
}

class GroupApisTest : public testing::Test {
 protected:
  GroupApisTest() { sim.CreateTopic("orders", 2); }
  wire::JoinGroupResponse Form() {
    const auto joined = kafka.Ask(3, JoinGroupOf());
    EXPECT_EQ(kafka.Ask(3, SyncGroupOf(joined)).error_code, ErrorCode::NONE);
    return joined;
  }
  ErrorCode Commit(wire::OffsetCommitRequest request) {
    return kafka.Ask(9, std::move(request)).topics.at(0).partitions.at(0).error_code;
  }
  auto Fetch(wire::OffsetFetchRequest request) {
    return kafka.Ask(7, std::move(request)).topics.at(0).partitions.at(0);
  }

  SimBroker sim{1};
  KafkaConnection kafka{sim.scheduler, sim.broker().services()};
};

TEST_F(GroupApisTest, AMemberJoinsCommitsAndLeavesInEveryVersion) {
  for (int16_t version = 0; version <= 9; ++version) {
    SCOPED_TRACE(version);
    const auto within = [version](int16_t low, int16_t high) {
      return std::clamp(version, low, high);
    };
    auto joined = kafka.Ask(version, JoinGroupOf());
    EXPECT_EQ(joined.error_code, version < 4 ? ErrorCode::NONE : ErrorCode::MEMBER_ID_REQUIRED);
    EXPECT_TRUE(joined.member_id.starts_with("test-"));
    if (version >= 4) joined = kafka.Ask(version, JoinGroupOf(joined.member_id));
    ASSERT_EQ(joined.protocol_name, "range");
    const std::string& id = joined.member_id;
    EXPECT_EQ(kafka.Ask(within(0, 5), SyncGroupOf(joined)).assignment,
              SyncGroupOf(joined).assignments[0].assignment);
    const wire::HeartbeatRequest beat{"g", joined.generation_id, id, {}};
    EXPECT_EQ(kafka.Ask(within(0, 4), beat).error_code, ErrorCode::NONE);
    kafka.Ask(within(2, 9), OffsetCommitOf(version, id, joined.generation_id));
    const auto fetched = kafka.Ask(within(1, 7), OffsetFetchOf("orders")).topics.at(0).partitions;
    EXPECT_EQ(fetched.at(0).committed_offset, version);
    EXPECT_EQ(fetched.at(0).metadata, "note");
    EXPECT_EQ(fetched.at(0).committed_leader_epoch, version >= 6 ? 3 : -1);
    kafka.Ask(within(0, 5), wire::LeaveGroupRequest{"g", id, {{id, {}, {}}}});
    EXPECT_EQ(kafka.Ask(within(0, 4), beat).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
  }
}

TEST_F(GroupApisTest, AJoinWaitsForMinutesAndAClosedConnectionEvictsNobody) {
  const auto first = Form();
  auto other = std::make_unique<KafkaConnection>(sim.scheduler, sim.broker().services());
  const auto waiting = other->Send(3, JoinGroupOf());
  for (int beats = 0; beats < 12; ++beats) {
    sim.scheduler.RunFor(10 * kSecond);
    ASSERT_EQ(kafka.Ask(4, wire::HeartbeatRequest{"g", 1, first.member_id, {}}).error_code,
              ErrorCode::REBALANCE_IN_PROGRESS);
  }
  EXPECT_FALSE(other->Answered(waiting));
  other.reset();
  EXPECT_EQ(kafka.Ask(3, JoinGroupOf(first.member_id)).members.size(), 2u);
}

TEST_F(GroupApisTest, BadInputGetsTheCodesThatKafkaSends) {
  auto join = JoinGroupOf();
  join.session_timeout_ms = -5;
  EXPECT_EQ(kafka.Ask(5, join).error_code, ErrorCode::INVALID_SESSION_TIMEOUT);
  for (const std::string& name : {std::string(), std::string("caf\xe9")}) {
    join.group_id = name;
    EXPECT_EQ(kafka.Ask(5, join).error_code, ErrorCode::INVALID_GROUP_ID);
  }
  auto commit = OffsetCommitOf(1);
  commit.topics[0].partitions = {
      {0, 1, -1, std::string(4'097, 'm')}, {0, 1, -1, "\xff"}, {-1, 1, -1, {}}, {1, 8, -1, {}}};
  const auto results = kafka.Ask(9, commit).topics.at(0).partitions;
  EXPECT_EQ(results.at(0).error_code, ErrorCode::OFFSET_METADATA_TOO_LARGE);
  EXPECT_EQ(results.at(1).error_code, ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(results.at(2).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  EXPECT_EQ(results.at(3).error_code, ErrorCode::NONE);
  EXPECT_EQ(Fetch(OffsetFetchOf("nowhere")).error_code, ErrorCode::NONE);
  EXPECT_EQ(Fetch(OffsetFetchOf("orders")).committed_offset, -1);
}

TEST_F(GroupApisTest, OneFetchServesSeveralGroupsAndAnswersRepetitionsOnce) {
  ASSERT_EQ(Commit(OffsetCommitOf(7)), ErrorCode::NONE);
  wire::OffsetFetchRequest request;
  request.groups = {
      {"g", {}, -1, {}}, {"none", {}, -1, {{{"orders", {}, {1, 1}}}}}, {"g", {}, -1, {}}};
  const auto groups = kafka.Ask(9, request).groups;
  ASSERT_EQ(groups.size(), 2u);
  EXPECT_EQ(groups[0].topics.at(0).partitions.at(0).committed_offset, 7);
  ASSERT_EQ(groups[1].topics.at(0).partitions.size(), 1u);
  EXPECT_EQ(groups[1].topics[0].partitions[0].committed_offset, -1);
}

TEST_F(GroupApisTest, APendingOffsetIsUnstableOnlyForWhoRequiresAStableOne) {
  ASSERT_EQ(Commit(OffsetCommitOf(1)), ErrorCode::NONE);
  wire::InitProducerIdRequest init;
  init.transactional_id = "x";
  init.transaction_timeout_ms = 60'000;
  const auto producer = kafka.Ask(4, init);
  wire::TxnOffsetCommitRequest commit{
      "x", "g", producer.producer_id,          producer.producer_epoch, -1,
      "",  {},  {{"orders", {{0, 5, -1, {}}}}}};
  const auto send = [&] { return kafka.Ask(3, commit).topics.at(0).partitions.at(0).error_code; };
  EXPECT_EQ(send(), ErrorCode::INVALID_TXN_STATE) << "the group was not added";
  int64_t committed = 1;
  for (const bool commits : {true, false, true}) {
    const wire::AddOffsetsToTxnRequest add{"x", producer.producer_id, producer.producer_epoch, "g"};
    ASSERT_EQ(kafka.Ask(3, add).error_code, ErrorCode::NONE);
    const int64_t offset = ++commit.topics[0].partitions[0].committed_offset;
    ASSERT_EQ(send(), ErrorCode::NONE);
    EXPECT_EQ(Fetch(OffsetFetchOf("orders")).committed_offset, committed);
    EXPECT_EQ(Fetch(OffsetFetchOf("orders", true)).error_code, ErrorCode::UNSTABLE_OFFSET_COMMIT);
    const wire::EndTxnRequest end{"x", producer.producer_id, producer.producer_epoch, commits};
    ASSERT_EQ(kafka.Ask(3, end).error_code, ErrorCode::NONE);
    sim.scheduler.RunFor(kSecond);
    if (commits) committed = offset;
    EXPECT_EQ(Fetch(OffsetFetchOf("orders", true)).committed_offset, committed);
  }
}

TEST_F(GroupApisTest, AClassicGroupIsListedDescribedAndDeleted) {
  const auto joined = Form();
  ASSERT_EQ(Commit(OffsetCommitOf(0, joined.member_id, 1)), ErrorCode::NONE);
  const auto listed = kafka.Ask(5, wire::ListGroupsRequest{{"STABLE"}, {"Classic"}}).groups;
  ASSERT_EQ(listed.size(), 1u);
  EXPECT_EQ(listed[0].protocol_type, "consumer");
  EXPECT_TRUE(kafka.Ask(5, wire::ListGroupsRequest{{"Dead"}, {}}).groups.empty());
  const auto described = kafka.Ask(5, wire::DescribeGroupsRequest{{"g", "none"}, false}).groups;
  EXPECT_EQ(described.at(0).protocol_data, "range");
  EXPECT_EQ(described[0].members.at(0).client_host, "/127.0.0.1");
  EXPECT_EQ(described[0].members[0].member_metadata, JoinGroupOf().protocols[0].metadata);
  EXPECT_EQ(described.at(1).group_state, "Dead");
  EXPECT_EQ(described[1].error_code, ErrorCode::NONE);
  EXPECT_EQ(kafka.Ask(1, wire::ConsumerGroupDescribeRequest{{"g"}, false}).groups.at(0).error_code,
            ErrorCode::GROUP_ID_NOT_FOUND);

  const wire::OffsetDeleteRequest forget{"g", {{"orders", {{0}}}}};
  const wire::DeleteGroupsRequest remove{{"g"}};
  EXPECT_EQ(kafka.Ask(0, forget).topics.at(0).partitions.at(0).error_code,
            ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
  EXPECT_EQ(kafka.Ask(2, remove).results.at(0).error_code, ErrorCode::NON_EMPTY_GROUP);
  kafka.Ask(1, wire::LeaveGroupRequest{"g", joined.member_id, {}});
  EXPECT_EQ(kafka.Ask(0, forget).topics.at(0).partitions.at(0).error_code, ErrorCode::NONE);
  EXPECT_EQ(Fetch(OffsetFetchOf("orders")).committed_offset, -1);
  EXPECT_EQ(kafka.Ask(2, remove).results.at(0).error_code, ErrorCode::NONE);
  EXPECT_EQ(kafka.Ask(0, forget).error_code, ErrorCode::GROUP_ID_NOT_FOUND);
}

TEST_F(GroupApisTest, TheNativeDescriptionShowsAClassicGroupWithItsLag) {
  const auto joined = Form();
  sim.Append("orders", 1, "unread");
  const auto group = AskGroups(sim.scheduler, sim.broker().groups(), &GroupService::DescribeGroup,
                               DescribeGroupRequest{"g", {}});
  ASSERT_TRUE(group.ok()) << group.status();
  EXPECT_EQ(group->summary.type, GroupType::kClassic);
  EXPECT_EQ(group->members.at(0).subscription.topics, std::set<std::string>{"orders"});
  EXPECT_EQ(group->members[0].assigned.at(0).partitions.size(), 2u);
  EXPECT_EQ(group->partitions.at(1).member, joined.member_id);
  EXPECT_EQ(group->partitions[1].lag_records, 1);
}

TEST_F(GroupApisTest, AMemberOfTheConsumerProtocolIsAssignedAndDescribed) {
  wire::ConsumerGroupHeartbeatRequest beat;
  beat.group_id = "g";
  beat.member_id = "m";
  beat.rebalance_timeout_ms = 60'000;
  beat.subscribed_topic_regex = "ord(";
  EXPECT_EQ(kafka.Ask(1, beat).error_code, ErrorCode::INVALID_REGULAR_EXPRESSION);
  beat.subscribed_topic_regex = "ord.*";
  const auto joined = kafka.Ask(1, beat);
  ASSERT_TRUE(joined.assignment.has_value());
  EXPECT_EQ(joined.assignment->topic_partitions.at(0).partitions, (std::vector<int32_t>{0, 1}));
  EXPECT_EQ(Commit(OffsetCommitOf(4, "m", joined.member_epoch)), ErrorCode::NONE);
  EXPECT_EQ(Commit(OffsetCommitOf(4, "m", joined.member_epoch + 1)), ErrorCode::STALE_MEMBER_EPOCH);
  const auto group = kafka.Ask(1, wire::ConsumerGroupDescribeRequest{{"g"}, false}).groups.at(0);
  EXPECT_EQ(group.group_state, "Stable");
  EXPECT_EQ(group.members.at(0).assignment.topic_partitions.at(0).topic_name, "orders");
  const auto classic = kafka.Ask(5, wire::DescribeGroupsRequest{{"g"}, false}).groups.at(0);
  EXPECT_EQ(ReadAssignedPartitions(classic.members.at(0).member_assignment),
            (PartitionsByTopic{{"orders", {0, 1}}}));
  EXPECT_EQ(kafka.Ask(5, wire::ListGroupsRequest{}).groups.at(0).group_type, "consumer");
  auto worker = JoinGroupOf();
  worker.protocol_type = "connect";
  EXPECT_EQ(kafka.Ask(3, worker).error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
}

class GroupApisClusterTest : public GroupCluster {
 protected:
  GroupApisClusterTest() { Committed(0); }  // creates the coordinators
  std::unique_ptr<KafkaConnection> Connect(size_t node) {
    return std::make_unique<KafkaConnection>(cluster.scheduler,
                                             cluster.node(node).broker().services());
  }
};

TEST_F(GroupApisClusterTest, AMemberGoesOnInItsGenerationWhenTheCoordinatorDies) {
  const size_t first = Coordinator();
  const auto joined = Connect(first)->Ask(3, JoinGroupOf());
  ASSERT_EQ(Connect(first)->Ask(3, SyncGroupOf(joined)).error_code, ErrorCode::NONE);
  const wire::HeartbeatRequest beat{"g", joined.generation_id, joined.member_id, {}};
  EXPECT_EQ(Connect((first + 1) % 3)->Ask(4, beat).error_code, ErrorCode::NOT_COORDINATOR);
  cluster.node(first).Crash();
  cluster.scheduler.RunFor(8 * kSecond);
  const auto kafka = Connect(Coordinator());
  EXPECT_EQ(kafka->Ask(4, beat).error_code, ErrorCode::NONE);
  kafka->Ask(9, OffsetCommitOf(12, joined.member_id, joined.generation_id));
  EXPECT_EQ(Committed(0), Offset(12));
}

TEST_F(GroupApisClusterTest, AWaitingJoinIsSentToTheNextCoordinator) {
  const size_t first = Coordinator();
  const auto kafka = Connect(first);
  kafka->Ask(3, SyncGroupOf(kafka->Ask(3, JoinGroupOf())));
  const auto waiting = kafka->Send(3, JoinGroupOf());
  cluster.scheduler.RunFor(kSecond);
  ASSERT_FALSE(kafka->Answered(waiting));
  MoveCoordinator((first + 1) % 3);
  const ErrorCode code = kafka->Await(waiting, kSecond).error_code;
  EXPECT_TRUE(code == ErrorCode::NOT_COORDINATOR || code == ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

}  // namespace
}  // namespace varve::server::kafka
