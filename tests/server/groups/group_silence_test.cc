// Members that are silent, cut off or stand still: how long a group waits for them
// (docs/internals/groups.md).
#include <gtest/gtest.h>

#include "server/groups/group_core.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {
namespace {

class GroupSilenceTest : public testing::Test {
 protected:
  GroupSilenceTest() { host.SetTopic(1, 4); }
  GroupHost host;
};

TEST_F(GroupSilenceTest, ASilentMemberLosesItsPartitions) {
  GroupClient a(host, "a"), b(host, "b");
  ASSERT_EQ(a.BeatReason(), Reason::OK);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  host.Pass(9 * kSecond);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_TRUE(b.assigned.empty());
  host.Pass(kSecond);
  ASSERT_EQ(b.BeatReason(), Reason::OK);
  EXPECT_EQ(b.assigned.size(), 4u);
  EXPECT_EQ(a.BeatReason(), Reason::UNKNOWN_MEMBER);
}

// A killed process is not waited for as long as a slow one; who is back in time loses nothing.
TEST_F(GroupSilenceTest, AMemberWhoseConnectionBrokeIsWaitedForLess) {
  GroupClient gone(host, "a"), back(host, "b"), waits(host, "c");
  gone.wants.disconnect_timeout = back.wants.disconnect_timeout = 3 * kSecond;
  for (GroupClient* member : {&gone, &back, &waits}) ASSERT_EQ(member->BeatReason(), Reason::OK);
  for (GroupClient* member : {&gone, &back, &waits})
    host.core->Disconnected(host.times.now, "g", member->beat.member, member->beat.session);
  host.core->Disconnected(host.times.now, "g", "nobody", 1);
  host.Pass(2 * kSecond);
  ASSERT_EQ(back.BeatReason(), Reason::OK);
  host.Pass(2 * kSecond);
  EXPECT_EQ(back.BeatReason(), Reason::OK);
  EXPECT_EQ(waits.BeatReason(), Reason::OK);
  EXPECT_EQ(gone.BeatReason(), Reason::UNKNOWN_MEMBER);
}

TEST_F(GroupSilenceTest, AMemberWhoseApplicationStandsStillLosesItsPartitions) {
  GroupClient stands(host, "a"), goes(host, "b");
  ASSERT_EQ(stands.BeatReason(), Reason::OK);
  ASSERT_EQ(goes.BeatReason(), Reason::OK);
  for (int i = 0; i < 12; ++i) {
    ++goes.beat.progress;
    ASSERT_EQ(goes.BeatReason(), Reason::OK);
    ASSERT_EQ(stands.BeatReason(), Reason::OK);
    host.Pass(5 * kSecond);
  }
  EXPECT_EQ(stands.BeatReason(), Reason::UNKNOWN_MEMBER);
  ASSERT_EQ(goes.BeatReason(), Reason::OK);
  EXPECT_EQ(goes.assigned.size(), 4u);
}

TEST_F(GroupSilenceTest, WhoDoesNotGiveUpWhatItIsAskedToLosesEverything) {
  GroupClient keeps(host, "a"), waits(host, "b");
  ASSERT_EQ(keeps.BeatReason(), Reason::OK);
  keeps.busy = true;
  for (int i = 0; i < 12; ++i) {
    ++waits.beat.progress;
    ++keeps.beat.progress;
    ASSERT_EQ(waits.BeatReason(), Reason::OK);
    ASSERT_EQ(keeps.BeatReason(), Reason::OK);
    EXPECT_TRUE(waits.assigned.empty());
    host.Pass(5 * kSecond);
  }
  EXPECT_EQ(keeps.BeatReason(), Reason::UNKNOWN_MEMBER);
  ASSERT_EQ(waits.BeatReason(), Reason::OK);
  EXPECT_EQ(waits.assigned.size(), 4u);
}

}  // namespace
}  // namespace varve::server
