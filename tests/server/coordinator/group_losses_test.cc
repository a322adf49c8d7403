// Records that are deleted before a group has read them, on three brokers that nobody scrapes.
#include <gtest/gtest.h>

#include "server/api/broker_metrics.h"
#include "server/api/kafka_group_service.h"
#include "tests/support/recorded_events.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

class GroupLossesTest : public TransactionClusterTest {
 protected:
  void SetUp() override {
    SimNodeOptions options{.last_transaction_epoch = 2};
    options.event_log = &events_;
    cluster_ = std::make_unique<SimCluster>(17, 3, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    ASSERT_TRUE(cluster_->CreateTopic("a", 1, 3).ok());
  }
  void TearDown() override { cluster_.reset(); }

  void Fill(int records) {
    for (int i = 0; i < records; ++i) ASSERT_TRUE(cluster_->Append("a", 0, "x").ok());
  }
  void Commit(int64_t offset) { ASSERT_TRUE(CommitOffset(offset, std::nullopt).ok()); }
  void Trim(std::optional<int64_t> before) {
    const auto request = TrimRequestOf("a", before ? std::optional(Offset(*before)) : std::nullopt);
    const auto reply = cluster_->Ask(Leader("a", 0), kDeleteRecordsCall, request);
    ASSERT_EQ(ItemStatusOf(reply), absl::OkStatus());
  }
  void ReadDeleted(int64_t offset) {
    FetchRequest request;
    request.partitions.push_back({"a", PartitionId(0), Offset(offset), 0});
    const auto reply = cluster_->Ask(Leader("a", 0), &BrokerService::Fetch, request);
    ASSERT_TRUE(reply.ok());
    ASSERT_EQ(ReasonOf(reply->results.at(0).status), Reason::OFFSET_OUT_OF_RANGE);
  }
  void Join() {
    HeartbeatRequest request;
    request.group = "g";
    request.member = "m";
    request.session = 1;
    request.subscription = Subscription{.topics = {"a"},
                                        .pattern = "",
                                        .session_timeout = 600 * kSecond,
                                        .progress_timeout = 600 * kSecond};
    ASSERT_TRUE(AskAny<HeartbeatReply>(&Broker::groups, &GroupService::Heartbeat, request).ok());
  }
  void AwaitPass() { cluster_->scheduler.RunFor(12 * kSecond); }

  size_t Leader(std::string_view topic, uint32_t partition) {
    const auto leader = [&] { return cluster_->LeaderOf(std::string(topic), partition); };
    for (int i = 0; i < 200 && !leader(); ++i) cluster_->scheduler.RunFor(50 * kMillisecond);
    return leader().value();
  }
  size_t Coordinator() { return Leader(kGroupsTopic, PartitionForKey("g", kGroupsPartitions)); }
  void Restart(size_t node) {
    cluster_->node(node).Crash();
    cluster_->scheduler.RunFor(5 * kSecond);
    cluster_->node(node).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  // The counter of the group's coordinator, when it has had time to count.
  uint64_t Lost() {
    AwaitPass();
    Broker& broker = cluster_->node(Coordinator()).broker();
    size_t answers = 0;
    const size_t coordinators =
        broker.group_survey().Look([&](uint32_t, const std::vector<GroupSight>&) { ++answers; });
    EXPECT_TRUE(cluster_->scheduler.RunUntil([&] { return answers == coordinators; }, kSecond));
    return broker.metrics().groups.Of("g")->records_lost.value();
  }
  Index StoredEntries() {
    Index last;
    cluster_->OnReplica(Coordinator(),
                        kFirstGroupsPartition + PartitionForKey("g", kGroupsPartitions),
                        [&](Partition* replica) { last = replica->commit_index(); });
    return last;
  }

  RecordedEvents events_;
};

TEST_F(GroupLossesTest, AGroupWithoutACommitLosesWhatItHasNotRead) {
  Fill(10);
  Trim(2);
  Join();
  AwaitPass();
  Trim(7);
  EXPECT_EQ(Lost(), 5u);
}

TEST_F(GroupLossesTest, TheStartOfAKafkaMemberThatNeverFetchesIsEstimatedAndReportedOnce) {
  Fill(4);
  cluster_->scheduler.RunFor(kSecond);
  ConsumerHeartbeatRequest request;
  request.group = "g";
  request.client_id = "idle";
  request.rebalance_timeout = 600 * kSecond;
  request.topics = std::set<std::string>{"a"};
  request.owned.emplace();
  for (int i = 0; i < 12; ++i) {
    const auto reply = AskAny<ConsumerHeartbeatReply>(
        &Broker::kafka_groups, &KafkaGroupService::ConsumerHeartbeat, request);
    ASSERT_EQ(reply.status(), absl::OkStatus());
    request.id.member = reply->member;
    request.epoch = reply->epoch;
    if (reply->assignment)
      request.owned.emplace(reply->assignment->begin(), reply->assignment->end());
    cluster_->scheduler.RunFor(5 * kSecond);
    if (i == 1) Fill(6);
  }
  const std::vector<Event> events = events_.Named("group_start_estimated");
  ASSERT_EQ(events.size(), 1u);
  EXPECT_EQ(events[0].subject.name, "g");
  EXPECT_EQ(events[0].details, (std::vector<EventField>{{"source", "a/0"}, {"offset", "4"}}));
  Trim(7);
  EXPECT_EQ(Lost(), 3u);
}

TEST_F(GroupLossesTest, ANativeMemberThatLeavesEarlyWithoutACommitStillOwesItsRecords) {
  Fill(10);
  Join();
  AwaitPass();
  const LeaveGroupRequest leave{"g", "m", 1, {}};
  ASSERT_TRUE(AskAny<LeaveGroupReply>(&Broker::groups, &GroupService::LeaveGroup, leave).ok());
  Trim(7);
  EXPECT_EQ(Lost(), 7u);
}

TEST_F(GroupLossesTest, ALossIsCountedOnceWhenTheCoordinatorDiesBeforeOrAfterIt) {
  Fill(10);
  Commit(1);
  Trim(5);
  Restart(Coordinator());
  EXPECT_EQ(Lost(), 4u);
  Restart(Coordinator());
  EXPECT_EQ(Lost(), 4u);
}

TEST_F(GroupLossesTest, AGroupWithoutMembersReportsOneLossAndTheRestWhenItReturns) {
  Fill(20);
  Commit(1);
  Trim(5);
  EXPECT_EQ(Lost(), 4u);
  Trim(10);
  Restart(Coordinator());
  EXPECT_EQ(Lost(), 4u);
  Commit(20);
  EXPECT_EQ(Lost(), 9u);
}

TEST_F(GroupLossesTest, AGroupThatSkipsAndCommitsAtOnceHasLostRecords) {
  Fill(20);
  Commit(3);
  AwaitPass();
  Trim(10);
  ReadDeleted(3);
  Commit(12);
  Commit(20);
  EXPECT_EQ(Lost(), 7u);
}

TEST_F(GroupLossesTest, EverySkipBetweenTwoPassesCountsEvenBesideLongerCommits) {
  Fill(60);
  Commit(1);
  AwaitPass();
  int64_t offset = 1;
  for (int skip = 0; skip < 3; ++skip) {
    Commit(offset += 10);
    cluster_->scheduler.RunFor(400 * kMillisecond);
    Trim(offset + 2);
    ReadDeleted(offset);
    Commit(offset += 3);
    cluster_->scheduler.RunFor(400 * kMillisecond);
  }
  EXPECT_EQ(Lost(), 6u);
}

TEST_F(GroupLossesTest, AGroupThatCommittedInTimeDoesNotGetTheLossOfAnother) {
  Fill(20);
  Commit(3);
  AwaitPass();
  Commit(15);
  cluster_->scheduler.RunFor(500 * kMillisecond);
  Trim(10);
  ReadDeleted(3);
  Commit(20);
  EXPECT_EQ(Lost(), 0u);
}

TEST_F(GroupLossesTest, MarkersAndAbortedRecordsAreNoLoss) {
  Fill(1);
  Commit(1);
  const auto producer = Open("t");
  ASSERT_TRUE(producer.ok());
  ASSERT_TRUE(Send("t", *producer, "a", "aborted").ok());
  ASSERT_TRUE(End("t", *producer, /*commit=*/false).ok());
  AwaitPass();
  Trim(std::nullopt);
  Restart(Coordinator());
  EXPECT_EQ(Lost(), 0u);
  Fill(2);
  Trim(std::nullopt);
  EXPECT_EQ(Lost(), 2u);
}

TEST_F(GroupLossesTest, AGroupThatIsRewoundLosesTheRecordsThatItHasToReadAgain) {
  Fill(10);
  Commit(1);
  Trim(2);
  EXPECT_EQ(Lost(), 1u);
  Commit(10);
  AwaitPass();
  Commit(4);
  Trim(7);
  EXPECT_EQ(Lost(), 4u);
}

TEST_F(GroupLossesTest, NothingIsWrittenWhileNothingIsLost) {
  Fill(10);
  Commit(4);
  Join();
  AwaitPass();
  const Index before = StoredEntries();
  Fill(5);
  Trim(4);
  cluster_->scheduler.RunFor(120 * kSecond);
  EXPECT_EQ(StoredEntries(), before);
}

TEST_F(GroupLossesTest, CountingBeginsWhenTheClusterReachesLevel12) {
  cluster_ = std::make_unique<SimCluster>(17, 3, SimNodeOptions{.max_feature_level = 11});
  ASSERT_TRUE(cluster_->AwaitReady());
  ASSERT_TRUE(cluster_->CreateTopic("a", 1, 3).ok());
  Fill(10);
  Commit(1);
  const Index before = StoredEntries();
  Trim(5);
  EXPECT_EQ(Lost(), 0u);
  EXPECT_EQ(StoredEntries(), before);
  for (size_t node = 0; node < 3; ++node) {
    cluster_->node(node).SetMaxFeatureLevel(kMaxFeatureLevel);
    Restart(node);
  }
  EXPECT_EQ(Lost(), 4u);
}

}  // namespace
}  // namespace varve::server
