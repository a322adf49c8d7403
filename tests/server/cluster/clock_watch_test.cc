// A clock that is wrong: judged by the median, stamps nothing, deletes nothing, leads nothing.
#include "server/cluster/clock_watch.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr int64_t kDayMs = 24 * 3600 * int64_t{1000};

// One broker's watch, and the heartbeats of two others whose clocks are right.
class MedianTest : public ::testing::Test {
 protected:
  void Beat(Nanos span = 100 * kMillisecond) {
    for (Nanos passed = 0; passed < span; passed += 100 * kMillisecond) {
      scheduler.RunFor(100 * kMillisecond);
      for (uint32_t node = 2; node <= others + 1; ++node)
        Hear(watch, node, scheduler.clock().Wall() - delay_ms);
    }
  }
  // The peer has seen no jump.
  static void Hear(ClockWatch& receiver, uint32_t node, WallTime time) {
    receiver.Hear(NodeId(node), time, ClockReport{time});
  }
  [[nodiscard]] WallTime Stamp() { return watch.stamp_clock().Wall(); }

  SimScheduler scheduler{1};
  SkewedClock clock{scheduler.clock()};
  ClockWatch watch{clock};
  uint32_t others = 2;
  int64_t delay_ms = 0;
};

TEST_F(MedianTest, AClockThatAgreesIsNotOff) {
  delay_ms = 400;  // heartbeats that took long
  Beat(5 * kSecond);
  EXPECT_EQ(watch.Check(), "");
  EXPECT_EQ(watch.Off(), "");
  EXPECT_EQ(Stamp(), clock.Wall());
  clock.Step(-600);  // with the delay it is less off than it seems, either way
  Beat(5 * kSecond);
  EXPECT_EQ(watch.Off(), "");
}

