// Groups that a coordinator has unloaded behave like those in memory.
#include <gtest/gtest.h>

#include "server/groups/group_index.h"
#include "server/groups/group_state.h"
#include "tests/server/groups/classic_host.h"

namespace varve::server {
namespace idle_groups_test {

// "g" is the oldest of more groups than the cache holds.
class IdleGroupsTest : public testing::Test, protected ClassicHost {
 protected:
  static constexpr size_t kOthers = kIdleGroupCacheBytes / kIdleGroupBytes + 400;

  IdleGroupsTest() {
    Commit({}, -1, At(1, 0), 7);
    Wait(kSecond);
    for (size_t i = 0; i < kOthers; ++i)
      EXPECT_TRUE(
          core->CommitKafka(times, {StrCat("o", i), {}, -1, {{At(1, 0), Offset(1), "", 0}}}).ok());
    Wait(kSecond);
    Wait(kSecond);
    EXPECT_FALSE(core->groups().contains("g"));
  }
  size_t Listed() {
    size_t count = 0;
    core->ForEachGroup("", [&](const std::string&, const Group&) { return ++count > 0; });
    return count;
  }
};

TEST_F(IdleGroupsTest, ANewCoordinatorLoadsThoseWithPendingOffsetsOrMembers) {
  Failover();
  EXPECT_FALSE(core->groups().contains("g"));
  ASSERT_EQ(Commit({}, -1, At(1, 1), 8, OffsetTransaction{"x", {1, 0}}), Reason::OK);
  Failover();
  core->EndTransaction(times, {1, 0}, TransactionOutcome::kCommitted);
  Join(JoinOf());
  Wait(kSecond);
  Failover();
  EXPECT_TRUE(core->has_members());
  EXPECT_EQ(Committed(At(1, 0)), 7);
  EXPECT_EQ(Committed(At(1, 1)), 8);
  EXPECT_EQ(Listed(), kOthers + 1);
}

TEST_F(IdleGroupsTest, ADeletedGroupDoesNotReturnFromTheStore) {
  ASSERT_TRUE(core->Delete("g").ok());
  EXPECT_EQ(core->Find("g"), nullptr);
  EXPECT_EQ(Listed(), kOthers);
  Commit({}, -1, At(1, 1), 8);
  Failover();
  EXPECT_EQ(Committed(At(1, 0)), -1);
  EXPECT_EQ(Listed(), kOthers + 1);
}

TEST_F(IdleGroupsTest, TheyLoseTheOffsetsOfDeletedTopics) {
  SetTopic(1, 0);
  EXPECT_TRUE(group().offsets.empty());
}

TEST_F(IdleGroupsTest, TheyExpireWithoutATrace) {
  while (core->expiring()) Wait(kSecond);
  clock_is_trusted = false;
  Wait(kDefaultOffsetsRetention);
  EXPECT_EQ(Listed(), kOthers + 1);
  clock_is_trusted = true;
  Wait(3'600 * kSecond);
  EXPECT_TRUE(core->expiring());
  while (core->expiring()) Wait(kSecond);
  EXPECT_EQ(Listed(), kOthers + 1);
  ASSERT_EQ(core->wanted_log_starts(), std::set{At(1, 0)});
  core->NoteLogStart(At(1, 0), Offset(8));
  Wait(3'600 * kSecond);
  while (core->expiring()) Wait(kSecond);
  EXPECT_EQ(fold.size(), 1u);
}

TEST_F(IdleGroupsTest, DamageIsAFailureRatherThanAnUnknownGroup) {
  fold[GroupIndexKey("g")] = GroupIndexValue(ConsumerGroupId(1));
  EXPECT_EQ(core->Find("g"), nullptr);
  EXPECT_EQ(ReasonOf(core->read_failure()), Reason::DATA_LOSS);
}

}  // namespace idle_groups_test
}  // namespace varve::server
