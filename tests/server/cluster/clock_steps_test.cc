// A step of the wall clock counts as age only when it has held for an hour of running, and
// never for data that a slow clock may have dated.
#include "server/cluster/clock_steps.h"

#include <gtest/gtest.h>

#include "server/cluster/clock_file.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/sim_cluster.h"
#include "tests/support/server/sim_suspension.h"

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
  // The clock shows that much more after a reboot.
  int64_t Boot(int64_t ms) {
    ClockSteps steps;
    Absences absences;
    const ClockReport last = watch_.Report(nullptr, &steps, &absences);
    const StoredClock stored =
        DecodeStoredClock(EncodeStoredClock({"", 0, last.time, last.history, steps, absences}))
            .value();
    scheduler_.StepWall(ms);
    watch_.Resume(stored.time, stored.history, std::nullopt, stored.steps, stored.absences);
    return Doubt(watch_);
  }
  bool HasExpired(WallTime date, int64_t limit_ms) {
    return watch_.TimeForLimit(limit_ms) - date >= limit_ms;
  }
  // Of what the clock dated just now, or `age_ms` ago.
  void ExpectToLastADay(WallTime date, int64_t age_ms = 0) {
    Run(kDayMs - age_ms - 1);
    EXPECT_FALSE(HasExpired(date, kDayMs));
    Run(age_ms + 1);
    EXPECT_TRUE(HasExpired(date, kDayMs));
  }

  SimScheduler scheduler_{1};
  ClockWatch watch_{scheduler_.clock()};
};

