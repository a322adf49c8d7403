// Kafka's rules for committed offsets, the expiry of groups, and the offsets of deleted topics.
#include <gtest/gtest.h>

#include "server/groups/group_state.h"
#include "server/groups/reading_position.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace {

class KafkaOffsetsTest : public testing::Test, protected ClassicHost {
 protected:
  void FormAlone(const ClassicJoinRequest& request = JoinOf()) {
    Join(request);
    Wait(kSecond);
    Sync(m1, 1);
  }
  void End(const OffsetTransaction& transaction, bool commit, uint64_t decision = UINT64_MAX) {
    const auto outcome = commit ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted;
    EXPECT_TRUE(core->EndTransaction(times, transaction.pair, outcome, SIZE_MAX, decision));
    Fold();
  }
  Reason DeleteOffset(TopicPartition partition) {
    const auto results = core->DeleteOffsets("g", {partition});
    Fold();
    return ReasonOf(results.ok() ? results->front() : results.status());
  }
  void CommitNatively(TopicPartition partition) {
    ASSERT_TRUE(core->Commit(times, {"g", "", 0, {}, 0, {{partition, Offset(1), "", 0}}}).ok());
    Fold();
  }
  // Lets `time` pass, and then one more pass of the expiry, which knows the logs' starts.
  void WaitWithLogStart(Nanos time, int64_t start) {
    Wait(time);
    for (const TopicPartition& partition : std::set(core->wanted_log_starts()))
      core->NoteLogStart(partition, Offset(start));
    Wait(kExpiryInterval);
  }
  // The topic is deleted while no coordinator is at work.
  void DeleteTopicUnseen() {
    auto next = std::make_shared<TopicTable>(*table);
    ++next->revision;
    next->topics.clear();
    next->partitions.clear();
    table = std::move(next);
    Failover();
  }

  static constexpr Nanos kDay = 86'400 * kSecond;
  const KafkaMemberId m1{"m1", ""};
  const OffsetTransaction x{"x", {1, 0}}, y{"y", {2, 0}};
  const TopicPartition p = At(1, 0);
};

TEST_F(KafkaOffsetsTest, WithoutAMemberOnlyTransactionsCommitToAGroupWithMembers) {
  EXPECT_EQ(Commit(m1, 1, p, 1), Reason::ILLEGAL_GENERATION);
  EXPECT_EQ(Commit({}, -1, p, 1), Reason::OK);
  FormAlone();
  EXPECT_EQ(Commit({}, -1, p, 2), Reason::UNKNOWN_MEMBER);
  EXPECT_EQ(Commit(m1, 1, p, 3), Reason::OK) << "it need not hold the partition";
  EXPECT_EQ(Commit(m1, 0, p, 4, x), Reason::ILLEGAL_GENERATION);
  EXPECT_EQ(Commit({}, -1, p, 5, x), Reason::OK);
  EXPECT_EQ(Committed(p), 3);
  End(x, true);
  EXPECT_EQ(Committed(p), 5);
}

TEST_F(KafkaOffsetsTest, APlainCommitWinsOverAnEarlierTransaction) {
  ASSERT_EQ(Commit({}, -1, p, 5, x), Reason::OK);
  ASSERT_EQ(Commit({}, -1, p, 3), Reason::OK);
  Failover();
  End(x, true);
  EXPECT_EQ(Committed(p), 3);
}

TEST_F(KafkaOffsetsTest, OfTwoTransactionsTheLaterWriteThatCommitsWins) {
  for (int variant = 0; variant < 8; ++variant) {
    const bool x_commits = variant & 1, y_commits = variant & 2, x_ends_first = variant & 4;
    ASSERT_EQ(Commit({}, -1, p, 0), Reason::OK);
    ASSERT_EQ(Commit({}, -1, p, 1, x), Reason::OK);
    ASSERT_EQ(Commit({}, -1, p, 2, y), Reason::OK);
    Failover();
    if (x_ends_first) End(x, x_commits);
    End(y, y_commits);
    Failover();
    if (!x_ends_first) End(x, x_commits);
    EXPECT_EQ(Committed(p), y_commits ? 2 : x_commits ? 1 : 0) << variant;
    EXPECT_TRUE(group().pending.empty());
  }
}

