// How long a group keeps its cursors, and which losses it reports.
#include <gtest/gtest.h>

#include <algorithm>

#include "server/groups/group_index.h"
#include "server/groups/group_state.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {
namespace {

class GroupCursorsTest : public testing::Test {
 protected:
  GroupCursorsTest() {
    host.SetFeatureLevel(kCursorFeatureLevel);
    host.SetTopic(1, 1);
    host.SetTopic(2, 1);
    member.beat.consumer.emplace();
    member.wants.session_timeout = 600 * kSecond;
    host.Pass(0);
    EXPECT_EQ(member.BeatReason(), Reason::OK);
    host.core->StoreStart("g", At(1, 0), {Offset(7), host.times.wall + 60'000});
    host.Fold();
  }
  void Subscribe(const std::string& topic) {
    member.wants.topics.insert(topic);
    member.beat.subscription = member.wants;
    ASSERT_EQ(member.BeatReason(), Reason::OK);
  }
  void LeaveAfter(Nanos time) {
    host.Pass(time);
    ASSERT_TRUE(host.core->Leave(host.times.now, "g", "m", 1).ok());
    host.Fold();
  }
  uint64_t LostAfterTrim(uint8_t topic, int64_t before) {
    const Offset start(before);
    host.core->CountLosses("g", {{At(topic, 0), LogReview{host.times.wall, start, start, start}}});
    host.Fold();
    host.Failover();
    return host.core->Find("g")->records_lost;
  }
  [[nodiscard]] size_t StoredCursors() const {
    return static_cast<size_t>(std::ranges::count_if(host.fold, [](const auto& row) {
      return row.first.front() == static_cast<char>(GroupEntity::kCursor);
    }));
  }

  GroupHost host;
  GroupClient member{host, "m"};
};

TEST_F(GroupCursorsTest, TheStartOfAMemberThatHungOutlastsItForADay) {
  LeaveAfter(60 * kSecond);
  host.Failover();
  host.Pass(kUncommittedGroupRetention - 2 * kExpiryInterval);
  ASSERT_NE(host.core->Find("g"), nullptr);
  EXPECT_EQ(FirstOwedOffset(*host.core->Find("g"), At(1, 0)), Offset(7));
  host.Pass(2 * kExpiryInterval);
  EXPECT_EQ(host.core->Find("g"), nullptr);
  EXPECT_EQ(StoredCursors(), 0u);
}

TEST_F(GroupCursorsTest, AMemberThatOnlyHadALookLeavesNothing) {
  ASSERT_EQ(StoredCursors(), 1u);
  LeaveAfter(59 * kSecond);
  EXPECT_EQ(StoredCursors(), 0u);
  host.Pass(kBareGroupRetention);
  EXPECT_EQ(host.core->Find("g"), nullptr);
}

TEST_F(GroupCursorsTest, OnlyAKnownStartMovesACursorAndOnlyAfterItsLossesAreCounted) {
  const auto owed = [&] { return FirstOwedOffset(*host.core->Find("g"), At(1, 0)); };
  EXPECT_TRUE(host.core->StoreStart("g", At(1, 0), {.offset = Offset(20)}));
  EXPECT_EQ(owed(), Offset(7));
  const MemberStart known{
      .offset = Offset(20), .joined = WallTime(5), .is_known = true, .log_start = Offset(10)};
  EXPECT_FALSE(host.core->StoreStart("g", At(1, 0), known));
  EXPECT_EQ(LostAfterTrim(1, 10), 3u);
  EXPECT_TRUE(host.core->StoreStart("g", At(1, 0), known));
  host.Fold();
  host.Failover();
  EXPECT_EQ(owed(), Offset(20));
  EXPECT_EQ(host.core->Find("g")->cursors.at(At(1, 0)).member_joined, WallTime(5));
}

TEST_F(GroupCursorsTest, ACursorGoesWithItsTopic) {
  host.SetTopic(2, 0);
  EXPECT_EQ(StoredCursors(), 1u);
  host.SetTopic(1, 0);
  EXPECT_EQ(StoredCursors(), 0u);
}

TEST_F(GroupCursorsTest, ACursorGoesWithItsOffsetOrItsGroup) {
  Subscribe("t2");
  host.core->StoreStart("g", At(2, 0), {Offset(1)});
  LeaveAfter(60 * kSecond);
  ASSERT_TRUE(host.core->DeleteOffsets("g", {At(1, 0)}).ok());
  host.Fold();
  EXPECT_EQ(StoredCursors(), 1u);
  ASSERT_TRUE(host.core->Delete("g").ok());
  host.Fold();
  EXPECT_EQ(StoredCursors(), 0u);
}

TEST_F(GroupCursorsTest, ATopicThatTheMembersHaveLeftReportsEachLossUntilItIsGivenUp) {
  host.core->StoreStart("g", At(2, 0), {Offset(1)});
  EXPECT_EQ(LostAfterTrim(2, 5), 4u);
  EXPECT_EQ(LostAfterTrim(2, 7), 6u);
  EXPECT_EQ(host.core->GiveUpTopic("g", TopicOf(2)).value_or(0), 1u);
  EXPECT_EQ(LostAfterTrim(2, 9), 6u);
}

TEST_F(GroupCursorsTest, AGroupWithoutMembersReportsOneLossUntilItReturns) {
  LeaveAfter(60 * kSecond);
  EXPECT_EQ(LostAfterTrim(1, 9), 2u);
  EXPECT_EQ(LostAfterTrim(1, 12), 2u);
  member.beat.epoch = {};
  ASSERT_EQ(member.BeatReason(), Reason::OK);
  EXPECT_EQ(LostAfterTrim(1, 12), 5u);
}

TEST_F(GroupCursorsTest, AGroupThatStaysInTheStoreHasItsCursorsWhenItIsLoaded) {
  LeaveAfter(60 * kSecond);
  host.fold[GroupIndexKey("g")] = GroupIndexValue(host.core->Find("g")->id);
  host.Failover();
  ASSERT_EQ(host.core->unloaded_groups(), 1u);
  EXPECT_EQ(FirstOwedOffset(*host.core->Find("g"), At(1, 0)), Offset(7));
}

}  // namespace
}  // namespace varve::server
