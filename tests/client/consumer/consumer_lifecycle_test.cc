#include "client/consumer/consumer_lifecycle.h"

#include <gtest/gtest.h>

#include <random>

#include "client/core/status_mapping.h"

namespace varve::client::consumer_lifecycle {
namespace {

using Action = ConsumerLifecycle::Action;

TEST(ConsumerLifecycleTest, AMemberLeavesAfterItsLastCommitAndKeepsTheFirstError) {
  ConsumerLifecycle lifecycle;
  lifecycle.NoteResult(Error(Reason::UNAVAILABLE, "before Close"));
  ASSERT_TRUE(lifecycle.BeginClose());
  EXPECT_EQ(lifecycle.Advance(true, true), Action::kNone);
  EXPECT_TRUE(lifecycle.sends_heartbeats());
  lifecycle.NoteResult(Error(Reason::PERMISSION_DENIED, "first"));
  lifecycle.NoteResult(Error(Reason::UNKNOWN_MEMBER, "second"));
  EXPECT_EQ(lifecycle.Advance(false, true), Action::kSendLeave);
  EXPECT_FALSE(lifecycle.sends_heartbeats());
  EXPECT_EQ(lifecycle.OnLeaveAnswered(), Action::kEnd);
  lifecycle.End(false);
  EXPECT_TRUE(lifecycle.closed_in_time());
  EXPECT_EQ(lifecycle.result().message(), "first");
}

TEST(ConsumerLifecycleTest, AFencedMemberReportsItsErrorAndNeverLeaves) {
  ConsumerLifecycle lifecycle;
  ASSERT_TRUE(lifecycle.Resign(Error(Reason::MEMBER_FENCED, "replaced"), false));
  EXPECT_FALSE(lifecycle.Resign(Error(Reason::FOREIGN_CLUSTER, "later"), true));
  EXPECT_TRUE(HasReason(lifecycle.Check(), Reason::MEMBER_FENCED));
  lifecycle.BeginClose();
  EXPECT_TRUE(HasReason(lifecycle.Check(), Reason::SHUTTING_DOWN));
  EXPECT_EQ(lifecycle.Advance(false, true), Action::kEnd);
}

TEST(ConsumerLifecycleTest, AnyOrderOfEventsLeavesAtMostOnceAndEnds) {
  for (uint32_t seed = 0; seed < 500; ++seed) {
    std::mt19937 random(seed);
    ConsumerLifecycle lifecycle;
    int leaves = 0;
    bool in_flight = false;
    const auto perform = [&](Action action) {
      leaves += action == Action::kSendLeave ? 1 : 0;
      in_flight |= action == Action::kSendLeave;
      if (action != Action::kEnd) return;
      EXPECT_TRUE(lifecycle.closing() && !in_flight) << seed;
      lifecycle.End(false);
    };
    const auto answer = [&] {
      if (std::exchange(in_flight, false)) perform(lifecycle.OnLeaveAnswered());
    };
    for (int step = 0; step < 8; ++step) {
      const auto event = random() % 6;
      if (event == 0) lifecycle.Resign(Error(Reason::FOREIGN_CLUSTER, "over"), random() % 2 == 0);
      if (event == 1) lifecycle.BeginClose();
      if (event == 2) answer();
      if (event > 2) perform(lifecycle.Advance(event == 3, random() % 2 == 0));
      EXPECT_FALSE(leaves > 0 && lifecycle.sends_heartbeats()) << seed;
    }
    lifecycle.BeginClose();
    perform(lifecycle.Advance(false, true));
    answer();
    EXPECT_TRUE(lifecycle.closed() && leaves <= 1) << seed;
  }
}

}  // namespace
}  // namespace varve::client::consumer_lifecycle
