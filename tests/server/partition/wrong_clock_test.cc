// The invariant: whatever jumps the wall clocks make, nothing is deleted before its age limit has
// really passed. Smaller steps and downtimes count after an hour (clock_steps_test.cc).
#include <gtest/gtest.h>

#include <array>
#include <map>
#include <tuple>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_file.h"
#include "server/cluster/mark_note.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/campaign.h"
#include "tests/support/server/sim_cluster.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server {
namespace {

constexpr int64_t kOneHourMs = 3'600'000;
constexpr int64_t kShortJumpMs = kOneHourMs * 24 * 200;
constexpr int64_t kLongJumpMs = kOneHourMs * 24 * 1200;
constexpr int64_t kWrongClockRetentionMs = 90'000;
constexpr int64_t kAgeToleranceMs = 5'000;

// Brokers with a topic whose every record is watched.
class WrongClockWorld {
 public:
  WrongClockWorld(uint64_t seed, size_t brokers) : cluster(seed, brokers), errors_ms_(brokers) {
    EXPECT_TRUE(cluster.AwaitReady());
    Pass(3);
    auto request = CreationOf("t", 1, static_cast<uint32_t>(brokers));
    AddSetting("retention.ms", StrCat(kWrongClockRetentionMs), request.mutable_settings());
    AddSetting("segment.ms", StrCat(2'000), request.mutable_settings());
    EXPECT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
    Write();
  }

  // Does what the process does each second, and checks the invariant.
  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      for (size_t n = 0; n < cluster.size(); ++n)
        if (cluster.node(n).ready()) cluster.node(n).broker().NoteConditions();
      cluster.scheduler.RunFor(kSecond);
      CheckAges();
    }
  }
  void Write() {
    const MonoTime before = cluster.scheduler.Now();
    if (const auto result = cluster.Append("t", 0, "x", kSecond); result.ok()) {
      kept[result->base_offset] = before;
      last_date = result->append_time;
    }
  }
  void SetError(size_t n, int64_t ms) {
    cluster.node(n).StepWall(ms - std::exchange(errors_ms_[n], ms));
  }
  bool Confirm(size_t n, bool count_as_age = false) {
    v1::ConfirmClockRequest request;
    request.set_count_as_age(count_as_age);
    return cluster.Ask(n, kConfirmClockCall, request).ok();
  }
  bool Reports(ConditionCode code) {
    for (size_t n = 0; n < cluster.size(); ++n) {
      const auto reply = cluster.Ask(n, kDescribeBrokerCall, v1::DescribeBrokerRequest());
      for (const Condition& condition : ReadConditions(reply.value().conditions()))
        if (condition.code == code) return true;
    }
    return false;
  }
  // Restarts the brokers from `first` to before `end`, whose clocks have the error by then.
  void Restart(size_t first, size_t end, bool reboot, std::optional<int64_t> error_ms) {
    for (size_t n = first; n < end; ++n) {
      cluster.node(n).Crash(reboot);
      if (reboot) cluster.node(n).Reboot();
      if (error_ms) SetError(n, *error_ms);
    }
    for (size_t n = first; n < end; ++n) cluster.node(n).Start();
    ASSERT_TRUE(cluster.AwaitReady());
  }
  uint64_t ReadyMessages() {
    SimQueueClient client(cluster, 0);
    return client.Call(&QueueChannel::DescribeQueue, "q").value().info.statistics().ready();
  }

  SimCluster cluster;
  std::map<Offset, MonoTime> kept;
  WallTime last_date;

 private:
  void CheckAges() {
    for (size_t n = 0; n < cluster.size() && !kept.empty(); ++n) {
      if (!cluster.node(n).ready()) continue;
      const auto group = cluster.node(n).broker().catalogue().FindGroup("t", {});
      if (!group.ok()) continue;
      cluster.OnReplica(n, *group, [this](Partition* replica) {
        if (replica == nullptr) return;
        replica->ReviewRetention();
        for (auto at = kept.begin(); at != kept.end() && at->first < replica->log_start();
             at = kept.erase(at))
          EXPECT_GE((cluster.scheduler.Now() - at->second) / kMillisecond,
                    kWrongClockRetentionMs - kAgeToleranceMs)
              << "offset " << at->first << " was deleted early";
      });
    }
  }

