// A restore point is called complete only if it has been checked and lacks nothing, and the
// scheduled verification finds damaged bytes.
#include <utility>

#include "server/object_storage/backup/audit/object_verifier.h"
#include "server/object_storage/backup/upload_plan.h"
#include "storage/restated_entries.h"
#include "tests/server/object_storage/archive/store_fault_test.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server {
namespace {

using testing::AllOf;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class PointStatesTest : public StoreFaultTest {
 protected:
  WallTime MakePoint() { return live_->Backup().value().time; }
  std::vector<WallTime> CompletePoints() {
    std::vector<WallTime> times;
    for (const ShownPoint& point : live_->Points())
      if (point.complete) times.push_back(point.time);
    return times;
  }
  std::string FirstPart() { return PartKey(Place(), live_->Archived("t").rows.at(0).id, 0); }

  // Damages offset 8 of "plain" on its only replica.
  void LoseBatch() {
    while (plain_.size() < 22) WritePlain(10'000);
    live_->RunFor(12 * kSecond);
    SimNode& node = live_->sim.node(0);
    node.Stop();
    for (const auto& [path, bytes] : node.TakeImage().files)
      if (const size_t at = bytes.find("8pppp"); at != bytes.npos && path.ends_with(".log"))
        ASSERT_TRUE(bytes[at - 1] == '1' || node.disk().Corrupt(path, at + 100, "????").ok());
    node.Start();
    ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
    ASSERT_FALSE(live_->Read("plain").ok());
  }
  void ExpectLossIsNamed() {
    const auto names_loss = ElementsAre(HasSubstr("plain/0: offsets 8 to 8 are lost"));
    const ShownPoint point = live_->Backup().value();
    EXPECT_FALSE(point.complete);
    EXPECT_THAT(point.stale_partitions, names_loss);
    Restart(0);
    EXPECT_THAT(CompletePoints(), testing::Not(Contains(point.time)));
    EXPECT_THAT(live_->Listing().lost_records, names_loss);
    const ShownPoint verified = live_->Verify().value();
    EXPECT_FALSE(verified.complete);
    EXPECT_THAT(verified.stale_partitions, names_loss);
    EXPECT_FALSE(Controller().health().value().has_point);
    EXPECT_LE(Controller().health().value().safe_until, point.time);
    std::vector<std::string> losses;
    RestoreOptions options;
    options.report_placeholder = [&](const std::string& loss) { losses.push_back(loss); };
    restored_.emplace(8, 1, BackupSettings{.interval = 0}, options, objects());
    ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
    restored_.reset();
    EXPECT_THAT(losses, names_loss);
    ASSERT_TRUE(live_->Trim("plain", Offset(9)).ok());
    EXPECT_TRUE(live_->Backup().value().complete);
    EXPECT_TRUE(live_->Points().front().complete);
  }

  BrokerSight Sight() {
    BrokerSight sight;
    Controller().Describe(sight);
    return sight;
  }
  BrokerBackup& Controller() {
    live_->sim.scheduler.RunUntil([&] { return live_->sim.Controller().has_value(); },
                                  30 * kSecond);
    return live_->sim.node(live_->sim.Controller().value()).broker().backup();
  }
  std::optional<WallTime> VerifiedSince() {
    return Controller().health().value_or(BackupHealth()).verified_since;
  }
};

TEST_F(PointStatesTest, APointWithAPlaceholderNamesTheLostOffsets) {
  Begin(1);
  LoseBatch();
  live_->RunFor(200 * kSecond);
  ExpectLossIsNamed();
}

// After a short time the upload leaves a gap, and after a long one it takes the placeholder.
TEST_F(PointStatesTest, SoDoesAPointThatLacksThemInARemoteSegment) {
  for (const Nanos wait : {kSecond, 200 * kSecond}) {
    Begin(1);
    LoseBatch();
    live_->RunFor(wait);
    ASSERT_TRUE(live_->Alter("plain", Tiered()).ok());
    live_->RunFor(30 * kSecond);
    ASSERT_GT(live_->LocalStart("plain"), Offset(8));
    EXPECT_EQ(std::ranges::any_of(live_->Archived("plain").rows, &ArchiveRow::has_losses),
              wait > kSecond);
    ExpectLossIsNamed();
  }
}

TEST_F(PointStatesTest, TheLastPointThatHasTheLostBatchDoesNotExpire) {
  Begin(1, {.interval = 0, .retention = 1000 * kSecond});
  while (plain_.size() < 22) WritePlain(10'000);
  const WallTime whole = MakePoint();
  LoseBatch();
  live_->RunFor(200 * kSecond);
  WritePlain();
  ASSERT_TRUE(live_->Backup().value().complete) << "its pack has the batch";
  const WallTime last_whole = live_->Points().front().time;
  WritePlain();
  MakePoint();
  objects().erase(KeysWith("/packs/").back());
  for (int i = 0; i < 3; ++i) ASSERT_FALSE(live_->Backup().value().complete);
  live_->RunFor(1200 * kSecond);
  EXPECT_THAT(CompletePoints(), AllOf(ElementsAre(last_whole), testing::Not(Contains(whole))));
  EXPECT_EQ(Controller().health().value().safe_until, last_whole);
}

TEST_F(PointStatesTest, AListingOfOnePointChecksTheStoreToo) {
  Begin(1);
  const WallTime point = MakePoint();
  const auto newest = [&] {
    return live_->Await<ShownListing>(ListRestorePointsCall(/*limit=*/1)).value();
  };
  EXPECT_TRUE(newest().points.at(0).complete);
  live_->bucket().faults().down = true;
  EXPECT_THAT(newest().unchecked, ElementsAre(point));
  live_->bucket().faults().down = false;
  objects().erase(KeysWith("/packs/").back());
  EXPECT_THAT(newest().damaged, ElementsAre(point));
}

TEST_F(PointStatesTest, TheScheduleFindsASoundPackUnderAnotherKey) {
  Begin(1, {.interval = 0, .verify_period = 60 * kSecond});
  const WallTime sound = MakePoint();
  std::vector<std::string> packs;
  for (int i = 0; i < 2; ++i) {
    WritePlain();
    MakePoint();
    packs.push_back(KeysWith("/packs/").back());
  }
  ASSERT_EQ(objects().at(packs[0]).size(), objects().at(packs[1]).size());
  objects().at(packs[0]) = objects().at(packs[1]);
  live_->RunFor(60 * kSecond);
  EXPECT_THAT(Sight().backup_damaged, HasSubstr(packs[0]));
  ASSERT_EQ(live_->Backup().status(), absl::OkStatus());
  ASSERT_EQ(live_->Verify().status(), absl::OkStatus());
  EXPECT_THAT(CompletePoints(), ElementsAre(testing::_, sound));
}

TEST_F(PointStatesTest, APointIsUncheckedUntilItsCheckHasEnded) {
  Begin(1);
  WriteAndSettle(20);
  const WallTime spoiled = MakePoint();
  const std::string key = FirstPart();
  ASSERT_TRUE(live_->Trim("t", Offset(12)).ok());
  for (int i = 0; i < 40; ++i) MakePoint();
  objects().erase(key);
  live_->bucket().faults().delay = 300 * kMillisecond;
  Restart(0);
  live_->call_timeout = 6 * kSecond;
  const ShownListing hasty = live_->Listing();
  EXPECT_FALSE(hasty.points.back().complete);
  EXPECT_THAT(hasty.unchecked, Contains(spoiled));
  live_->call_timeout = 120 * kSecond;
  const ShownListing patient = live_->Listing();
  EXPECT_THAT(patient.unchecked, IsEmpty());
  EXPECT_THAT(patient.damaged, ElementsAre(spoiled));
  live_->bucket().faults().down = true;
  EXPECT_THAT(CompletePoints(), IsEmpty());
  EXPECT_NE(live_->Listing().unchecked_cause, "");
}

TEST_F(PointStatesTest, ALogThatWasTieredOnlyBetweenTwoPointsIsChecked) {
  Begin(1);
  for (int i = 0; i < 3; ++i) MakePoint();
  WriteAndSettle(20);
  const WallTime spoiled = MakePoint();
  const std::string key = FirstPart();
  ASSERT_TRUE(live_->Trim("t", Offset(20)).ok());
  for (int i = 0; i < 5; ++i) MakePoint();
  Restart(0);
  objects().erase(key);
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
}

TEST_F(PointStatesTest, APageThatOnlyOnePointNeedsIsChecked) {
  Begin(1);
  WriteAndSettle(4, 33'000);
  MakePoint();
  WriteAndSettle(70, 33'000);
  const ArchiveRow page = live_->Archived("t").rows.at(kArchivePageRows);
  ASSERT_EQ(page.level, 1);
  const std::string key = RowKey(Place(), page);
  const WallTime spoiled = MakePoint();
  ASSERT_TRUE(live_->Trim("t", page.span.next_offset).ok());
  MakePoint();
  objects().erase(key);
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
}

TEST_F(PointStatesTest, DamageReachesThePointsFromBeforeTheClockWasSetBack) {
  for (const bool flips : {false, true}) {
    Begin(1);
    const WallTime sound = MakePoint();
    WriteAndSettle(20);
    Evict();
    const WallTime before = MakePoint();
    live_->sim.scheduler.SetWall(live_->Wall() - 24 * 3600 * 1000);
    live_->RunFor(2 * kSecond);
    (void)live_->sim.node(0).broker().partitions().clock_watch().Confirm();
    const WallTime after = MakePoint();
    ASSERT_LT(after, sound);
    if (flips) {
      objects().at(FirstPart()).back() ^= 1;
      ASSERT_FALSE(live_->Verify().ok());
    } else {
      objects().erase(FirstPart());
    }
    Restart(0);
    EXPECT_THAT(live_->Listing().damaged, ElementsAre(after, before));
    EXPECT_THAT(CompletePoints(), ElementsAre(sound));
  }
}

TEST_F(PointStatesTest, ATimeThatTheClockShowedTwiceChoosesNoPoint) {
  Begin(1);
  const WallTime before = MakePoint();
  live_->sim.scheduler.SetWall(live_->Wall() - 600'000);
  live_->RunFor(2 * kSecond);
  WriteAndSettle(1);
  ASSERT_LT(MakePoint(), before);
  EXPECT_THAT(Restore({{}, before + 1'000}).message(), ::testing::HasSubstr("ambiguous"));
  EXPECT_EQ(Restore({{}, before}), absl::OkStatus());
}

TEST_F(PointStatesTest, TheScheduleFindsAFlippedByteInEveryKindOfObject) {
  for (const std::string_view kind : {"/packs/", "/points/", ".0", ".index", ".page"}) {
    SCOPED_TRACE(kind);
    Begin(1, {.interval = 0, .verify_period = 60 * kSecond, .part_bytes = 32 << 10});
    WriteAndSettle(kind == ".page" ? 70 : 4, 33'000);
    const WallTime spoiled = MakePoint();
    ASSERT_THAT(CompletePoints(), ElementsAre(spoiled));
    const std::string key = KeysWith(kind).front();
    char& byte = objects().at(key)[objects().at(key).size() / 2];
    byte ^= 1;
    live_->RunFor(60 * kSecond);
    Restart(0);
    EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
    EXPECT_THAT(Sight().backup_damaged, HasSubstr(key));
    byte ^= 1;
    ASSERT_EQ(live_->Verify().status(), absl::OkStatus());
    EXPECT_EQ(Sight().backup_damaged, "");
    EXPECT_THAT(CompletePoints(), ElementsAre(spoiled));
  }
}

TEST_F(PointStatesTest, APassIsPacedAndTheNextControllerContinuesIt) {
  Begin(3, {.interval = 0, .verify_period = 100 * kSecond, .pack_bytes = 64 << 10});
  for (int i = 0; i < 60; ++i) {
    WritePlain(100'000);
    MakePoint();
  }
  const uint64_t stored = live_->bucket().bytes();
  const WallTime scheduled = VerifiedSince().value();
  live_->bucket().counts() = {};
  const uint64_t& read = live_->bucket().counts().get_bytes;
  ASSERT_TRUE(live_->sim.scheduler.RunUntil([&] { return read > stored / 5; }, 100 * kSecond));
  live_->RunFor(kSecond);
  EXPECT_LT(read, stored / 2);
  ASSERT_TRUE(live_->sim.scheduler.RunUntil([&] { return read > stored * 7 / 10; }, 30 * kSecond));
  Restart(live_->sim.Controller().value());
  for (int i = 0; i < 25 && VerifiedSince().value_or(scheduled) == scheduled; ++i)
    live_->RunFor(kSecond);
  EXPECT_GT(VerifiedSince(), scheduled);
  EXPECT_LT(live_->Wall() - scheduled, 100'000);
  EXPECT_GT(read, stored * 9 / 10);
  EXPECT_LT(read, stored * 3 / 2);
}

TEST_F(PointStatesTest, AnUnmountedStoreDelaysThePassAndIsNotDamaged) {
  Begin(1, {.interval = 0, .verify_period = 60 * kSecond});
  MakePoint();
  StoredObjects mounted = live_->bucket().Mount({});
  live_->RunFor(310 * kSecond);
  EXPECT_THAT(Sight().backup_unverified, HasSubstr("mount it"));
  live_->bucket().Mount(std::move(mounted));
  live_->RunFor(20 * kSecond);
  EXPECT_EQ(Sight().backup_unverified, "");
  EXPECT_EQ(Sight().backup_damaged, "");
}

TEST_F(PointStatesTest, TimeAsleepOrWithoutPowerMakesNothingLate) {
  constexpr int64_t kWeekMs = int64_t{7} * 24 * 3'600'000;
  Begin(1, {.interval = 60 * kSecond, .verify_period = 600 * kSecond});
  MakePoint();
  live_->RunFor(kSecond);
  SimNode& node = live_->sim.node(0);
  Suspend(live_->sim.scheduler, node.broker(), kWeekMs);
  EXPECT_EQ(Sight().backup_late + Sight().backup_unverified, "");
  node.broker().NoteConditions();
  live_->RunFor(kSecond);
  node.Stop();
  node.Reboot();
  live_->sim.scheduler.StepWall(kWeekMs);
  node.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  for (int i = 0; i < 200; ++i) {
    ASSERT_EQ(Sight().backup_late + Sight().backup_unverified, "");
    live_->RunFor(5 * kMillisecond);
  }
  live_->bucket().faults().down = true;
  live_->RunFor(310 * kSecond);
  EXPECT_NE(Sight().backup_late, "");
}

TEST_F(PointStatesTest, EveryFlippedOrCutPackFailsItsCheck) {
  Begin(1);
  WriteAndSettle(8);
  MakePoint();
  for (const std::string& key : KeysWith("/packs/")) {
    std::string pack = objects().at(key);
    ASSERT_EQ(VerifyPack(pack), absl::OkStatus());
    EXPECT_FALSE(VerifyPack(std::string_view(pack).substr(0, pack.size() - 1)).ok());
    for (size_t at = 0; at < pack.size(); at += 1 + at / 100) {
      pack[at] ^= 0x10;
      EXPECT_FALSE(VerifyPack(pack).ok()) << key << " at " << at;
      pack[at] ^= 0x10;
    }
  }
}

TEST(LostMessagesTest, APointCountsThemUntilCompactionHasRemovedThem) {
  EntryHeader header;
  header.group = kFirstQueuesPartition;
  header.term = Term(1);
  header.first_index = header.last_index = Index(1);
  const storage::RestatedRecords records = {{Offset(0), {"key", "index", 3, "queue jobs"}}};
  Manifest point;
  point.add_topics()->set_name("@queues");
  point.mutable_topics(0)->add_group_ids(header.group.value());
  stored::LogImage& image = *point.add_logs();
  image.mutable_cut()->set_group_id(header.group.value());
  NoteInExtent(storage::MakeRestatedEntry(header, records), image.add_extents());
  PointLosses losses;
  AddLossesOf(point, &losses);
  EXPECT_THAT(DescribeLosses(losses),
              ElementsAre(AllOf(HasSubstr("@queues/0"), HasSubstr("3 of queue jobs"))));
  stored::LedCut led;
  *led.mutable_cut() = image.cut();
  EXPECT_FALSE(PlanUploadTask(led, &image).has_value());
  led.set_consistent_from(1);
  EXPECT_FALSE(PlanUploadTask(led, &image).value().has_previous());
}

TEST(PointStatesFormatTest, TheStoredFormatsStayReadable) {
  stored::ObjectStoreValue value;
  ASSERT_TRUE(
      value.ParseFromString("\x22\x0d\x0a\x01k\x32\x02\x08\x03\x3a\x02\x10\x04\x40\x01"
                            "\x32\x02no\x3a\x07\x08\x05\x10\x06\x1a\x01k"));
  EXPECT_EQ(value.damage(0).found_in().term(), 3);
  EXPECT_EQ(value.damage(0).point().round(), 4);
  EXPECT_TRUE(value.damage(0).scheduled());
  EXPECT_EQ(value.refused_read(), "no");
  EXPECT_EQ(value.verification().begun_ms(), 6);
  stored::LogExtent extent;
  ASSERT_TRUE(extent.ParseFromString("\xf0\x01\x07\xfa\x01\x01\x02\x82\x02\x04\x08\x08\x10\x09"));
  EXPECT_EQ(extent.end_time_ms(), 7);
  EXPECT_THAT(extent.segment_starts(), ElementsAre(2));
  EXPECT_EQ(extent.lost(0).next(), 9);
  stored::LostOffsetRange lost;
  ASSERT_TRUE(lost.ParseFromString("\x08\x08\x10\x09\x1a\x04jobs"));
  EXPECT_EQ(lost.lost_messages(), "jobs");
  stored::LogCut cut;
  ASSERT_TRUE(cut.ParseFromString("\xf5\x01\x04\x03\x02\x01"));
  EXPECT_EQ(cut.archive_crc(), 0x01020304U);

  SegmentIndex index;
  index.blocks.push_back({{Offset(0), Offset(10), WallTime(1), WallTime(1), Term(1)}, 0, 0, 200});
  ArchiveRow row;
  const size_t plain_bytes = EncodeSegmentIndex({}, index, &row).size();
  index.lost.push_back({Offset(8), Offset(9)});
  const std::string bytes = EncodeSegmentIndex({}, index, &row);
  EXPECT_EQ(bytes.substr(plain_bytes - 4, 20),
            std::string("\1\0\0\0\x08\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0", 20));
  EXPECT_EQ(DecodeSegmentIndex(row, bytes).value().lost.at(0).from, Offset(8));
  std::string rows;
  ByteWriter out(&rows);
  PutArchiveRows({row}, &out);
  EXPECT_EQ(rows.at(60), '\x80');
}

}  // namespace
}  // namespace varve::server
