// Tails through a whole directory: when small appends reach their segment.
#include "storage/segment/tail_buffer.h"

#include <gtest/gtest.h>

#include <deque>
#include <utility>

#include "tests/support/storage/one_log_test.h"

namespace varve::storage {
namespace {

class TailTest : public OneLogTest {
 protected:
  TailTest() {
    host.options.tail_bytes = 32 << 10;
    host.options.tail_delay = 2 * kSecond;
    host.options.cache_bytes = 128 << 10;
    host.options.journal.file_bytes = 4 << 20;
    host.disk.SetObserver([this](const SimFileOp& op) {
      if (op.name == "write" && op.path.ends_with(".log")) ++writes;
    });
  }
  ~TailTest() override { host.disk.SetObserver(nullptr); }

  // One every 10 ms.
  void AppendMany(int count, size_t value_bytes) {
    for (int i = 0; i < count; ++i) {
      script.AppendShaped(1, value_bytes);
      Settle();
      host.scheduler.RunFor(10 * kMillisecond);
    }
  }
  void GetBusy() {
    AppendMany(TailBuffer::kBusyWorks + 1, 10);
    ASSERT_GT(host.directory->dirty_bytes(), 0u);
    writes = 0;
  }

  int writes = 0;
};

TEST(TailBufferTest, TailsThatFillAtTheSameRateAreNotDueTogether) {
  TailBuffer tails({.tail_bytes = 512 << 10, .total_bytes = 16 << 20, .delay = kSecond});
  std::vector<std::shared_ptr<ReplicaFiles>> replicas;
  replicas.reserve(24);
  for (uint64_t i = 0; i < 24; ++i)
    replicas.push_back(std::make_shared<ReplicaFiles>(kFirstTopicGroup + i, ReplicaEpoch{1}, ""));
  size_t all = 0, most_at_once = 0;
  for (int round = 0; round < 64; ++round) {
    size_t due = 0;
    for (const auto& replica : replicas)
      due += tails.Add({.replica = replica, .dirty_bytes = 8 << 10}, MonoTime{}).size();
    if (round == 0) continue;  // The directory was not busy yet.
    all += due;
    most_at_once = std::max(most_at_once, due);
  }
  EXPECT_GE(all, 20u);
  EXPECT_LE(most_at_once, 4u);
}

TEST_F(TailTest, AnIdleDirectoryWritesAtOnce) {
  AppendMany(1, 10);
  EXPECT_EQ(host.directory->dirty_bytes(), 0u);
}

TEST_F(TailTest, ABusyDirectoryWritesWhenItFallsIdle) {
  GetBusy();
  AppendMany(50, 10);
  EXPECT_EQ(writes, 0);
  host.scheduler.RunFor(2 * TailBuffer::kWindow);
  EXPECT_EQ(writes, 1);
  EXPECT_EQ(host.directory->dirty_bytes(), 0u);
}

TEST_F(TailTest, ATailIsWrittenWhenItIsLarge) {
  GetBusy();
  AppendMany(40, 1000);
  EXPECT_EQ(writes, 1);
}

TEST_F(TailTest, ATailIsWrittenWhenItIsOld) {
  GetBusy();
  for (int i = 0; i < 120; ++i) {
    AppendMany(1, 10);
    host.scheduler.RunFor(10 * kMillisecond);
  }
  EXPECT_EQ(writes, 1);
}

TEST_F(TailTest, ATailCanBeReadAndSurvivesAPowerCut) {
  GetBusy();
  EXPECT_EQ(host.Image(kGroup).value().Difference(script.image()), "");
  EXPECT_EQ(writes, 0);
  host.Crash(true);
  Reopen();
}

TEST_F(TailTest, ACleanStopLeavesNothingToRedo) {
  GetBusy();
  ASSERT_TRUE(host.Close().ok());
  Reopen();
  EXPECT_EQ(host.directory->recovery().frames_replayed, 0u);
}

TEST_F(TailTest, AnAppendThatWaitsForTheDirtyBudgetDoesNotWaitForATail) {
  GetBusy();
  bool room = false;
  ASSERT_FALSE(
      host.directory->TryReserveDirty(host.options.dirty_budget_bytes, [&] { room = true; }));
  EXPECT_TRUE(host.scheduler.RunUntil([&] { return room; }, 10 * kMillisecond));
}

TEST_F(TailTest, ATimedSyncOfManyLogsWaitsUpToTheDelayOfATail) {
  host.options.sync_interval = 100 * kMillisecond;
  host.options.tail_delay = 600 * kMillisecond;
  host.options.tail_bytes = 0;
  host.options.max_unsynced_files = 64;
  ASSERT_TRUE(host.Close().ok());
  Reopen();
  std::deque<LogScript> logs;
  for (uint64_t group = 200; group < 240; ++group) {
    ASSERT_TRUE(host.Create(GroupId{group}).ok());
    logs.emplace_back(&host, GroupId{group}).Begin();
  }
  host.scheduler.RunFor(5 * kSecond);
  size_t syncs = 0;
  host.disk.SetObserver([&syncs](const SimFileOp& op) {
    if (op.name == "sync" && op.path.ends_with(".log")) ++syncs;
  });
  logs.front().Append(1, 10);
  host.scheduler.RunFor(200 * kMillisecond);
  EXPECT_EQ(std::exchange(syncs, 0), 1u);
  for (LogScript& log : logs) log.Append(1, 10);
  host.scheduler.RunFor(450 * kMillisecond);
  EXPECT_EQ(syncs, 0u);
  host.scheduler.RunFor(450 * kMillisecond);
  EXPECT_EQ(syncs, logs.size());
  host.disk.SetObserver(nullptr);
}

// The cache cannot drop anything that is younger than an unwritten entry.
TEST_F(TailTest, ATailDoesNotHoldTheCacheOverItsBudget) {
  constexpr GroupId kBulk{200};
  ASSERT_TRUE(host.Create(kBulk).ok());
  LogScript bulk(&host, kBulk);
  bulk.Begin();
  GetBusy();
  for (int i = 0; i < 10; ++i) {
    bulk.Append(1, 40'000);
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return bulk.Settled(); }, kSecond));
    host.scheduler.RunFor(kMillisecond);
  }
  EXPECT_TRUE(host.log(kBulk).ReadCached(Index{3}, Index{3}, 1).empty());
}

}  // namespace
}  // namespace varve::storage
