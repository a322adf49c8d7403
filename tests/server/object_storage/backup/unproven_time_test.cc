// After a restore or an upgrade, a jump of the clock deletes nothing early, and proven age stays.
#include <gtest/gtest.h>

#include "server/partition/partition_host.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server::unproven_time_test {

constexpr int64_t kYearMs = int64_t{365} * 24 * 3600 * 1000;

class UnprovenTimeTest : public testing::TestWithParam<size_t> {
 protected:
  void SetUp() override {
    ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
    live_.RunFor(3 * kSecond);
    ASSERT_EQ(live_.CreateTopic("t", {{"retention.ms", "60000"}}), absl::OkStatus());
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(live_.Write({"t", std::string(10'000, 'x')}).ok());
  }
  // Ends every pause, as an operator or a day would, and returns the log start.
  static Offset StartAfter(TieredCluster& cluster, Nanos time) {
    cluster.RunFor(time);
    for (size_t n = 0; n < cluster.sim.size(); ++n) {
      PartitionHost& host = cluster.sim.node(n).broker().partitions();
      host.clock_watch().Confirm();
      EXPECT_EQ(host.clock_watch().Check(), "");
      host.ReviewRetention();
    }
    cluster.RunFor(2 * kSecond);
    return cluster.Start("t");
  }
  static void ExpectRecordsToLastTheirRetention(TieredCluster& cluster) {
    EXPECT_EQ(StartAfter(cluster, 10 * kSecond), Offset(0));
    EXPECT_GT(StartAfter(cluster, 70 * kSecond), Offset(0));
  }
  static void RestartWithoutClockFiles(TieredCluster& cluster, int64_t step_ms) {
    for (size_t n = 0; n < cluster.sim.size(); ++n) {
      cluster.sim.node(n).Crash();
      cluster.sim.node(n).disk().RemoveFile("data/clock").IgnoreError();
    }
    cluster.sim.scheduler.StepWall(step_ms);
    for (size_t n = 0; n < cluster.sim.size(); ++n) cluster.sim.node(n).Start();
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    cluster.RunFor(5 * kSecond);
  }

  TieredCluster live_{1, GetParam(), {.interval = 0}};
};
INSTANTIATE_TEST_SUITE_P(, UnprovenTimeTest, testing::Values(1, 3));

TEST_P(UnprovenTimeTest, AYearSinceARestorePointIsNoAge) {
  ASSERT_TRUE(live_.Backup().ok());
  TieredCluster restored(2, GetParam(), {.interval = 0}, RestoreOptions(),
                         live_.bucket().objects());
  restored.sim.scheduler.SetWall(live_.Wall() + kYearMs);
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  restored.RunFor(5 * kSecond);
  for (size_t n = 0; n < GetParam(); ++n)
    EXPECT_GE(restored.sim.node(n).broker().partitions().clock_watch().UnprovenMs(live_.Wall()),
              kYearMs);
  ExpectRecordsToLastTheirRetention(restored);
}

TEST_P(UnprovenTimeTest, ARestoreKnowsThatASlowClockDatedTheRecords) {
  live_.sim.scheduler.StepWall(kYearMs / 40);
  for (size_t n = 0; n < GetParam(); ++n) ShortenHold(live_.sim.node(n).broker());
  live_.RunFor(3 * kSecond);
  ASSERT_TRUE(live_.Backup().ok());
  TieredCluster restored(2, GetParam(), {.interval = 0}, RestoreOptions(),
                         live_.bucket().objects());
  restored.sim.scheduler.SetWall(live_.Wall());
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  ExpectRecordsToLastTheirRetention(restored);
}

TEST_P(UnprovenTimeTest, AgeFromBeforeARestoreStaysProven) {
  ASSERT_EQ(live_.Alter("t", {{"retention.ms", StrCat(kYearMs)}}), absl::OkStatus());
  for (size_t n = 0; n < GetParam(); ++n)
    Suspend(live_.sim.node(n), live_.sim.node(n).broker(), kYearMs - 600'000);
  live_.RunFor(5 * kSecond);
  ASSERT_TRUE(live_.Backup().ok());
  for (const int64_t later_ms : {0, 1'200'000}) {
    TieredCluster restored(2, GetParam(), {.interval = 0}, RestoreOptions(),
                           live_.bucket().objects());
    restored.sim.scheduler.SetWall(live_.Wall() + kYearMs - 600'000 + later_ms);
    ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
    // The time since the point is a step, which would count after an hour.
    for (size_t n = 0; n < GetParam() && later_ms > 0; ++n)
      restored.sim.node(n).broker().partitions().clock_watch().Confirm(/*count_as_age=*/true);
    EXPECT_EQ(StartAfter(restored, 5 * kSecond) > Offset(0), later_ms > 0);
  }
}

// The first process dates a record by the fast clock, so the second one sees no downtime.
TEST_P(UnprovenTimeTest, AJumpBeforeTheLastStartIsNoAge) {
  RestartWithoutClockFiles(live_, kYearMs);
  EXPECT_EQ(StartAfter(live_, kSecond), Offset(0));
  ASSERT_EQ(live_.CreateTopic("other"), absl::OkStatus());
  ASSERT_TRUE(live_.Write({"other", "x"}).ok());
  for (size_t n = 0; n < GetParam(); ++n) live_.sim.node(n).broker().NoteConditions();
  live_.RunFor(kSecond);
  for (size_t n = 0; n < GetParam(); ++n) live_.sim.node(n).Crash();
  for (size_t n = 0; n < GetParam(); ++n) live_.sim.node(n).Start();
  ASSERT_EQ(live_.AwaitStart(), absl::OkStatus());
  ExpectRecordsToLastTheirRetention(live_);
}

// As in an upgrade. Only the first broker has logs from before the jump.
TEST(UnprovenTimeOfPeersTest, NeitherYoungerLogsNorAnOlderReleaseRefuteAJump) {
  for (const int64_t age_of_logs : {1'000, 200'000}) {
    TieredCluster old(1, 1, {.interval = 0}), young(2, 1, {.interval = 0});
    ASSERT_EQ(old.AwaitStart(), absl::OkStatus());
    const WallTime written = old.Wall();
    young.sim.scheduler.SetWall(written + kYearMs - age_of_logs);
    ASSERT_EQ(young.AwaitStart(), absl::OkStatus());
    young.RunFor(age_of_logs * kMillisecond);
    const auto restart = [](TieredCluster& cluster, WallTime now) -> ClockWatch& {
      cluster.sim.node(0).Crash();
      cluster.sim.node(0).disk().RemoveFile("data/clock").IgnoreError();
      cluster.sim.scheduler.SetWall(now);
      cluster.sim.node(0).Start();
      EXPECT_EQ(cluster.AwaitStart(), absl::OkStatus());
      return cluster.sim.node(0).broker().partitions().clock_watch();
    };
    const ClockReport report = restart(young, young.Wall()).Report();
    ClockWatch& watch = restart(old, young.Wall());
    watch.Hear(NodeId(2), young.Wall(), report);
    EXPECT_GE(watch.UnprovenMs(written), kYearMs - 60'000);
    watch.Hear(NodeId(3), old.Wall());
    EXPECT_GE(watch.UnprovenMs(written), kYearMs - 60'000);
  }
}

TEST_P(UnprovenTimeTest, AJumpBeforeTheRestorePointIsNoAge) {
  RestartWithoutClockFiles(live_, kYearMs);
  ASSERT_TRUE(live_.Backup().ok());
  TieredCluster restored(2, GetParam(), {.interval = 0}, RestoreOptions(),
                         live_.bucket().objects());
  restored.sim.scheduler.SetWall(live_.Wall());
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  ExpectRecordsToLastTheirRetention(restored);
}

// The broker that loads "other" has a later gap, and its logs know nothing of the jump.
TEST_P(UnprovenTimeTest, AShareThatBeginsAfterAJumpIsNoWitness) {
  ASSERT_EQ(live_.Alter("t", {{"retention.ms", "600000"}}), absl::OkStatus());
  RestartWithoutClockFiles(live_, kYearMs);
  ASSERT_EQ(live_.CreateTopic("other"), absl::OkStatus());
  ASSERT_TRUE(live_.Write({"other", "x"}).ok());
  for (int i = 0; i < 3; ++i) {
    live_.RunFor(25 * kSecond);
    ASSERT_TRUE(live_.Write({"t", std::string(70'000, 'x')}).ok());
  }
  ASSERT_TRUE(live_.Backup().ok());
  TieredCluster restored(2, GetParam(), {.interval = 0}, RestoreOptions(),
                         live_.bucket().objects());
  restored.sim.scheduler.SetWall(live_.Wall());
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  EXPECT_EQ(StartAfter(restored, 10 * kSecond), Offset(0));
}

TEST_P(UnprovenTimeTest, ARightClockDelaysNothing) {
  RestartWithoutClockFiles(live_, 0);
  EXPECT_EQ(live_.sim.node(0).broker().partitions().clock_watch().UnprovenMs(WallTime{1}), 0);
}

}  // namespace varve::server::unproven_time_test
