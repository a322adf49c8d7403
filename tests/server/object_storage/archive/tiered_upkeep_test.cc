// Uploads, eviction, retention and replicas of tiered topics on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/partition/producers/state_keeper.h"
#include "tests/server/bad_sector.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"

namespace varve::server {
namespace {

using testing::HasSubstr;

std::string TextOf(const absl::Status& status) { return std::string(MessageOf(status)); }

TEST_F(TieredTopicTest, SettingsFollowKafkasRules) {
  Start(1, Tiered({{"retention.ms", "60000"}}));
  const std::vector<std::pair<std::vector<TopicSetting>, std::string>> refused = {
      {{{"cleanup.policy", "compact,delete"}}, "cleanup.policy=delete"},
      {{{"local.retention.ms", "60001"}}, "keeps more than retention.ms"},
      {{{"local.retention.ms", "-1"}}, "keeps more than retention.ms"},
      {{{"retention.bytes", "100"}, {"local.retention.bytes", "101"}}, "than retention.bytes"},
      {{{"remote.log.copy.disable", "true"}}, "local.retention.bytes must be -2"},
      {{{"remote.storage.enable", "false"}}, "remote.log.delete.on.disable=true"}};
  for (const auto& [settings, text] : refused) {
    const absl::Status status = live_->Alter("t", settings);
    EXPECT_EQ(ReasonOf(status), Reason::INVALID_CONFIG) << text;
    EXPECT_THAT(TextOf(status), HasSubstr(text));
  }
  EXPECT_EQ(live_->Alter("t", {{"local.retention.ms", "60000"}}), absl::OkStatus());
  EXPECT_EQ(ReasonOf(live_->Alter("@groups", Tiered())), Reason::INVALID_TOPIC_NAME);
  EXPECT_EQ(ReasonOf(live_->CreateTopic("c", Tiered({{"cleanup.policy", "compact"}}))),
            Reason::INVALID_CONFIG);
}

TEST(TieredSettingsTest, NeedAStoreAndTheFeatureLevel) {
  auto request = CreationOf("t", 0, 0, Tiered());
  SimCluster plain(1, 1);
  ASSERT_TRUE(plain.AwaitReady());
  EXPECT_THAT(TextOf(plain.Ask(0, kCreateTopicCall, request).status()),
              HasSubstr("object_store.url"));
}

TEST_F(TieredTopicTest, LocalRetentionKeepsWhatItSays) {
  Start(1, {{"remote.storage.enable", "true"}});
  WriteAndSettle(40);
  EXPECT_EQ(live_->LocalStart("t"), Offset(0)) << "-2 is the unlimited retention";
  EXPECT_EQ(live_->Archived("t").end(), Offset(36));
  ASSERT_TRUE(live_->Alter("t", {{"local.retention.bytes", "150000"}}).ok());
  live_->RunFor(kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(24));
  ASSERT_TRUE(live_->Alter("t", {{"local.retention.ms", "60000"}}).ok());
  live_->RunFor(50 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(24));
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(40));
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, RetentionCountsEachByteOnceAndReachesIntoPages) {
  Start(3, {{"remote.storage.enable", "true"}, {"local.retention.bytes", "600000"}});
  WriteAndSettle(600);
  ASSERT_TRUE(live_->Alter("t", {{"retention.bytes", "3035000"}}).ok());
  live_->sim.node(live_->Leader("t")).Crash();
  live_->RunFor(20 * kSecond);
  EXPECT_EQ(live_->Start("t"), Offset(300));
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(299)).status), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(live_->Values("t", Offset(300)), ValuesFrom(Offset(300)));
  EXPECT_EQ(live_->Keys(".index").size(), 49);
  ASSERT_TRUE(live_->Alter("t", {{"retention.ms", "100000"}}).ok());
  live_->RunFor(120 * kSecond);
  EXPECT_EQ(live_->Start("t"), Offset(600));
  EXPECT_THAT(live_->Keys(), testing::IsEmpty());
}

TEST_F(TieredTopicTest, ATrimCoversBothTiersWhileTheStoreIsDown) {
  Start(1);
  WriteAndSettle(40);
  live_->bucket().faults().down = true;
  EXPECT_EQ(live_->Trim("t", Offset(8)).value(), Offset(8));
  live_->bucket().faults().down = false;
  Restart(0);
  EXPECT_EQ(live_->Trim("t", Offset(3)).value(), Offset(8));
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(7)).status), Reason::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(live_->Values("t", Offset(8)), ValuesFrom(Offset(8)));
  ASSERT_TRUE(live_->Trim("t", Offset(38)).ok());
  WriteAndSettle(20);
  EXPECT_EQ(live_->Start("t"), Offset(38));
  EXPECT_EQ(live_->Values("t", Offset(38)), ValuesFrom(Offset(38)));
}

