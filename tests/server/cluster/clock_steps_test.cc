// A step of the wall clock counts as age only when it has held for an hour of running.
#include "server/cluster/clock_steps.h"

#include <gtest/gtest.h>

#include "server/cluster/clock_file.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::clock_steps_test {

constexpr int64_t kMinuteMs = 60'000;
constexpr int64_t kHourMs = 60 * kMinuteMs;
constexpr int64_t kDayMs = 24 * kHourMs;
constexpr int64_t kLimitMs = 365 * kDayMs;

// How much of the age of old data does not count.
int64_t Doubt(ClockWatch& watch) { return watch.BestWall() - watch.TimeForLimit(kLimitMs); }

class HeldStepTest : public testing::Test {
 protected:
  void Run(int64_t ms) { scheduler_.RunFor(ms * kMillisecond); }
  int64_t Step(int64_t ms) {
    scheduler_.StepWall(ms);
    return Doubt(watch_);
  }

  SimScheduler scheduler_{1};
  ClockWatch watch_{scheduler_.clock()};
};

TEST_F(HeldStepTest, AStepCountsByItselfAfterAnHour) {
  for (const int64_t step_ms : {2 * kMinuteMs, 2 * kDayMs, 30 * kDayMs}) {
    EXPECT_EQ(Step(step_ms), step_ms);
    EXPECT_EQ(watch_.Check().empty(), step_ms < 3 * kDayMs);
    Run(kHourMs - 1);
    EXPECT_EQ(Doubt(watch_), step_ms);
    Run(1);
    EXPECT_EQ(Doubt(watch_), 0);
    EXPECT_EQ(watch_.Check(), "");
  }
}

TEST_F(HeldStepTest, NtpAndTheAgeOfNewerDataAreNotHeld) {
  EXPECT_EQ(Step(30'000), 0);
  Step(8 * kHourMs);
  Run(10 * kMinuteMs);
  EXPECT_EQ(watch_.TimeForLimit(5 * kMinuteMs), scheduler_.clock().Wall());
}

TEST_F(HeldStepTest, ACorrectionCancelsOnlyItsOwnStep) {
  Step(8 * kHourMs);
  Run(30 * kMinuteMs);
  Step(2 * kDayMs);
  EXPECT_EQ(Step(-2 * kDayMs + 500), 8 * kHourMs);
  Run(30 * kMinuteMs);
  EXPECT_EQ(Doubt(watch_), 0);
}

TEST_F(HeldStepTest, SleepIsAgeButNoRunning) {
  Nanos slept = 0;
  watch_.CountSuspension([&slept] { return slept; });
  Step(2 * kDayMs);
  slept = 8 * kHourMs * kMillisecond;
  EXPECT_EQ(Step(8 * kHourMs), 2 * kDayMs);
}

TEST_F(HeldStepTest, AStepDoesNotEndThePauseOfARestore) {
  const WallTime restored = scheduler_.clock().Wall();
  Step(2 * kDayMs);
  EXPECT_TRUE(watch_.PausesForRestore(restored));
  Run(kHourMs);
  EXPECT_FALSE(watch_.PausesForRestore(restored));
}

class StepOfBrokersTest : public testing::Test {
 protected:
  void Start(size_t brokers, uint32_t level = kMaxFeatureLevel) {
    SimNodeOptions options;
    options.max_feature_level = level;
    cluster_.emplace(1, brokers, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    Run(5'000);
  }
  void Run(int64_t ms) {
    cluster_->scheduler.RunFor(ms * kMillisecond);
    for (size_t n = 0; n < cluster_->size(); ++n)
      if (cluster_->node(n).ready()) cluster_->node(n).broker().NoteConditions();
    cluster_->scheduler.RunFor(kSecond);
  }
  void Reboot(int64_t off_ms) {
    cluster_->node(0).Stop();
    cluster_->node(0).Reboot();
    cluster_->node(0).StepWall(off_ms);
    cluster_->node(0).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  int64_t HeldMinutes(size_t n) {
    return (Doubt(cluster_->node(n).broker().partitions().clock_watch()) + 30'000) / kMinuteMs;
  }

  std::optional<SimCluster> cluster_;
};

TEST_F(StepOfBrokersTest, ShortRunsAddUpToTheHour) {
  Start(1);
  for (const int64_t held_days : {1, 2, 3, 3, 3}) {
    Reboot(kDayMs);
    EXPECT_EQ(HeldMinutes(0), held_days * 24 * 60);
    Run(25 * kMinuteMs);
  }
}

TEST_F(StepOfBrokersTest, ARestartDoesNotEndTheHoldAtAnyLevel) {
  for (const uint32_t level : {kFeatureLevel12, kFeatureLevel13}) {
    Start(1, level);
    cluster_->node(0).StepWall(2 * kDayMs);
    Run(40 * kMinuteMs);
    Reboot(0);
    EXPECT_EQ(HeldMinutes(0), 2 * 24 * 60);
    Run(30 * kMinuteMs);
    EXPECT_EQ(HeldMinutes(0) == 0, level == kFeatureLevel13) << "only that level stores the hour";
    Run(31 * kMinuteMs);
    EXPECT_EQ(HeldMinutes(0), 0);
  }
}

TEST_F(StepOfBrokersTest, BrokersThatKeptRunningProveADowntime) {
  Start(3);
  cluster_->node(0).Stop();
  Run(3 * kMinuteMs);
  cluster_->node(0).Reboot();
  cluster_->node(0).Start();
  ASSERT_TRUE(cluster_->AwaitReady());
  Run(1'000);
  EXPECT_EQ(HeldMinutes(0), 0);
}

TEST_F(StepOfBrokersTest, BrokersThatFollowAWrongSourceProveNothingAndTellANewOne) {
  Start(3);
  for (size_t n = 0; n < 3; ++n) {
    cluster_->node(n).StepWall(2 * kDayMs);
    Run(2'000);
  }
  cluster_->node(2).Crash();
  cluster_->node(2).Wipe();
  cluster_->node(2).Start();
  ASSERT_TRUE(cluster_->AwaitReady());
  Run(3'000);
  for (size_t n = 0; n < 3; ++n) EXPECT_EQ(HeldMinutes(n), 2 * 24 * 60) << n;
  cluster_->node(0).broker().partitions().clock_watch().Confirm(/*count_as_age=*/true);
  Run(1'000);
  for (size_t n = 0; n < 3; ++n) EXPECT_EQ(HeldMinutes(n), 0) << n;
}

TEST(StoredStepsTest, FollowTheFileOfEarlierLevelsAndHaveAChecksum) {
  StoredClock clock{"boot", 5'000, WallTime{1'700'000'000'000}, {}};
  const std::string earlier = EncodeStoredClock(clock);
  clock.steps.Note(clock.time - kDayMs, clock.time);
  std::string bytes = EncodeStoredClock(clock);
  EXPECT_TRUE(bytes.starts_with(earlier));
  EXPECT_EQ(DecodeStoredClock(bytes).value().steps.held_ms(), kDayMs);
  for (char& byte : bytes) {
    byte = static_cast<char>(~byte);
    EXPECT_FALSE(DecodeStoredClock(bytes).has_value());
    byte = static_cast<char>(~byte);
  }
}

}  // namespace varve::server::clock_steps_test
