#include "storage/segment/sync_schedule.h"

#include <gtest/gtest.h>

namespace varve::storage {
namespace {

constexpr Nanos kSyncInterval = 5 * kSecond;

// The schedule never looks into a replica.
SyncSchedule ScheduleOf(size_t replicas) {
  SyncSchedule schedule(kSyncInterval, 6 * kSyncInterval);
  for (size_t i = 0; i < replicas; ++i) schedule.Add(nullptr, MonoTime{});
  return schedule;
}

TEST(SyncSchedule, AFewReplicasAreSyncedTogetherAfterOneInterval) {
  SyncSchedule schedule = ScheduleOf(8);
  EXPECT_EQ(schedule.pause(), kSyncInterval);
  EXPECT_EQ(schedule.TakeDue(MonoTime{} + kSyncInterval).size(), 8u);
  EXPECT_TRUE(schedule.empty());
}

TEST(SyncSchedule, ManyReplicasWaitAndAreThenSpreadOverOneInterval) {
  for (const size_t replicas : {1000, 20'001}) {
    SyncSchedule schedule = ScheduleOf(replicas);
    MonoTime now;
    size_t synced = 0;
    while (!schedule.empty()) {
      now = now + schedule.pause();
      const size_t slice = schedule.TakeDue(now).size();
      EXPECT_LE(slice, replicas / 50);
      EXPECT_EQ(slice > 0, now >= MonoTime{} + 6 * kSyncInterval);
      synced += slice;
    }
    EXPECT_EQ(synced, replicas);
    EXPECT_LE(now, MonoTime{} + 7 * kSyncInterval);
  }
}

TEST(SyncSchedule, AReplicaThatIsWrittenDuringAPassWaitsForTheNext) {
  SyncSchedule schedule = ScheduleOf(20);
  const MonoTime now = MonoTime{} + kSyncInterval;
  EXPECT_EQ(schedule.TakeDue(now).size(), 16u);
  schedule.Add(nullptr, now);
  EXPECT_EQ(schedule.TakeDue(now + schedule.pause()).size(), 4u);
  EXPECT_EQ(schedule.pause(), kSyncInterval);
  EXPECT_FALSE(schedule.empty());
}

TEST(SyncSchedule, ARequestedPassTakesTheRestOfATimedOne) {
  SyncSchedule schedule = ScheduleOf(100);
  EXPECT_EQ(schedule.TakeDue(MonoTime{} + kSyncInterval).size(), 16u);
  schedule.Add(nullptr, MonoTime{} + kSyncInterval);
  EXPECT_EQ(schedule.TakeAll().size(), 85u);
  EXPECT_EQ(schedule.pause(), kSyncInterval);
}

}  // namespace
}  // namespace varve::storage