TEST_F(HeldStepTest, ADowntimeCountsByItselfAfterAnHour) {
  for (const int64_t step_ms : {2 * kMinuteMs, 2 * kDayMs, 30 * kDayMs}) {
    EXPECT_EQ(Boot(step_ms), step_ms);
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
  Boot(8 * kHourMs);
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

TEST_F(HeldStepTest, ThePauseOfARestoreLastsADayOfRunning) {
  Nanos slept = 0;
  watch_.CountSuspension([&slept] { return slept; });
  Boot(kDayMs);
  const WallTime restored = scheduler_.clock().Wall();
  watch_.NoteRestore(restored);
  Boot(2 * kDayMs);
  Run(8 * kHourMs);
  slept = kDayMs * kMillisecond;
  Step(kDayMs);
  Run(8 * kHourMs);
  Step(2 * kDayMs);
  Step(-2 * kDayMs);
  Boot(kDayMs);
  Run(8 * kHourMs - 1);
  EXPECT_TRUE(watch_.PausesForRestore(restored));
  EXPECT_NE(watch_.Check(), "");
  EXPECT_EQ(watch_.EndOfPause(restored), scheduler_.clock().Wall() + 1);
  Run(1);
  EXPECT_FALSE(watch_.PausesForRestore(restored));
  EXPECT_EQ(watch_.Check(), "");
  Boot(kDayMs);
  EXPECT_FALSE(watch_.PausesForRestore(restored));
}

TEST_F(HeldStepTest, WhatASlowClockDatedLastsItsLimitAfterTheCorrection) {
  for (const int steps : {1, 2}) {
    const WallTime date = watch_.BestWall();
    for (int i = 0; i < steps; ++i) Step(4 * kDayMs);
    Boot(0);
    ExpectToLastADay(date);
  }
}

TEST_F(HeldStepTest, AClockThatWasKnownToBeSlowMayBeCorrectedByAReboot) {
  Boot(-8 * kDayMs);
  WallTime date = watch_.BestWall();
  Boot(8 * kDayMs);
  ExpectToLastADay(date);

  watch_.NotePast(watch_.BestWall() + kDayMs);  // the date of the program
  date = watch_.BestWall();
  Boot(8 * kDayMs);
  ExpectToLastADay(date);

  const WallTime before = scheduler_.clock().Wall();
  Boot(5'000 - before.value());
  date = watch_.BestWall();
  Boot(before.value() + 8 * kDayMs);
  ExpectToLastADay(date);

  date = watch_.BestWall();
  Boot(8 * kDayMs);
  Run(kHourMs);
  EXPECT_TRUE(HasExpired(date, kDayMs)) << "the clock was right before this downtime";
}

// The machine does not notice the pauses, so each ends with a step.
TEST_F(HeldStepTest, AVirtualMachineThatIsPausedEveryNightDeletesOneNightLate) {
  for (int day = 0; day < 40; ++day) {
    Step(16 * kHourMs);
    Run(8 * kHourMs);
    EXPECT_EQ(Doubt(watch_), 16 * kHourMs);
    EXPECT_EQ(watch_.UnprovenMs(WallTime{1}), 0) << "it would be reported as overdue";
    EXPECT_EQ(watch_.Check(), "");
  }
  EXPECT_EQ(watch_.TimeForLimit(kHourMs), scheduler_.clock().Wall());
  watch_.Confirm(/*count_as_age=*/true);
  EXPECT_EQ(Doubt(watch_), 0);
}

TEST_F(HeldStepTest, AClockThatWasFastForHoursDelaysNoDataAfterItsCorrection) {
  Step(30 * kDayMs);
  Run(2 * kHourMs);
  Step(-30 * kDayMs);
  ExpectToLastADay(watch_.BestWall());
}

TEST_F(HeldStepTest, OneBrokerOfTwoAgesDataByTheSlowerClock) {
  const WallTime date = watch_.BestWall() - 2 * kDayMs;
  watch_.Hear(NodeId(2), date, ClockReport{date});
  EXPECT_FALSE(HasExpired(date, kDayMs));
  const WallTime now = watch_.BestWall();
  watch_.Hear(NodeId(2), now, ClockReport{.time = now, .history = ClockHistory(now)});
  EXPECT_TRUE(HasExpired(date, kDayMs));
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
  void SkipHold() {
    for (size_t n = 0; n < cluster_->size(); ++n) ShortenHold(cluster_->node(n).broker());
    Run(2'000);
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
    Reboot(2 * kDayMs);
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

TEST_F(StepOfBrokersTest, RecordsAndMessagesOfASlowClockOutlastTheHold) {
  for (const size_t brokers : {1U, 2U, 3U}) {
    SCOPED_TRACE(brokers);
    Start(brokers);
    auto request = CreationOf("t", 1, static_cast<uint32_t>(brokers));
    AddSetting("retention.ms", StrCat(kDayMs), request.mutable_settings());
    ASSERT_TRUE(cluster_->Ask(*cluster_->Controller(), kCreateTopicCall, request).ok());
    ASSERT_TRUE(cluster_->Append("t", 0, "young").ok());
    SimQueueClient client(*cluster_, 0);
    client.Declare("q", {{"x-message-ttl", StrCat(kDayMs)}});
    client.Publish("", "q", "young");
    const auto expect_left = [&](uint64_t count) {
      // An idle queue looks at its timers once a minute.
      for (int i = 0; i < 2; ++i) Run(31'000);
      EXPECT_EQ(cluster_->ReadAll("t", 0).ok(), count == 1);
      EXPECT_EQ(client.Call(&QueueChannel::DescribeQueue, "q").value().info.statistics().ready(),
                count);
    };
    cluster_->scheduler.StepWall(8 * kDayMs);
    Run(1'000);
    SkipHold();
    expect_left(1);
    for (size_t n = 0; n < brokers; ++n)
      Suspend(cluster_->node(n), cluster_->node(n).broker(), kDayMs);
    expect_left(0);
  }
}

TEST_F(StepOfBrokersTest, ANewBrokerLearnsOfACorrection) {
  Start(3);
  cluster_->scheduler.StepWall(2 * kDayMs);
  SkipHold();
  cluster_->node(2).Crash();
  cluster_->node(2).Wipe();
  cluster_->node(2).Start();
  ASSERT_TRUE(cluster_->AwaitReady());
  Run(3'000);
  for (size_t n = 0; n < 3; ++n) EXPECT_EQ(HeldMinutes(n), 2 * 24 * 60) << n;
}

TEST_F(StepOfBrokersTest, AClockThatTheMedianHadStoppedDelaysNothing) {
  Start(3);
  for (const int64_t step_ms : {-8 * kDayMs, 8 * kDayMs}) {
    cluster_->node(1).StepWall(step_ms);
    Run(5'000);
  }
  SkipHold();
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
