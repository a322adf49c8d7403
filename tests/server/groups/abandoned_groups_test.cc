// When a group counts as abandoned, and what a share group owes in a topic that nobody reads.
#include <gtest/gtest.h>

#include "server/groups/group_state.h"
#include "server/groups/reading_position.h"
#include "server/groups/share_windows.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {
namespace {

class AbandonedGroupsTest : public testing::Test, protected GroupHost {
 protected:
  AbandonedGroupsTest() {
    SetFeatureLevel(kAbandonmentFeatureLevel);
    SetTopic(1, 1);
    SetTopic(2, 1);
    Pass(0);
  }
  bool IsAbandoned() { return core->IsAbandoned(*core->Find("g"), times.wall); }
  // A member commits, stays for a month on a quiet topic, and leaves.
  void RunForAMonth() {
    ASSERT_EQ(member.BeatReason(), Reason::OK);
    ASSERT_EQ(member.Commit(At(1, 0), 5, 1), Reason::OK);
    times.wall = times.wall + 4 * kAbandonedAfter / kMillisecond;
    Pass(0);
    EXPECT_FALSE(IsAbandoned());
    ASSERT_TRUE(core->Leave(times.now, "g", "m", 1).ok());
    Fold();
    Failover();
  }
  // The group has finished the offsets 0 to 9, 12 and 13 of t2, and its member reads only t1.
  void FormShareGroup() {
    ASSERT_TRUE(ShareWindows(*core, name).Alter(times, {{At(2, 0), Offset(10), "", 1}}).ok());
    const auto window = ShareWindows(*core, name).Read(At(2, 0), Term(1));
    ASSERT_TRUE(window.ok());
    WriteShareStateRequest::Item item;
    item.partition = At(2, 0);
    item.state_epoch = (*window)->state_epoch;
    item.sequence = 1;
    item.progress = {Offset(10), {{Offset(12), Offset(13), StoredRecordState::kAcknowledged, 1}}};
    ASSERT_TRUE(ShareWindows(*core, name).Write(times.wall, item).ok());
    member.beat.consumer.emplace();
    member.beat.share = true;
    ASSERT_EQ(member.BeatReason(), Reason::OK);
  }
  uint64_t LostAfterTrim(int64_t before) {
    const Offset start(before);
    core->CountLosses("g", {{At(2, 0), LogReview{times.wall, start, start, start}}});
    Fold();
    Failover();
    return core->Find("g")->records_lost;
  }

  const std::string name = "g";
  GroupClient member{*this, "m"};
};

TEST_F(AbandonedGroupsTest, TheWeekBeginsWhenTheLastMemberLeavesAndEndsWithACommit) {
  RunForAMonth();
  Pass(kAbandonedAfter - kSecond);
  EXPECT_FALSE(IsAbandoned());
  Pass(kSecond);
  EXPECT_TRUE(IsAbandoned());
  EXPECT_EQ(core->Find("g")->offsets.at(At(1, 0)).offset, Offset(5));
  ASSERT_TRUE(core->Commit(times, {"g", "", 0, {}, 0, {{At(1, 0), Offset(6), "", 0}}}).ok());
  EXPECT_FALSE(IsAbandoned());
}

TEST_F(AbandonedGroupsTest, AnEarlierLevelStoresNoDepartureAndAbandonsNoNativeGroup) {
  SetFeatureLevel(kAbandonmentFeatureLevel - 1);
  RunForAMonth();
  EXPECT_EQ(core->Find("g")->emptied, WallTime{});
  EXPECT_FALSE(IsAbandoned());
}

TEST_F(AbandonedGroupsTest, AShareGroupOwesATopicThatNoMemberReadsUntilItIsGivenUp) {
  FormShareGroup();
  EXPECT_EQ(ReadingPositionsOf(*core, "g", *core->Find("g")).at(At(2, 0)).offset, Offset(10));
  EXPECT_EQ(LostAfterTrim(13), 2u);
  EXPECT_EQ(LostAfterTrim(20), 8u);
  EXPECT_EQ(ReasonOf(core->GiveUpTopic("g", TopicOf(1)).status()),
            Reason::GROUP_SUBSCRIBED_TO_TOPIC);
  EXPECT_EQ(core->GiveUpTopic("g", TopicOf(2)).value_or(0), 1u);
  EXPECT_EQ(LostAfterTrim(30), 8u);
  EXPECT_FALSE(ReadingPositionsOf(*core, "g", *core->Find("g")).contains(At(2, 0)));
  EXPECT_TRUE(core->Find("g")->cursors.empty());
}

TEST_F(AbandonedGroupsTest, TheLeaderCountsTheLossesOfATopicThatAShareGroupReads) {
  member.wants.topics.insert("t2");
  FormShareGroup();
  EXPECT_EQ(LostAfterTrim(20), 0u);
}

TEST_F(AbandonedGroupsTest, AnAbandonedShareGroupKeepsItsStartOffsets) {
  FormShareGroup();
  Pass(member.wants.session_timeout + kSecond);
  EXPECT_FALSE(IsAbandoned());
  Pass(50 * kAbandonedAfter);
  EXPECT_TRUE(IsAbandoned());
  EXPECT_EQ(FirstOwedOffset(*core->Find("g"), At(2, 0)), Offset(10));
}

}  // namespace
}  // namespace varve::server
