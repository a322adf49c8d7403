#include "client/consumer/heartbeat_schedule.h"

#include <gtest/gtest.h>

#include <random>

namespace varve::client::heartbeat_schedule {
namespace {

constexpr Nanos kProgressTimeout = 60 * kSecond;

TEST(HeartbeatScheduleTest, ARemovedMemberJoinsAgainOnlyWhenItsProgramAsks) {
  HeartbeatSchedule schedule(10 * kSecond, kProgressTimeout, MonoTime());
  const MonoTime late = MonoTime() + kProgressTimeout;
  EXPECT_TRUE(schedule.OnRemoved(late));
  EXPECT_FALSE(schedule.Begin(true));
  EXPECT_TRUE(schedule.BeginAsking(late));
  EXPECT_TRUE(schedule.TakeRequest());
  const auto join = schedule.Begin(true);
  ASSERT_TRUE(join && schedule.joining());
  schedule.OnAnswer(*join, 3 * kSecond);
  EXPECT_FALSE(schedule.joining());
  EXPECT_EQ(schedule.Begin(false)->max_wait, 3 * kSecond);
  EXPECT_FALSE(schedule.IsLatest(*join));
}

TEST(HeartbeatScheduleTest, ProgressGrowsExactlyIfTheProgramHasAsked) {
  std::mt19937 random(1);
  HeartbeatSchedule schedule(10 * kSecond, kProgressTimeout, MonoTime());
  uint64_t progress = schedule.Begin(true)->progress;
  for (int step = 0; step < 1000; ++step) {
    const bool toggles = random() % 3 == 0;
    if (toggles && schedule.asking()) {
      schedule.EndAsking(MonoTime());
    } else if (toggles) {
      schedule.BeginAsking(MonoTime());
    }
    const uint64_t before = std::exchange(progress, schedule.Begin(false)->progress);
    ASSERT_EQ(progress > before, toggles || schedule.asking()) << step;
  }
}

TEST(HeartbeatOverlap, TheNextHeartbeatPrecedesTheAnswerButAtMostTwoAreInFlight) {
  HeartbeatSchedule schedule(45 * kSecond, 300 * kSecond, MonoTime());
  schedule.OnAnswer(*schedule.Begin(true), 3 * kSecond);
  const HeartbeatSchedule::Beat first = *schedule.Begin(false);
  EXPECT_LT(HeartbeatSchedule::OverlapAfter(first), first.max_wait);
  EXPECT_TRUE(schedule.MayOverlap(first));
  const HeartbeatSchedule::Beat second = *schedule.Begin(false);
  EXPECT_FALSE(schedule.MayOverlap(first));
  EXPECT_FALSE(schedule.MayOverlap(second));
  schedule.OnAnswer(first, 3 * kSecond);
  EXPECT_TRUE(schedule.MayOverlap(second));
  schedule.OnAnswer(second, 3 * kSecond);
  EXPECT_FALSE(schedule.MayOverlap(second));
}

}  // namespace
}  // namespace varve::client::heartbeat_schedule
