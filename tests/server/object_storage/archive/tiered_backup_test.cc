// Tiered topics in restore points, and the collector of their objects.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"

namespace varve::server {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;

class TieredBackupTest : public TieredTopicTest {
 protected:
  absl::Status Restore(size_t nodes) {
    restored_.emplace(8, nodes, BackupSettings{.interval = 0, .collection_interval = kSecond},
                      RestoreOf(), live_->bucket().objects());
    restored_->sim.scheduler.SetWall(live_->Wall());
    return restored_->AwaitStart();
  }

  uint64_t PackBytes() {
    uint64_t bytes = 0;
    for (const auto& [key, object] : live_->bucket().objects())
      if (key.find("/packs/") != std::string::npos) bytes += object.size();
    return bytes;
  }

  // The point is verified after the partition has trimmed what it names.
  absl::Status OutliveATrim() {
    Start(1);
    WriteAndSettle(40);
    EXPECT_TRUE(live_->Backup().ok());
    EXPECT_TRUE(live_->Trim("t", Offset(30)).ok());
    live_->RunFor(20 * kSecond);
    return live_->Verify().status();
  }

  std::optional<TieredCluster> restored_;
};

TEST_F(TieredBackupTest, APointNamesArchivedSegmentsEvenIfTheyAreStillLocal) {
  Start(3, {{"remote.storage.enable", "true"}});
  WriteAndSettle(100);
  EXPECT_GT(live_->Backup().value().bytes, 1'000'000);
  EXPECT_LT(PackBytes(), 100'000);
  ASSERT_EQ(Restore(3), absl::OkStatus());
  restored_->RunFor(20 * kSecond);
  restored_->sim.node(0).Crash();
  EXPECT_EQ(restored_->Values("t"), values_);
}

TEST_F(TieredBackupTest, ARestoredClusterNeitherTouchesNorNeedsTheOldObjects) {
  Start(1);
  WriteAndSettle(500);
  ASSERT_TRUE(live_->Trim("t", Offset(200)).ok());
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  ASSERT_TRUE(restored_->Trim("t", Offset(250)).ok());
  restored_->RunFor(20 * kSecond);
  for (const auto& [key, bytes] : live_->bucket().objects()) {
    EXPECT_TRUE(restored_->bucket().objects()[key] == bytes) << key;
    restored_->bucket().objects().erase(key);
  }
  EXPECT_EQ(restored_->Values("t", Offset(250)), ValuesFrom(Offset(250)));
  EXPECT_EQ(restored_->Keys(".index").size(), CountArchivedSegments(restored_->Archived("t")));
  ASSERT_TRUE(restored_->Backup().ok());
  EXPECT_EQ(restored_->Verify().status(), absl::OkStatus());
}

TEST_F(TieredBackupTest, ARestoreResumesItsCopyAfterPowerCuts) {
  Start(1);
  WriteAndSettle(100);
  ASSERT_TRUE(live_->Backup().ok());
  restored_.emplace(8, 1, BackupSettings{.interval = 0}, RestoreOf(), live_->bucket().objects());
  restored_->sim.scheduler.SetWall(live_->Wall());
  SimNode& node = restored_->sim.node(0);
  const size_t before = restored_->Keys().size();
  restored_->sim.scheduler.RunUntil([&] { return restored_->Keys().size() > before * 3 / 2; },
                                    60 * kSecond);
  ASSERT_NE(node.broker().catalogue().inherited_history(), nullptr);
  node.Crash(/*power_loss=*/true);
  node.Start();
  ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
  restored_->RunFor(5 * kSecond);
  EXPECT_EQ(node.broker().catalogue().inherited_history(), nullptr);
  EXPECT_EQ(restored_->Keys().size(), 2 * before);
  EXPECT_EQ(restored_->Values("t"), values_);
}

TEST_F(TieredBackupTest, VerifyAndRestoreNameADamagedSegment) {
  Start(1);
  WriteAndSettle(20);
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(live_->Verify().status(), absl::OkStatus());
  const std::string key = live_->Keys(".1").at(0);
  live_->bucket().objects()[key].back() ^= 1;
  const std::string expected = "t/0 is damaged: object " + key;
  EXPECT_THAT(std::string(MessageOf(live_->Verify().status())), HasSubstr(expected));
  EXPECT_THAT(ErrorDetail("advice", live_->Verify().status()), HasSubstr("object store"));
  // The restore reads the bytes only while the cluster serves, but finds a missing object before.
  ASSERT_EQ(Restore(1), absl::OkStatus());
  restored_->RunFor(5 * kSecond);
  EXPECT_THAT(restored_->sim.node(0).broker().backup().health().value().archive_failure,
              HasSubstr(key));
  live_->bucket().objects().erase(key);
  const absl::Status restored = Restore(1);
  EXPECT_THAT(std::string(MessageOf(restored)), HasSubstr(expected));
  EXPECT_THAT(ErrorDetail("advice", restored), HasSubstr("object store"));
}

TEST_F(TieredBackupTest, ADeletedTopicComesBackWholeAndItsOldObjectsGo) {
  Start(3, Tiered(),
        {.interval = kSecond, .retention = 30 * kSecond, .collection_interval = kSecond});
  WriteAndSettle(40);
  const size_t objects = live_->Keys().size();
  DeleteTopic();
  live_->RunFor(15 * kSecond);
  ASSERT_EQ(live_->Await<ShownPoint>(RestoreTopicCall({"t"})).status(), absl::OkStatus());
  WriteAndSettle(1);
  live_->RunFor(40 * kSecond);
  EXPECT_EQ(live_->Keys().size(), objects);
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredBackupTest, APointAfterTieringWasTurnedOffHasTheLocalRecords) {
  Start(1, {{"remote.storage.enable", "true"}});
  WriteAndSettle(40);
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(live_
                  ->Alter("t", {{"remote.storage.enable", "false"},
                                {"remote.log.delete.on.disable", "true"}})
                  .ok());
  live_->RunFor(kSecond);
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  EXPECT_EQ(restored_->Values("t"), values_);
}

TEST_F(TieredBackupTest, APointKeepsOnlyTheObjectsOfItsTime) {
  EXPECT_EQ(OutliveATrim(), absl::OkStatus());
  const size_t kept = live_->Keys(".index").size();
  WriteAndSettle(40);
  DeleteTopic();
  live_->RunFor(20 * kSecond);
  EXPECT_EQ(live_->Keys(".index").size(), kept);
}

// Two brokers have no median that could tell which clock is wrong.
TEST_F(TieredBackupTest, APointKeepsTheUploadsOfALeaderWhoseClockIsAhead) {
  Start(2);
  const size_t other = 1 - live_->sim.Controller().value();
  live_->OnReplica(live_->Leader("t"), "t", [&](Partition& partition) {
    (void)partition.TransferTo(live_->sim.node(other).id());
  });
  live_->RunFor(kSecond);
  live_->sim.node(other).StepWall(600'000);
  WriteAndSettle(40);
  ASSERT_EQ(live_->Leader("t"), other);
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(live_->Trim("t", Offset(30)).ok());
  live_->RunFor(20 * kSecond);
  EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
}

TEST_F(TieredBackupTest, APointOfAControllerWhoseClockWasAheadKeepsItsUploads) {
  Start(1);
  WriteAndSettle(40);
  live_->sim.node(0).StepWall(600'000);
  ASSERT_TRUE(live_->Backup().ok());
  live_->sim.node(0).StepWall(-600'000);
  Restart(0);
  ASSERT_TRUE(live_->Trim("t", Offset(30)).ok());
  live_->RunFor(20 * kSecond);
  EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
}

TEST_F(TieredBackupTest, OrphansGoAndUploadsInFlightStayWithoutAnyBackup) {
  Start(3);
  WriteAndSettle(10);
  const size_t deposed = live_->Leader("t");
  live_->bucket().faults().delay = 500 * kMillisecond;
  Write(20);
  live_->sim.Isolate(deposed);
  live_->RunFor(5 * kSecond);
  ASSERT_GT(live_->Keys(".index").size(), 4) << "the deposed leader left no orphan";
  live_->sim.network.Heal();
  live_->bucket().faults() = {.fail_one_in = 20, .late_put_one_in = 5};
  WriteAndSettle(100);
  live_->bucket().faults() = {};
  live_->RunFor(40 * kSecond);
  EXPECT_EQ(live_->Keys(".index").size(), 21);
  EXPECT_EQ(live_->Keys().size(), 3 * 21);
  EXPECT_EQ(live_->Values("t"), values_);
  DeleteTopic();
  live_->RunFor(10 * kSecond);
  EXPECT_THAT(live_->Keys(), IsEmpty());
}

TEST_F(TieredBackupTest, TheSegmentsOfAPartitionThatLostItsReplicasStayUntilItsTopicGoes) {
  Start(3);
  DeleteTopic();
  ASSERT_EQ(live_->CreateTopic("t", Tiered({{"unclean.leader.election.enable", "true"}}), 1, 1),
            absl::OkStatus());
  WriteAndSettle(40);
  const std::vector<std::string> archived = live_->Keys();
  SimNode& lost = live_->sim.node(live_->Leader("t"));
  lost.Crash();
  lost.Wipe();
  live_->RunFor(5 * kSecond);
  lost.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->RunFor(60 * kSecond);
  ASSERT_EQ(live_->List("t", EndPosition{}).value().offset, Offset(0));
  EXPECT_EQ(live_->Keys(), archived);
  DeleteTopic();
  live_->RunFor(10 * kSecond);
  EXPECT_THAT(live_->Keys(), IsEmpty());
}

#if VARVE_PLANTED_DEFECTS
TEST_F(TieredBackupTest, NoticesACollectorThatIgnoresPoints) {
  const WithDefect planted(Defect::kCollectsPointObjects);
  EXPECT_EQ(ReasonOf(OutliveATrim()), Reason::DATA_LOSS);
}
#endif

}  // namespace
}  // namespace varve::server