TEST_F(KafkaOffsetsTest, StackedOffsetsAreBounded) {
  int64_t producer = 0;
  while (Commit({}, -1, p, 1, OffsetTransaction{std::string(249, 'x'), {++producer, 0}}) ==
         Reason::OK)
    ASSERT_LT(producer, 1'000);
  EXPECT_GT(producer, 100);
  EXPECT_LE(PendingOffsetValue(group().pending.at(p)).size(), kMaxStackedOffsetBytes);
}

TEST_F(KafkaOffsetsTest, ALateMarkerDoesNotEndTheNextTransactionOfAClassicProducer) {
  ASSERT_EQ(Commit({}, -1, p, 1, OffsetTransaction{"x", x.pair, 1}), Reason::OK);
  End(x, true, 1);
  ASSERT_EQ(Commit({}, -1, p, 2, OffsetTransaction{"x", x.pair, 2}), Reason::OK);
  Failover();
  End(x, true, 1);
  EXPECT_EQ(Committed(p), 1);
  End(x, false, 2);
  EXPECT_EQ(Committed(p), 1);
  EXPECT_TRUE(group().pending.empty());
}

TEST_F(KafkaOffsetsTest, AnOffsetIsDeletedUnlessAMemberSubscribesToItsTopic) {
  SetTopic(2, 1);
  EXPECT_EQ(DeleteOffset(p), Reason::UNKNOWN_GROUP);
  FormAlone();
  for (const TopicPartition partition : {p, At(2, 0)}) Commit(m1, 1, partition, 7);
  EXPECT_EQ(DeleteOffset(p), Reason::GROUP_SUBSCRIBED_TO_TOPIC);
  EXPECT_EQ(DeleteOffset(At(2, 0)), Reason::OK);
  Failover();
  EXPECT_EQ(Committed(p), 7);
  EXPECT_EQ(Committed(At(2, 0)), -1);
  Leave(m1);
  ClassicJoinRequest other = JoinOf();
  other.protocol_type = "connect";
  Join(other);
  EXPECT_EQ(DeleteOffset(p), Reason::GROUP_NOT_EMPTY);
}

TEST_F(KafkaOffsetsTest, AKafkaGroupStaysForAWeekAfterItsLastMemberAndCommit) {
  FormAlone();
  Commit(m1, 1, p, 7);
  times.wall = times.wall + 30 * kDay / kMillisecond;
  Wait(kSecond);
  Leave(m1);
  WaitWithLogStart(6 * kDay, 100);
  Failover();
  ASSERT_EQ(Commit({}, -1, At(1, 1), 1), Reason::OK);
  WaitWithLogStart(6 * kDay, 100);
  EXPECT_EQ(Committed(p), 7);
  clock_is_trusted = false;
  WaitWithLogStart(2 * kDay, 100);
  EXPECT_EQ(Committed(At(1, 1)), 1);
  clock_is_trusted = true;
  WaitWithLogStart(kExpiryInterval, 100);
  EXPECT_EQ(core->Find("g"), nullptr);
  EXPECT_EQ(fold.size(), 1u);
}

TEST_F(KafkaOffsetsTest, AKafkaGroupStaysUntilTheLogsHavePassedAllItsOffsets) {
  Commit({}, -1, p, 7);
  Commit({}, -1, At(1, 1), 9);
  Wait(400 * kDay);
  Wait(kExpiryInterval);
  EXPECT_EQ(Committed(p), 7) << "no leader has answered";
  for (const int64_t start : {0, 8, 9}) {
    WaitWithLogStart(30 * kDay, start);
    EXPECT_EQ(Committed(p), 7) << start;
    EXPECT_EQ(Committed(At(1, 1)), 9) << start;
  }
  WaitWithLogStart(kExpiryInterval, 10);
  EXPECT_EQ(core->Find("g"), nullptr);
}

TEST_F(KafkaOffsetsTest, OffsetsOfATopicThatTheMembersHaveLeftStayAndCountAsLag) {
  SetTopic(2, 1);
  FormAlone();
  for (const TopicPartition& one : {p, At(2, 0)}) Commit(m1, 1, one, 7);
  times.wall = times.wall + 30 * kDay / kMillisecond;
  Failover();
  Wait(kSecond);
  EXPECT_EQ(ReadingPositionsOf(*core, "g", group()).at(At(2, 0)).offset, Offset(7));
}

TEST_F(KafkaOffsetsTest, ATopicIsGivenUpUnlessAMemberSubscribesToIt) {
  SetTopic(2, 2);
  EXPECT_EQ(ReasonOf(core->GiveUpTopic("g", TopicOf(2)).status()), Reason::UNKNOWN_GROUP);
  FormAlone();
  for (const TopicPartition& one : {p, At(2, 0), At(2, 1)}) Commit(m1, 1, one, 7);
  EXPECT_EQ(ReasonOf(core->GiveUpTopic("g", TopicOf(1)).status()),
            Reason::GROUP_SUBSCRIBED_TO_TOPIC);
  for (const bool dry_run : {true, false}) {
    EXPECT_EQ(core->GiveUpTopic("g", TopicOf(2), dry_run).value_or(0), 2u);
    Fold();
    Failover();
  }
  EXPECT_EQ(Committed(p), 7);
  EXPECT_FALSE(ReadingPositionsOf(*core, "g", group()).contains(At(2, 0)));
}

TEST_F(KafkaOffsetsTest, AKafkaGroupWithoutOffsetsExpiresInMinutes) {
  FormAlone();
  Leave(m1);
  Wait(500 * kSecond);
  EXPECT_NE(core->Find("g"), nullptr);
  Wait(200 * kSecond);
  EXPECT_EQ(core->Find("g"), nullptr);
}

TEST_F(KafkaOffsetsTest, AGroupThatANativeClientHasUsedNeverExpires) {
  Commit({}, -1, p, 7);
  CommitNatively(At(1, 1));
  Failover();
  FormAlone();
  Leave(m1);
  Wait(400 * kDay);
  EXPECT_EQ(Committed(p), 7);
}

TEST_F(KafkaOffsetsTest, OffsetsGoWithTheirTopic) {
  SetTopic(2, 1);
  CommitNatively(p);
  const size_t stored = fold.size();
  CommitNatively(At(2, 0));
  EXPECT_NE(group().offsets.at(p).metadata_index, Index{});
  SetTopic(2, 0);
  EXPECT_EQ(fold.size(), stored);
  EXPECT_EQ(Committed(p), 1);
}

TEST_F(KafkaOffsetsTest, OffsetsGoWithATopicThatWasDeletedBeforeTheCoordinatorBegan) {
  CommitNatively(p);
  Commit({}, -1, At(1, 1), 1, x);
  DeleteTopicUnseen();
  End(x, true);
  EXPECT_EQ(fold.size(), 2u) << "the coordinator and the group";
}

TEST_F(KafkaOffsetsTest, ACoordinatorThatHasNotHeardOfATopicKeepsItsOffsets) {
  const auto older = table;
  SetTopic(2, 1);
  CommitNatively(At(2, 0));
  ASSERT_TRUE(Failover(older).ok());
  EXPECT_EQ(Committed(At(2, 0)), 1);
  EXPECT_EQ(ReasonOf(core->CheckOffsetsReadable(group())), Reason::STARTING);
  core->SetTopics(times.now, table);
  EXPECT_TRUE(core->CheckOffsetsReadable(group()).ok());
}

}  // namespace
}  // namespace varve::server
