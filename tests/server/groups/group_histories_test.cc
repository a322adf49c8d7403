// What becomes of a group's offsets and members when their partition begins a new history.
#include "server/groups/group_histories.h"

#include <gtest/gtest.h>

#include "server/groups/group_state.h"
#include "server/groups/share_windows.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace {

class GroupHistoriesTest : public testing::Test, protected ClassicHost {
 protected:
  GroupHistoriesTest() {
    auto next = std::make_shared<TopicTable>(*table);
    next->history = [this](const TopicPartition&) { return log; };
    table = std::move(next);
    SetFeatureLevel(kOffsetHistoryFeatureLevel);
  }
  void Recover() {
    log = {.leader = Term(500'001), .first = Term(500'000), .recovery = Term(500'000)};
  }
  // What the coordinator does before it answers a request for offsets.
  void Check(int64_t epoch_end, int64_t high_watermark, const UnusedOffsets& gaps = {}) {
    GroupHistories histories(*core, g);
    histories.ReviewAndStore(times.now);
    for (const HistoryQuestion& question : histories.Questions(std::nullopt)) {
      asked.push_back(question.epoch);
      histories.Apply(times.wall, question, {Offset(epoch_end), Offset(high_watermark), gaps});
    }
    Fold();
  }
  int32_t JoinAlone(const KafkaMemberId& id) {
    const ClassicTicket joined = Join(JoinOf());
    Wait(kSecond);
    const int32_t generation = Joined(joined).generation;
    Sync(id, generation, {{id.member, WriteAssignedPartitions({{"t1", {0}}})}});
    return generation;
  }
  [[nodiscard]] bool IsChecked() const {
    return group().offsets.at(p).history.check == OffsetCheck::kNone;
  }

  LogHistory log{.leader = Term(3)};
  std::vector<Term> asked;
  const std::string g = "g";
  const KafkaMemberId m1{"m1", ""}, m2{"m2", ""};
  const TopicPartition p = At(1, 0);
};

TEST_F(GroupHistoriesTest, ElectionsMoveNothingAndRemoveNobody) {
  const int32_t generation = JoinAlone(m1);
  ASSERT_EQ(Commit(m1, generation, p, 100), Reason::OK);
  log.leader = Term(900);
  Check(0, 0);
  EXPECT_TRUE(asked.empty());
  EXPECT_EQ(Commit(m1, generation, p, 1'000'000), Reason::OK) << "even beyond the end, as on Kafka";
  EXPECT_TRUE(IsChecked());
}

TEST_F(GroupHistoriesTest, OnlyOffsetsBeyondTheEndMoveThoughTheLogHasGrownPastThem) {
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  ASSERT_EQ(Commit({}, -1, At(1, 1), 30), Reason::OK);
  Recover();
  Failover();
  Check(40, 150);
  Failover();
  EXPECT_EQ(Committed(p), 40);
  EXPECT_EQ(Committed(At(1, 1)), 30);
  Check(0, 0);
  EXPECT_EQ(asked, std::vector(2, Term(3))) << "each is checked once";
}

TEST_F(GroupHistoriesTest, AnOffsetWaitsForALeaderAndOutlastsAFailoverMeanwhile) {
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  Recover();
  log.leader = {};
  Check(0, 0);
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  Failover();
  EXPECT_FALSE(IsChecked());
  Recover();
  Check(40, 150);
  EXPECT_TRUE(IsChecked());
  EXPECT_EQ(Committed(p), 40);
}

TEST_F(GroupHistoriesTest, SkippedTermsShowARecoveryThatTheMetadataLacks) {
  const int32_t generation = JoinAlone(m1);
  ASSERT_EQ(Commit(m1, generation, p, 100), Reason::OK);
  log.leader = Term(3 + LogHistory::kTermsSkippedByRecovery);
  EXPECT_EQ(Commit(m1, generation, p, 120), Reason::UNKNOWN_MEMBER);
  Check(40, 150);
  EXPECT_EQ(Committed(p), 40);
}

TEST_F(GroupHistoriesTest, AMemberThatJoinsAfterTheRecoveryStays) {
  ASSERT_EQ(Commit(m1, JoinAlone(m1), p, 100), Reason::OK);
  Recover();
  const int32_t generation = JoinAlone(m2);
  Check(0, 150);
  EXPECT_EQ(group().member_count(), 1u);
  EXPECT_EQ(Commit(m2, generation, p, 100), Reason::OK);
  Check(0, 150);
  EXPECT_EQ(Committed(p), 100) << "it has read as many new records";
  EXPECT_EQ(Commit(m2, generation, p, 160), Reason::OK);
  EXPECT_TRUE(IsChecked());
}

TEST_F(GroupHistoriesTest, AMemberOfTheConsumerProtocolIsRemovedBeforeItsFirstCommit) {
  GroupClient member(*this, "m");
  member.beat.consumer.emplace();
  ASSERT_EQ(member.BeatReason(), Reason::OK);
  Check(0, 100);
  Recover();
  EXPECT_EQ(Commit({"m", ""}, static_cast<int32_t>(member.beat.epoch.value()), p, 100),
            Reason::UNKNOWN_MEMBER);
}

TEST_F(GroupHistoriesTest, AFormerOffsetThatIsCommittedAgainMovesAgain) {
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  Recover();
  Check(40, 40);
  for (const auto& [offset, high_watermark] : {std::pair(110, 60), std::pair(110, 150)}) {
    ASSERT_EQ(Commit({}, -1, p, offset), Reason::OK);
    Failover();
    Check(40, high_watermark);
    EXPECT_EQ(Committed(p), 40) << high_watermark;
  }
  ASSERT_EQ(Commit({}, -1, p, 70), Reason::OK);
  Check(40, 150);
  ASSERT_EQ(Commit({}, -1, p, 110), Reason::OK);
  Check(40, 150);
  EXPECT_EQ(Committed(p), 110);
}

TEST_F(GroupHistoriesTest, AResetEndsTheDoubt) {
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  Recover();
  ASSERT_TRUE(core->Reset(times, g, {{p, Offset(100), "", 0}}).ok());
  Check(40, 150);
  EXPECT_EQ(Committed(p), 100);
}

TEST_F(GroupHistoriesTest, TheOffsetOfATransactionThatWasOpenMovesToo) {
  const OffsetTransaction x{"x", {1, 0}};
  ASSERT_EQ(Commit({}, -1, p, 100, x), Reason::OK);
  Recover();
  Failover();
  ASSERT_TRUE(core->EndTransaction(times, x.pair, TransactionOutcome::kCommitted));
  Check(40, 150);
  EXPECT_EQ(Committed(p), 40);
}

TEST_F(GroupHistoriesTest, APromotionRemovesNobodyAndLeavesAGroupBehindTheGap) {
  const int32_t generation = JoinAlone(m1);
  ASSERT_EQ(Commit(m1, generation, p, 1'040), Reason::OK);
  log = {.leader = Term(500'001), .first = Term(500'000)};
  UnusedOffsets gaps;
  gaps.Add({Offset(40), Offset(1'040)});
  Check(40, 40, gaps);
  EXPECT_EQ(Committed(p), 1'040);
  EXPECT_EQ(Beat(m1, generation), Reason::OK);
}

TEST_F(GroupHistoriesTest, AShareGroupWithoutMembersMovesOnce) {
  ASSERT_TRUE(ShareWindows(*core, g).Alter(times, {{p, Offset(100), "", 3}}).ok());
  Recover();
  Check(40, 150);
  Check(0, 150);
  EXPECT_EQ(group().windows.at(p).progress.start, Offset(40));
}

TEST_F(GroupHistoriesTest, EpochsAreKeptInMemoryUntilTheFeatureLevelAllowsThem) {
  const auto stored_epoch = [this] {
    const std::string key = EncodeGroupKey({GroupEntity::kOffset, group().id, {}, p});
    return ReadOffsetValue(fold.at(key))->history.epoch;
  };
  SetFeatureLevel(kOffsetHistoryFeatureLevel - 1);
  ASSERT_EQ(Commit({}, -1, p, 100), Reason::OK);
  Failover();
  Check(0, 100);
  Recover();
  Check(40, 150);
  EXPECT_EQ(Committed(p), 40);
  EXPECT_EQ(stored_epoch(), Term{});
  SetFeatureLevel(kOffsetHistoryFeatureLevel);
  Check(40, 150);
  EXPECT_EQ(stored_epoch(), log.leader);
}

}  // namespace
}  // namespace varve::server