// A segment start states the derived state, from which the trim removes the aborted range.
TEST_F(TieredTopicTest, ASegmentStartWaitsForATrimInFlightInAnyTopic) {
  Start(3, {});
  const ProducerPair pair = live_->Open("writer").value();
  ASSERT_TRUE(live_->Write({"t", "aborted", 0, "writer", pair, 0}).ok());
  ASSERT_TRUE(live_->Finish("writer", pair, false).ok());
  WriteAndSettle(2);
  live_->OnReplica(live_->Leader("t"), "t", [](Partition& partition) {
    partition.TrimTo(std::nullopt, [](const absl::StatusOr<Offset>&) {});
    partition.CompactNow();
  });
  live_->RunFor(5 * kSecond);
  for (size_t node = 0; node < 3; ++node)
    live_->OnReplica(node, "t", [](Partition& partition) {
      EXPECT_EQ(partition.state().failure(), absl::OkStatus());
    });
}

TEST_F(TieredTopicTest, AnOutageEvictsNothingAndIsReported) {
  Start(1);
  live_->bucket().faults().down = true;
  WriteAndSettle(40);
  EXPECT_EQ(live_->LocalStart("t"), Offset(0));
  EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing), HasSubstr("store failed"));
  EXPECT_EQ(ConditionOfLeader(ConditionCode::kArchiveBehind), "");
  live_->RunFor(300 * kSecond);
  EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveBehind), HasSubstr("wait for their upload"));
  live_->bucket().faults().down = false;
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(36));
  EXPECT_EQ(ConditionOfLeader(ConditionCode::kArchiveFailing) +
                ConditionOfLeader(ConditionCode::kArchiveBehind),
            "");
}

TEST_F(TieredTopicTest, UploadsPassSeveralLostBatches) {
  Start(1);
  live_->bucket().faults().down = true;
  WriteAndSettle(20);
  live_->sim.node(0).Stop();
  for (const auto& [path, bytes] : live_->sim.node(0).TakeImage().files)
    for (const char* value : {"8xxxxxxxx", "9xxxxxxxx"})
      if (path.ends_with(".log") && bytes.find("6xxxxxxxx") != bytes.npos &&
          bytes.find("11xxxxxxxx") != bytes.npos)
        ASSERT_TRUE(live_->sim.node(0).disk().Corrupt(path, bytes.find(value) + 100, "??").ok());
  live_->sim.node(0).Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->bucket().faults().down = false;
  live_->RunFor(200 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(18));
  EXPECT_EQ(ReasonOf(FetchOnce(Offset(8)).status), Reason::DATA_LOSS);
  EXPECT_EQ(live_->Values("t", Offset(10)), ValuesFrom(Offset(10)));
}

TEST_F(TieredTopicTest, UploadsLeaveNoUnreadableBatchOut) {
  Start(1);
  live_->bucket().faults().down = true;
  WriteAndSettle(20);
  Restart(0);
  BreakSectorAt(live_->sim.node(0), "8xxxxxxxx", 5000);
  live_->bucket().faults().down = false;
  live_->RunFor(400 * kSecond);
  EXPECT_LE(live_->LocalStart("t"), Offset(8));
  live_->sim.node(0).disk().ClearFaults();
  live_->RunFor(200 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(18));
  EXPECT_EQ(live_->Values("t", Offset(0)), ValuesFrom(Offset(0)));
}

TEST_F(TieredTopicTest, NothingIsUploadedToAStoreThatTheControllerDoesNotSee) {
  Start(1);
  live_->bucket().objects().clear();
  WriteAndSettle(10);
  EXPECT_THAT(live_->Keys(), testing::IsEmpty());
  EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing), HasSubstr("must be shared"));
}