  std::vector<int64_t> errors_ms_;
};

class WrongClockStormTest : public ::testing::TestWithParam<std::tuple<size_t, int>> {};
INSTANTIATE_TEST_SUITE_P(
    , WrongClockStormTest,
    ::testing::Combine(::testing::Values(1, 2, 3),
                       ::testing::Range(1, 1 + static_cast<int>(CampaignRuns({1, 4, 4})))));

TEST_P(WrongClockStormTest, NothingIsDeletedEarly) {
  constexpr std::array<int64_t, 6> kErrorsMs = {
      0, 0, 2 * kShortJumpMs, -kShortJumpMs, kLongJumpMs, -kLongJumpMs};
  const auto [brokers, number] = GetParam();
  const uint64_t seed = 100 * brokers + static_cast<uint64_t>(number);
  const auto random = SeededRandom(seed);
  WrongClockWorld world(seed, brokers);
  {
    SimQueueClient client(world.cluster, 0);
    client.Declare("q", {{"x-message-ttl", "1800000"}});
    client.Publish("", "q", "task");
  }
  for (int step = 0; step < 16 && !HasFailure(); ++step) {
    const bool all = random->Next() % 2 == 0;
    const size_t first = all ? 0 : random->Next() % brokers;
    const size_t end = all ? brokers : first + 1;
    const int64_t error_ms = kErrorsMs[random->Next() % kErrorsMs.size()];
    const uint64_t action = random->Next() % 8;
    SCOPED_TRACE(testing::Message() << "step " << step << ", action " << action);
    for (size_t n = first; n < end && action < 5; ++n)
      action < 3 ? world.SetError(n, error_ms) : void(world.Confirm(n));
    if (action >= 5)
      world.Restart(first, end, action > 5, action == 7 ? std::optional(error_ms) : std::nullopt);
    world.Write();
    world.Pass(3);
  }
  // The operator follows the advice.
  for (size_t n = 0; n < brokers; ++n) world.SetError(n, 0);
  world.Pass(4);
  for (size_t n = 0; n < brokers; ++n) world.Confirm(n);
  world.Pass(4);
  EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
  EXPECT_EQ(world.ReadyMessages(), 1U);
  world.Write();
  if (world.Reports(ConditionCode::kFutureAppendTimes)) return world.Pass(10);
  EXPECT_LE(std::abs(world.last_date - world.cluster.scheduler.clock().Wall()), 61'000);
  world.Pass(kWrongClockRetentionMs / 1000 + 25);
  EXPECT_TRUE(world.kept.empty()) << "retention does not resume";
}

TEST(WrongClockTest, AJumpIsRememberedUntilItIsUndone) {
  WrongClockWorld world(1, 1);
  world.SetError(0, kLongJumpMs);
  for (const bool reboot : {false, true}) {
    world.Pass(2);
    world.Restart(0, 1, reboot, std::nullopt);
    EXPECT_TRUE(world.Reports(ConditionCode::kDeletionPaused));
  }
  world.SetError(0, 0);
  EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
  EXPECT_EQ(world.kept.size(), 1U);
}

TEST(WrongClockTest, RecordsAreDatedByTheWallClockRightAfterAStep) {
  WrongClockWorld world(1, 1);
  for (const int64_t error_ms : {int64_t{600'000}, kLongJumpMs}) {
    world.SetError(0, error_ms);
    world.Write();
    EXPECT_LT(std::abs(world.last_date - world.cluster.scheduler.clock().Wall() - error_ms), 1'000);
  }
}

TEST(WrongClockTest, ANightWithoutPowerCountsAsAge) {
  for (const size_t brokers : {1U, 3U}) {
    WrongClockWorld world(1, brokers);
    {
      SimQueueClient client(world.cluster, 0);
      client.Declare("q", {{"x-message-ttl", StrCat(4 * kOneHourMs)}});
      client.Publish("", "q", "task");
    }
    const auto alter = AlterationOf("t", {{"retention.ms", StrCat(4 * kOneHourMs)}});
    ASSERT_TRUE(world.cluster.Ask(*world.cluster.Controller(), kAlterTopicCall, alter).ok());
    world.Pass(2);
    world.kept.clear();
    world.Restart(0, brokers, /*reboot=*/true, 8 * kOneHourMs);
    world.Pass(5);
    EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
    EXPECT_FALSE(world.Reports(ConditionCode::kDeletionOverdue));
    EXPECT_EQ(world.ReadyMessages(), 1U);
    EXPECT_EQ(world.cluster.ReadAll("t", 0).status(), absl::OkStatus());
    for (size_t n = 0; n < brokers; ++n) ShortenHold(world.cluster.node(n).broker());
    // An idle queue looks at its timers once a minute.
    world.Pass(61);
    EXPECT_EQ(world.ReadyMessages(), 0U);
    EXPECT_EQ(ReasonOf(world.cluster.ReadAll("t", 0).status()), Reason::OFFSET_OUT_OF_RANGE);
  }
}

// One broker misses the release, and returns with its jump.
TEST(WrongClockTest, OverdueRecordsAreReportedAndOneCommandReleasesThem) {
  WrongClockWorld world(1, 3);
  world.Restart(0, 3, /*reboot=*/true, kLongJumpMs);
  world.Pass(3);
  EXPECT_TRUE(world.Reports(ConditionCode::kDeletionOverdue));
  ASSERT_TRUE(world.Confirm(0));
  world.Pass(3);
  EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
  EXPECT_TRUE(world.Reports(ConditionCode::kDeletionOverdue));
  world.kept.clear();
  world.cluster.node(2).Crash();
  ASSERT_TRUE(world.Confirm(0, /*count_as_age=*/true));
  world.cluster.node(2).Start();
  ASSERT_TRUE(world.cluster.AwaitReady());
  world.Pass(5);
  for (size_t n = 0; n < 3; ++n)
    EXPECT_EQ(world.cluster.node(n).broker().partitions().clock_watch().UnprovenMs(WallTime{1}), 0);
  EXPECT_FALSE(world.Reports(ConditionCode::kDeletionOverdue));
  EXPECT_EQ(ReasonOf(world.cluster.ReadAll("t", 0).status()), Reason::OFFSET_OUT_OF_RANGE);
}

TEST(WrongClockTest, AnEmptyQueueFreesItsSpaceDuringThePause) {
  WrongClockWorld world(1, 1);
  world.Restart(0, 1, /*reboot=*/true, kShortJumpMs);
  SimQueueClient client(world.cluster, 0);
  client.Declare("q", {{"x-max-length", "1"}});
  for (int i = 0; i < 100; ++i) client.Publish("", "q", std::string(100'000, 'x'));
  world.Pass(60);
  ASSERT_TRUE(world.Reports(ConditionCode::kDeletionPaused));
  const auto broker = world.cluster.Ask(0, kDescribeBrokerCall, v1::DescribeBrokerRequest());
  EXPECT_LT(broker.value().data_bytes(), 2'000'000U);
}

TEST(WrongClockTest, TheFirstRecordAfterALongDowntimeKeepsNoOverdueRecords) {
  WrongClockWorld world(1, 1);
  auto alter = AlterationOf("t");
  alter.add_unset("segment.ms");
  ASSERT_TRUE(world.cluster.Ask(0, kAlterTopicCall, alter).ok());
  world.kept.clear();
  world.Restart(0, 1, /*reboot=*/true, kShortJumpMs);
  world.Write();
  ASSERT_TRUE(world.Confirm(0, /*count_as_age=*/true));
  world.Pass(3);
  EXPECT_EQ(ReasonOf(world.cluster.ReadAll("t", 0).status()), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(world.kept.size(), 1U);
}

TEST(WrongClockTest, ABrokerWhoseClockIsOffReleasesNothing) {
  WrongClockWorld world(1, 3);
  world.SetError(0, kLongJumpMs);
  EXPECT_FALSE(world.Confirm(0, /*count_as_age=*/true));
}

TEST(WrongClockTest, ABootIn1970DelaysAndDeletesNothing) {
  for (const size_t brokers : {1U, 3U}) {
    WrongClockWorld world(1, brokers);
    const WallTime before = world.last_date;
    world.Restart(0, brokers, /*reboot=*/true, -before.value());
    world.Pass(5);
    for (size_t n = 0; n < brokers; ++n)
      EXPECT_GE(world.cluster.node(n).broker().partitions().clock_watch().BestWall(),
                before - ClockFile::kSaveIntervalMs);
    for (size_t n = 0; n < brokers; ++n) world.SetError(n, 0);
    world.Pass(5);
    EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
    EXPECT_EQ(world.kept.size(), 1U);
  }
}

TEST(WrongClockTest, WhatANewClusterWroteIn1970IsNotOldAfterTheCorrection) {
  SimScheduler scheduler(1);
  const WallTime right = scheduler.clock().Wall();
  scheduler.SetWall(WallTime{5'000});
  ClockWatch watch(scheduler.clock());
  scheduler.SetWall(right);
  EXPECT_EQ(watch.TimeForLimit(kOneHourMs), WallTime{5'000});
}

TEST(WrongClockTest, FutureDatesAreReported) {
  WrongClockWorld world(1, 1);
  world.Restart(0, 1, /*reboot=*/true, kLongJumpMs);
  world.Write();
  world.SetError(0, 0);
  world.Confirm(0);
  EXPECT_TRUE(world.Reports(ConditionCode::kFutureAppendTimes));
  world.Pass(6);
  EXPECT_EQ(world.cluster.node(0).broker().CountConditions()[ConditionCode::kFutureAppendTimes],
            1U);
}

TEST(WrongClockTest, OnlyABrokerThatKeptRunningProvesDowntime) {
  WrongClockWorld world(1, 3);
  const auto unproven_ms = [&] {
    world.Pass(3);
    return world.cluster.node(0).broker().partitions().clock_watch().UnprovenMs(WallTime{1});
  };
  world.cluster.node(0).Crash();
  world.kept.clear();
  for (const size_t n : {1U, 2U})
    Suspend(world.cluster.node(n), world.cluster.node(n).broker(), kShortJumpMs);
  world.cluster.node(0).StepWall(kShortJumpMs);
  world.Pass(5);
  world.Restart(0, 1, /*reboot=*/true, std::nullopt);
  EXPECT_EQ(unproven_ms(), 0);
  world.Restart(0, 3, /*reboot=*/true, kLongJumpMs);
  EXPECT_GE(unproven_ms(), kLongJumpMs);
  world.cluster.node(0).Crash();
  world.cluster.node(0).Wipe();
  world.cluster.node(0).Start();
  ASSERT_TRUE(world.cluster.AwaitReady());
  EXPECT_GE(unproven_ms(), kLongJumpMs) << "a new broker learns of the gap";
}

// All three brokers boot with these errors, the last one on a new disk. The first two may have lost
// their clock files.
struct NewDiskCase {
  std::array<int64_t, 3> errors_ms;
  bool clock_files = true;
  bool second_stops = false;
};
class NewDiskClockTest : public ::testing::TestWithParam<NewDiskCase> {};
INSTANTIATE_TEST_SUITE_P(
    , NewDiskClockTest,
    ::testing::Values(NewDiskCase{{0, 0, 0}, false}, NewDiskCase{{0, 0, kLongJumpMs}},
                      NewDiskCase{{0, 0, -kLongJumpMs}, false},
                      NewDiskCase{{kLongJumpMs, kLongJumpMs, kLongJumpMs}},
                      NewDiskCase{{kLongJumpMs, kLongJumpMs, kLongJumpMs}, false},
                      NewDiskCase{{kShortJumpMs, kShortJumpMs, 0}, false},
                      NewDiskCase{{kLongJumpMs, 0, kShortJumpMs}},
                      NewDiskCase{{kShortJumpMs, kLongJumpMs, 2 * kShortJumpMs}, false},
                      NewDiskCase{{kShortJumpMs, kShortJumpMs, 2 * kShortJumpMs}, true, true}));

TEST_P(NewDiskClockTest, NothingIsDeletedEarlyAndRetentionGoesOn) {
  const NewDiskCase& given = GetParam();
  WrongClockWorld world(1, 3);
  for (int i = 0; i < 2; ++i) {
    world.Pass(3);
    world.Write();
  }
  const WallTime written = world.last_date;
  const MonoTime written_at = world.cluster.scheduler.Now();
  for (size_t n = 0; n < 3; ++n) {
    world.cluster.node(n).Crash();
    world.cluster.node(n).Reboot();
    world.SetError(n, given.errors_ms[n]);
    if (!given.clock_files) world.cluster.node(n).disk().RemoveFile("data/clock").IgnoreError();
  }
  world.cluster.node(2).Wipe();
  for (size_t n = 0; n < 3; ++n) world.cluster.node(n).Start();
  world.Pass(6);
  if (given.second_stops) world.cluster.node(1).Crash();
  world.Pass(4);
  // Any broker that is not stopped by the median may come to lead.
  for (size_t n = 0; n < 3; ++n) {
    if (!world.cluster.node(n).ready()) continue;
    ClockWatch& watch = world.cluster.node(n).broker().partitions().clock_watch();
    watch.Confirm();
    if (!watch.Check().empty()) continue;
    EXPECT_LE(watch.TimeForLimit(kWrongClockRetentionMs) - written,
              (world.cluster.scheduler.Now() - written_at) / kMillisecond + kAgeToleranceMs)
        << "broker " << n;
  }
  world.Pass(3);
  EXPECT_EQ(world.kept.size(), 3U);
  // The operator corrects the clocks, unless they agree, in which case nobody notices.
  if (given.second_stops) world.cluster.node(1).Start();
  for (size_t n = 0; n < 3 && given.errors_ms[0] != given.errors_ms[2]; ++n) world.SetError(n, 0);
  for (int round = 0; round < 2; ++round) {
    world.Pass(4);
    for (size_t n = 0; n < 3; ++n) world.Confirm(n);
  }
  world.Pass(kWrongClockRetentionMs / 1000 + 25);
  EXPECT_FALSE(world.Reports(ConditionCode::kDeletionPaused));
  EXPECT_TRUE(world.kept.empty() || world.Reports(ConditionCode::kFutureAppendTimes))
      << "retention does not resume";
}

// The new broker's clock is the median, and it hears the faster peer first.
TEST(WrongClockTest, ANewBrokerBetweenTwoClocksTakesOverTheDoubtsOfTheSlowerOne) {
  SimScheduler scheduler(1);
  const WallTime now = scheduler.clock().Wall(), written = now - 2 * kLongJumpMs;
  ClockWatch watch(scheduler.clock());
  for (const WallTime time : {now + kLongJumpMs, now - kLongJumpMs}) {
    ClockReport report{time};
    report.history.NoteJump(written, time);
    watch.Hear(NodeId(time > now ? 2 : 3), time, report);
  }
  EXPECT_EQ(watch.AdmitData(), absl::OkStatus());
  EXPECT_LE(watch.TimeForLimit(kWrongClockRetentionMs), written);
}

TEST(WrongClockTest, TwoBrokersThatDisagreeDoNotRaiseEachOthersDoubts) {
  SimScheduler slow(1), fast(2);
  fast.SetWall(slow.clock().Wall() + kShortJumpMs);
  const WallTime begin = slow.clock().Wall();
  ClockWatch first(slow.clock()), second(fast.clock());
  first.Resume(begin - kShortJumpMs, std::nullopt);
  for (int i = 0; i < 2'000; ++i) {
    first.Hear(NodeId(2), fast.clock().Wall(), second.Report());
    second.Hear(NodeId(1), slow.clock().Wall(), first.Report());
    for (SimScheduler* one : {&slow, &fast}) one->RunFor(100 * kMillisecond);
  }
  EXPECT_EQ(first.UnprovenMs(begin + 1), 0);
  EXPECT_EQ(first.UnprovenMs(begin - kShortJumpMs), kShortJumpMs);
  EXPECT_EQ(second.UnprovenMs(begin - kShortJumpMs), 2 * kShortJumpMs);
}

// The brokers share a source of time, and follow it one after the other.
TEST(WrongClockTest, AJumpOfAllClocksCountsOnceAndItsCorrectionUndoesIt) {
  WrongClockWorld world(1, 3);
  for (const int64_t error_ms : {kLongJumpMs, int64_t{0}}) {
    for (size_t n = 0; n < 3; ++n) {
      world.SetError(n, error_ms);
      world.Pass(1);
    }
    world.Pass(4);
    for (size_t n = 0; n < 3; ++n) {
      ClockWatch& watch = world.cluster.node(n).broker().partitions().clock_watch();
      EXPECT_LT(std::abs(watch.UnprovenMs(WallTime{1}) - error_ms), kAgeToleranceMs) << n;
    }
  }
}

TEST(WrongClockTest, LimitsAreExtendedUntilTheyHavePassedSinceTheJump) {
  SimScheduler scheduler(1);
  ClockWatch watch(scheduler.clock());
  scheduler.StepWall(kLongJumpMs);
  watch.Confirm();
  scheduler.RunFor(599 * kSecond);
  EXPECT_EQ(watch.Extend(600 * kSecond), 600 * kSecond + kLongJumpMs * kMillisecond);
  EXPECT_EQ(watch.Extend(INT64_MAX), INT64_MAX);
  scheduler.RunFor(kSecond);
  EXPECT_EQ(watch.Extend(600 * kSecond), 600 * kSecond);
}

TEST(WrongClockTest, TheOldestHeartbeatAfterAFreezeRaisesNoDoubt) {
  SimScheduler scheduler(1);
  ClockWatch watch(scheduler.clock());
  const WallTime before = scheduler.clock().Wall();
  for (const Nanos frozen : {Nanos{0}, kShortJumpMs * kMillisecond}) {
    scheduler.RunFor(frozen);
    for (const uint32_t node : {2U, 3U}) watch.Hear(NodeId(node), before);
    EXPECT_EQ(watch.Check(), "");
    EXPECT_EQ(watch.UnprovenMs(before), 0);
  }
}

TEST(WrongClockTest, TheLargestNoteFitsAHeartbeatAndForgetsNoLag) {
  MarkNote note;
  note.peer_address = std::string(300, 'a');
  note.lag.resize(kMaxLagRanges);
  note.clock = ClockReport{WallTime{1'000}, {}, WallTime{1}, WallTime{2}, WallTime{3}, 4};
  for (int i = 1; i < 100; ++i)
    note.clock->history.MergeSlow({}, WallTime{1'000 + 2 * i - 100}, WallTime{1'000 + i});
  const std::string bytes = EncodeMarkNote(note);
  EXPECT_LE(bytes.size(), raft::kMaxNoteBytes);
  const ClockReport read = DecodeMarkNote(bytes, NodeId{1}, NodeId{2}).value().clock.value();
  for (int i = 1; i < 100; ++i) EXPECT_GE(read.history.UnprovenMs(WallTime{999 + i}), 100 - i);
  EXPECT_EQ(read.released_at, WallTime{3});
  EXPECT_EQ(read.held_ms, 4);
}

// This file was written at feature level 9 and must never change.
TEST(WrongClockTest, TheStoredClockStaysReadable) {
  std::string bytes = absl::HexStringToBytes(
      "5641525645434c4b010004000000626f6f748813000000000000402bfeffffffffff0068e5cf8b010000"
      "c025d6cf8b010000804ddfcf8b0100000180d14ccf8b01000080ee360000000000dbecf239");
  const StoredClock stored = DecodeStoredClock(bytes).value();
  EXPECT_EQ(stored.boot_id, "boot");
  EXPECT_EQ(stored.uptime_ms, 5'000);
  EXPECT_EQ(stored.time, WallTime{1'700'000'000'000});
  EXPECT_EQ(stored.history.UnprovenMs(WallTime{1}), 600'000 + kOneHourMs);
  // The field at bytes 26 to 33 is no longer used, and the last four are the checksum.
  const std::string again = EncodeStoredClock(stored);
  EXPECT_EQ(again.substr(0, 26), bytes.substr(0, 26));
  EXPECT_EQ(again.substr(34, again.size() - 38), bytes.substr(34, bytes.size() - 38));
  for (char& byte : bytes) {
    byte = static_cast<char>(~byte);
    EXPECT_FALSE(DecodeStoredClock(bytes).has_value());
    byte = static_cast<char>(~byte);
  }
}

// Release 0.3.0 doubted every downtime, and all time before its first start.
TEST(WrongClockTest, OnlyTheLargeDoubtsOfAnEarlierReleaseRemain) {
  SimScheduler scheduler(1);
  const WallTime now = scheduler.clock().Wall();
  for (const int64_t doubt_ms : {8 * kOneHourMs, kLongJumpMs, now.value() - 1}) {
    std::string bytes;
    ByteWriter out(&bytes);
    for (const WallTime time : {now - doubt_ms, now}) out.Put<int64_t>(time.value());
    out.Put<uint8_t>(0);
    ByteReader in(bytes);
    ClockWatch watch(scheduler.clock());
    watch.Resume(now, ClockHistory::Decode(&in).value());
    EXPECT_EQ(watch.UnprovenMs(WallTime{1}), doubt_ms == kLongJumpMs ? doubt_ms : 0);
  }
}

}  // namespace
}  // namespace varve::server