TEST_F(MedianTest, AStepStampsNothingAtOnceAndIsOffAfterASecond) {
  for (const int64_t step : {int64_t{1'500}, int64_t{-1'500}, 30 * kDayMs, -30 * kDayMs}) {
    SCOPED_TRACE(testing::Message() << "step " << step);
    Beat(5 * kSecond);
    EXPECT_EQ(Stamp(), clock.Wall());
    clock.Step(step);
    EXPECT_EQ(Stamp(), WallTime{}) << "before any heartbeat after the step";
    EXPECT_NE(watch.Check(), "");
    EXPECT_EQ(ReasonOf(watch.AdmitData()), Reason::CLOCK_OFF);
    EXPECT_EQ(watch.Off(), "") << "others lead only when it lasts";
    Beat(1'200 * kMillisecond);
    EXPECT_EQ(ReasonOf(watch.AdmitData()), Reason::CLOCK_OFF);
    EXPECT_NE(watch.Off().find(step > 0 ? "ahead of" : "behind"), std::string::npos) << watch.Off();
    scheduler.RunFor(25 * 3600 * kSecond);  // longer than a pause lasts without a median
    Beat(5 * kSecond);
    EXPECT_NE(watch.Off(), "");
    EXPECT_NE(watch.Check(), "");
    clock.Step(-step);
    // The correction is a jump too, which the other brokers disprove.
    Beat();
    EXPECT_EQ(watch.Off(), "");
    EXPECT_EQ(watch.Check(), "");
    EXPECT_EQ(Stamp(), clock.Wall());
    EXPECT_EQ(watch.UnprovenMs(WallTime{1}), 0);
  }
}

// The two that are behind still take records.
TEST_F(MedianTest, HalfOfTheBrokersDoNotConfirmAJump) {
  others = 3;
  Beat(kSecond);
  clock.Step(365 * kDayMs);
  Hear(watch, 2, clock.Wall());
  Hear(watch, 3, scheduler.clock().Wall());
  EXPECT_EQ(Stamp(), clock.Wall()) << "nor do they say that it is wrong";
  EXPECT_NE(watch.Check(), "");
  EXPECT_EQ(watch.UnprovenMs(clock.Wall() - 1), 365 * kDayMs);
}

TEST_F(MedianTest, AClockInTheMiddleDoesNotConfirmItsOwnJump) {
  Beat(kSecond);
  clock.Step(30 * kDayMs);
  Hear(watch, 2, scheduler.clock().Wall() + 60 * kDayMs);
  EXPECT_NE(watch.Check(), "") << "no other broker agrees with it";
  scheduler.RunFor(ClockWatch::kSampleAge + kSecond);
  Hear(watch, 2, clock.Wall());
  EXPECT_EQ(watch.Check(), "") << "two of three agree";
}

TEST_F(MedianTest, AClockThatIsOffStaysSoUntilAMedianClearsIt) {
  Beat(kSecond);
  clock.Step(5'000);
  Beat(2 * kSecond);
  ASSERT_NE(watch.Off(), "");
  watch.Forget(NodeId(3));
  clock.Step(-5'000);
  scheduler.RunFor(60 * kSecond);
  EXPECT_NE(watch.Off(), "") << "two brokers have no median";
  Beat();
  EXPECT_EQ(watch.Off(), "");
}

TEST_F(MedianTest, FewerThanThreeBrokersJudgeNobody) {
  others = 1;
  Beat(kSecond);
  clock.Step(5'000);
  Beat(5 * kSecond);
  EXPECT_EQ(watch.Off(), "");
  EXPECT_EQ(Stamp(), clock.Wall());
  others = 3;  // of four, two against two say nothing
  clock.Step(-5'000);
  Beat(5 * kSecond);
  for (int i = 0; i < 30; ++i) {
    scheduler.RunFor(100 * kMillisecond);
    watch.Hear(NodeId(2), clock.Wall());
    for (const uint32_t node : {3u, 4u}) watch.Hear(NodeId(node), clock.Wall() + 10'000);
  }
  EXPECT_EQ(watch.Off(), "");
}

// A process that was frozen finds old heartbeats first.
TEST_F(MedianTest, OldHeartbeatsAfterAFreezeDoNotMakeTheClockOff) {
  Beat(kSecond);
  scheduler.RunFor(10 * kSecond);
  const WallTime now = scheduler.clock().Wall();
  for (int64_t ago = 10'000; ago >= 0; ago -= 100)
    for (const uint32_t node : {2u, 3u}) watch.Hear(NodeId(node), now - ago);
  EXPECT_EQ(watch.Off(), "");
  EXPECT_EQ(watch.Check(), "");
}

TEST_F(MedianTest, ThePauseOfALongRestEndsWithABrokerThatKeptRunning) {
  ClockWatch other(clock);
  for (ClockWatch* rested : {&watch, &other}) rested->Resume(clock.Wall() - 7 * kDayMs, {});
  watch.Hear(NodeId(2), clock.Wall(), other.Report());
  EXPECT_NE(watch.Check(), "");
  Hear(watch, 3, clock.Wall());
  EXPECT_EQ(watch.Check(), "");
}

TEST_F(MedianTest, AHeartbeatOfNoTimeSaysNothing) {
  Beat(kSecond);
  for (const int64_t bad : {INT64_MIN, int64_t{-1}, INT64_MAX}) {
    watch.Hear(NodeId(2), WallTime(bad));
    EXPECT_EQ(Stamp(), clock.Wall());
    EXPECT_EQ(watch.Check(), "");
  }
}

// --- Brokers
// --------------------------------------------------------------------------------------

class ClockClusterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    auto request = CreationOf("t", 1, 3);
    request.mutable_config()->set_segment_bytes(64 << 10);
    AddSetting("retention.ms", StrCat(7 * kDayMs), request.mutable_settings());
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
    for (int i = 0; i < 30; ++i)
      ASSERT_TRUE(cluster.Append("t", 0, StrCat(i, ":", std::string(10'000, 'x'))).ok());
    leader = *cluster.LeaderOf("t", 0);
  }
  absl::Status ProduceAt(size_t node) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{PlainRecord{}}});
    const auto reply = cluster.Ask(node, &BrokerService::Produce, std::move(request));
    return reply.ok() ? reply->results[0].status : reply.status();
  }
  void ExpectEverythingIsThere(size_t records) {
    const auto all = cluster.ReadAll("t", 0);
    ASSERT_TRUE(all.ok()) << all.status();
    EXPECT_EQ(all->size(), records);
  }
  // How far beyond the true time any entry of the log claims to have been appended.
  int64_t NewestAhead() {
    WallTime newest;
    for (size_t i = 0; i < 3; ++i)
      cluster.OnReplica(
          i, *cluster.node(i).broker().catalogue().FindGroup("t", {}),
          [&](Partition* replica) { newest = std::max(newest, replica->log().end().append_time); });
    return newest - cluster.scheduler.clock().Wall();
  }

  SimCluster cluster{21, 3};
  size_t leader = 0;
};

TEST_F(ClockClusterTest, AStepOfThirtyDaysDeletesNothingAndLeadsNothing) {
  cluster.node(leader).StepWall(30 * kDayMs);
  cluster.node(leader).broker().partitions().ReviewRetention();  // its timer is a week away
  EXPECT_EQ(ReasonOf(ProduceAt(leader)), Reason::CLOCK_OFF);
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(ReasonOf(ProduceAt(leader)), Reason::NOT_LEADER);
  const auto next = cluster.LeaderOf("t", 0);
  ASSERT_TRUE(next.has_value());
  EXPECT_NE(*next, leader);
  EXPECT_NE(*cluster.Controller(), leader);
  ASSERT_TRUE(cluster.Append("t", 0, "the others take records").ok());
  cluster.scheduler.RunFor(90 * kSecond);  // whoever leads reviews meanwhile
  ExpectEverythingIsThere(31);
  EXPECT_LT(NewestAhead(), 1'000);
  EXPECT_NE(cluster.node(leader).broker().partitions().clock_watch().Check(), "");
  cluster.node(leader).StepWall(-30 * kDayMs);
  cluster.scheduler.RunFor(kSecond);
  EXPECT_EQ(cluster.node(leader).broker().partitions().clock_watch().Check(), "");
  EXPECT_NE(ReasonOf(ProduceAt(leader)), Reason::CLOCK_OFF);
}

TEST_F(ClockClusterTest, AClockThatIsTwoSecondsOffStartsAndLeadsNothing) {
  cluster.node(leader).Crash();
  cluster.node(leader).StepWall(2'000);
  cluster.node(leader).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  EXPECT_FALSE(ProduceAt(leader).ok());
  EXPECT_NE(cluster.node(leader).broker().partitions().clock_watch().Off(), "");
  for (int i = 0; i < 3; ++i) {
    cluster.OnReplica(leader, *cluster.node(leader).broker().catalogue().FindGroup("t", {}),
                      [](Partition* partition) { EXPECT_FALSE(partition->serving()); });
    cluster.scheduler.RunFor(2 * kSecond);
  }
  ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  EXPECT_LT(NewestAhead(), 1'000);
  ExpectEverythingIsThere(31);
}

// The leaders of a topic are spread evenly again after a while, but not to where no records are
// taken.
TEST_F(ClockClusterTest, WhatABrokerGaveAwayIsNotHandedBackWhileItsClockIsOff) {
  ASSERT_TRUE(cluster.CreateTopic("spread", 6, 3).ok());
  const size_t off = 0;
  const auto count_led = [&] {
    int led = 0;
    for (uint32_t p = 0; p < 6; ++p)
      cluster.OnReplica(off,
                        *cluster.node(off).broker().catalogue().FindGroup("spread", PartitionId(p)),
                        [&](Partition* partition) { led += partition->serving() ? 1 : 0; });
    return led;
  };
  ASSERT_EQ(count_led(), 2);
  cluster.node(off).StepWall(2'000);
  cluster.scheduler.RunFor(5 * kSecond);
  for (int i = 0; i < 100; ++i) {
    cluster.scheduler.RunFor(200 * kMillisecond);
    ASSERT_EQ(count_led(), 0) << "after " << 5'000 + 200 * i << " ms";
  }
  cluster.node(off).StepWall(-2'000);
  cluster.scheduler.RunFor(20 * kSecond);
  EXPECT_EQ(count_led(), 2) << "back when the clock is right";
}

// The brokers may share a wrong source of time.
TEST_F(ClockClusterTest, AJumpOfAllClocksDeletesNothing) {
  cluster.scheduler.StepWall(8 * kDayMs);
  ASSERT_TRUE(cluster.Append("t", 0, "young").ok());
  // Timers were set by the clock before the step.
  for (size_t i = 0; i < 3; ++i) cluster.node(i).broker().partitions().ReviewRetention();
  cluster.scheduler.RunFor(90 * kSecond);
  ExpectEverythingIsThere(31);
  // One confirmation is enough for all.
  cluster.node(0).broker().partitions().clock_watch().Confirm();
  cluster.scheduler.RunFor(kSecond);
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_EQ(cluster.node(i).broker().partitions().clock_watch().Check(), "");
    cluster.node(i).broker().partitions().ReviewRetention();
  }
  cluster.scheduler.RunFor(5 * kSecond);
  ExpectEverythingIsThere(31);
}

// Two brokers have no median: a wrong time gets into the log, and stays its newest.
TEST_F(ClockClusterTest, ARecordFromTheFutureMakesNoOtherOneOld) {
  SimNode& away = cluster.node((leader + 1) % 3);
  away.Crash();
  cluster.scheduler.RunFor(5 * kSecond);
  cluster.node(leader).StepWall(30 * kDayMs);
  cluster.node(leader).broker().partitions().clock_watch().Confirm();
  ASSERT_TRUE(ProduceAt(leader).ok());
  away.Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(20 * kSecond);
  EXPECT_GT(NewestAhead(), 29 * kDayMs);
  ExpectEverythingIsThere(31);
}

}  // namespace
}  // namespace varve::server