TEST_F(TieredTopicTest, NothingIsEvictedAfterAStartWithoutTheMount) {
  Start(1);
  WriteAndSettle(10);
  StoredObjects mounted = std::exchange(live_->bucket().objects(), {});
  Restart(0);
  // A new leader counts the whole file, with its header and its lists of remote segments, so this
  // segment has room for only one more record. The later ones begin at 11, 17, 23 and 29.
  live_->RunFor(kSecond);
  live_->OnReplica(0, "t", [](Partition& partition) {
    EXPECT_GT(partition.log().active_segment_bytes() + 2 * 10'144, 64U << 10);
  });
  WriteAndSettle(20);
  EXPECT_EQ(live_->LocalStart("t"), Offset(6));
  EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing), HasSubstr("mount it"));
  live_->bucket().objects() = std::move(mounted);
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(29));
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, NoPageIsWrittenWithoutTheMount) {
  Start(1);
  WriteAndSettle(2 * kArchivePageRows, 33'000);
  Write(1, 33'000);
  size_t rows = 0;
  for (int i = 0; i < 1000 && rows < 2 * kArchivePageRows; ++i) {
    live_->RunFor(100 * kMicrosecond);
    rows = live_->Archived("t").rows.size();
  }
  StoredObjects mounted = std::exchange(live_->bucket().objects(), {});
  live_->RunFor(5 * kSecond);
  EXPECT_EQ(live_->Archived("t").rows.size(), rows);
  live_->bucket().objects() = std::move(mounted);
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->Archived("t").rows.back().level, 1);
  EXPECT_TRUE(live_->Values("t") == values_);
}

TEST_F(TieredTopicTest, ASmallDiskTakesTenTimesItsSizeWithTheDefaults) {
  Start(1, {{"remote.storage.enable", "true"}, {"segment.bytes", "134217728"}}, {.interval = 0});
  live_->RunFor(10 * kSecond);
  SimFileSystem& disk = live_->sim.node(0).disk();
  disk.SetCapacity(disk.used_bytes() + (2 << 20));
  WriteAndSettle(160, 130'000);
  EXPECT_GT(live_->LocalStart("t"), Offset(100));
  EXPECT_TRUE(live_->Values("t") == values_);
}

TEST_F(TieredTopicTest, AFollowerWithAFullDiskDropsWhatTheLeaderHasEvictedOrTrimmed) {
  for (const bool tiered : {true, false}) {
    Start(3, {{"remote.storage.enable", tiered ? "true" : "false"}, {"segment.bytes", "65536"}});
    WriteAndSettle(90);
    const size_t follower = (live_->Leader("t") + 1) % 3;
    const uint64_t before = LocalBytes(follower);
    live_->sim.Isolate(follower);
    ASSERT_TRUE(
        live_->Alter("t", {{tiered ? "local.retention.bytes" : "retention.bytes", "100000"}}).ok());
    WriteAndSettle(40);
    SimFileSystem& disk = live_->sim.node(follower).disk();
    disk.SetCapacity(disk.used_bytes());
    live_->sim.network.Heal();
    live_->RunFor(20 * kSecond);
    EXPECT_LT(LocalBytes(follower), before / 4) << tiered;
    live_->OnReplica(follower, "t", [&](Partition& partition) {
      EXPECT_EQ(partition.core().high_watermark(), Offset(130)) << tiered;
    });
    EXPECT_TRUE(!tiered || live_->Values("t") == values_);
  }
}

TEST_F(TieredTopicTest, TurningItOffStopsOrDeletes) {
  Start(1);
  WriteAndSettle(20);
  ASSERT_TRUE(
      live_->Alter("t", {{"remote.log.copy.disable", "true"}, {"local.retention.bytes", "-2"}})
          .ok());
  WriteAndSettle(20);
  EXPECT_EQ(live_->Archived("t").end(), Offset(18));
  EXPECT_EQ(live_->Values("t"), values_);
  ASSERT_TRUE(live_
                  ->Alter("t", {{"remote.storage.enable", "false"},
                                {"remote.log.delete.on.disable", "true"}})
                  .ok());
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->Start("t"), Offset(18));
  EXPECT_THAT(live_->Keys(), testing::IsEmpty());
  ASSERT_TRUE(live_->Alter("t", Tiered({{"remote.log.copy.disable", "false"}})).ok());
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(36));
  EXPECT_EQ(live_->Values("t", Offset(18)), ValuesFrom(Offset(18)));
}

TEST_F(TieredTopicTest, TurningItOffDeletesEvenIfTheLeaderMissesTheConfirmation) {
  Start(3);
  DeleteTopic();
  ASSERT_EQ(live_->CreateTopic("t", Tiered(), 1, 2), absl::OkStatus());
  WriteAndSettle(20);
  SimNode& leader = live_->sim.node(live_->Leader("t"));
  leader.Stop();
  live_->RunFor(5 * kSecond);
  ASSERT_TRUE(live_
                  ->Alter("t", {{"remote.storage.enable", "false"},
                                {"remote.log.delete.on.disable", "true"}})
                  .ok());
  ASSERT_TRUE(live_->Alter("t", {{"remote.log.delete.on.disable", "false"}}).ok());
  leader.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->RunFor(20 * kSecond);
  EXPECT_THAT(live_->Keys(), testing::IsEmpty());
  EXPECT_EQ(live_->Start("t"), Offset(18));
}

TEST_F(TieredTopicTest, ANewReplicaCopiesOnlyTheLocalPartAndServesEverything) {
  Start(3);
  WriteAndSettle(100);
  const size_t fresh = (live_->Leader("t") + 1) % 3;
  live_->sim.node(fresh).Crash();
  live_->sim.node(fresh).Wipe();
  live_->RunFor(5 * kSecond);
  live_->sim.node(fresh).Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->RunFor(30 * kSecond);
  EXPECT_LT(LocalBytes(fresh), 70'000);
  live_->OnReplica(live_->Leader("t"), "t", [&](Partition& partition) {
    (void)partition.TransferTo(live_->sim.node(fresh).id());
  });
  live_->RunFor(kSecond);
  ASSERT_EQ(live_->Leader("t"), fresh);
  WriteAndSettle(20);
  EXPECT_EQ(live_->Values("t"), values_);
}

TEST_F(TieredTopicTest, PagesOfPagesAreWrittenReadAndOpenedAgain) {
  Start(1);
  WriteAndSettle(1200, 33'000);
  const ArchiveList list = live_->Archived("t");
  EXPECT_EQ(CountArchivedSegments(list), 1199);
  EXPECT_EQ(list.rows.at(kArchivePageRows).level, 2);
  ASSERT_TRUE(live_->Trim("t", Offset(700)).ok());
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->Keys(".index").size(), 499);
  EXPECT_TRUE(live_->Values("t", Offset(700)) == ValuesFrom(Offset(700)));
}

}  // namespace
}  // namespace varve::server
