// Restore points and remote segments in a store that is unmounted, exchanged, rolled back or full,
// or that loses objects.
#include <cstdlib>
#include <utility>

#include "absl/strings/match.h"
#include "server/object_storage/backup/store_calls.h"
#include "tests/server/object_storage/archive/store_fault_test.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

TEST_F(StoreFaultTest, AnEmptyLocationIsRefusedUntilItIsAdopted) {
  Begin(1);
  WritePlain();
  ExpectSoundPoint();
  const StoredObjects former = live_->bucket().Mount({});
  Restart(0);
  WriteAndSettle(20);
  EXPECT_THAT(TextOf(live_->Backup().status()), HasSubstr("varve backup adopt"));
  EXPECT_THAT(Failure(), HasSubstr("mount it"));
  EXPECT_THAT(live_->Points(), IsEmpty());
  EXPECT_THAT(KeysWith(""), IsEmpty());
  ExpectSoundPoint({.adopt_store = true});
  EXPECT_EQ(Failure(), "");
  live_->bucket().Mount(former);
  EXPECT_FALSE(live_->Backup().ok());
  WriteAndSettle(20);
  EXPECT_TRUE(objects() == former);
}

TEST_F(StoreFaultTest, AnUnmountAtAnyMomentOfAPointSpoilsNothing) {
  Begin(1);
  for (Nanos after = 0; after < 40 * kMillisecond; after += 3 * kMillisecond) {
    WritePlain();
    std::optional<absl::StatusOr<ShownPoint>> point;
    live_->Send<ShownPoint>(CreateRestorePointCall(),
                            [&](const absl::StatusOr<ShownPoint>& got) { point = got; });
    live_->RunFor(after);
    StoredObjects mounted = live_->bucket().Mount({});
    live_->RunFor(7 * kMillisecond);
    live_->bucket().Mount(std::move(mounted));
    ASSERT_TRUE(live_->sim.scheduler.RunUntil([&] { return point.has_value(); }, 30 * kSecond));
    ASSERT_EQ(point->status(), absl::OkStatus());
    ExpectAllRestored({{}, (*point)->time});
  }
}

TEST_F(StoreFaultTest, ALostPackIsReportedAndUploadedAgain) {
  Begin(1);
  const WallTime sound = live_->Backup().value().time;
  WritePlain();
  const WallTime spoiled = live_->Backup().value().time;
  live_->bucket().frozen().insert(KeysWith("/packs/").back());
  live_->RunFor(61 * kSecond);
  EXPECT_THAT(Failure(), HasSubstr("cannot be restored"));
  ExpectSoundPoint();
  EXPECT_EQ(Failure(), "");
  Restart(0);
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
  EXPECT_EQ(Restore({{}, sound}), absl::OkStatus());
}

TEST_F(StoreFaultTest, WhatAVerificationFoundOutlivesTheController) {
  Begin(1);
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());
  const std::string pack = KeysWith("/packs/").back();
  objects()[pack].back() ^= 1;
  ASSERT_FALSE(live_->Verify().ok());
  Restart(0);
  live_->RunFor(kSecond);
  EXPECT_THAT(Failure(), HasSubstr(pack));
  ExpectSoundPoint();
  EXPECT_EQ(Failure(), "");
  const WallTime spoiled = live_->Listing().damaged.at(0);
  objects()[pack].back() ^= 1;
  ASSERT_TRUE(live_->Verify(spoiled).ok());
  EXPECT_THAT(live_->Listing().damaged, IsEmpty());
}

TEST_F(StoreFaultTest, NoSegmentIsEvictedInFavourOfALostObject) {
  for (const std::string_view suffix : {".0", ".index", ".page"}) {
    Begin(1);
    WriteAndSettle(70, 33'000);
    const ArchiveRow page = live_->Archived("t").rows.at(kArchivePageRows);
    const auto rows = DecodeArchivePage(page, objects().at(RowKey(Place(), page))).value();
    const ArchiveId lost = suffix == ".page" ? page.id : rows.at(5).id;
    ASSERT_EQ(objects().erase(StrCat(UploadStem(Place(), lost), suffix.substr(1))), 1);
    Evict();
    EXPECT_EQ(live_->LocalStart("t"), Offset(69));
    EXPECT_TRUE(live_->Values("t") == values_);
  }
}

TEST_F(StoreFaultTest, NoSegmentIsEvictedInFavourOfAnObjectWithFlippedBytes) {
  for (const std::string_view suffix : {"0", "1", "index"}) {
    Begin(suffix == "1" ? 3 : 1);
    WriteAndSettle(20);
    for (const size_t row : {0U, 2U})
      objects()
          .at(StrCat(UploadStem(Place(), live_->Archived("t").rows.at(row).id), suffix))
          .back() ^= 1;
    Evict();
    EXPECT_EQ(live_->LocalStart("t"), live_->Archived("t").end());
    EXPECT_TRUE(live_->Values("t") == values_);
    ExpectSoundPoint();
  }
}

TEST_F(StoreFaultTest, WhatAConsumerCannotReadMakesThePointsPartial) {
  Begin(1);
  WriteAndSettle(20);
  Evict();
  const WallTime spoiled = live_->Backup().value().time;
  const std::string key = PartKey(Place(), live_->Archived("t").rows.at(0).id, 0);
  std::string& bytes = objects().at(key);
  bytes[bytes.size() / 2] ^= 1;
  ASSERT_EQ(ReasonOf(live_->Read("t", {}).status()), Reason::DATA_LOSS);
  EXPECT_THAT(live_->Backup().value().stale_partitions, ElementsAre(HasSubstr(key)));
  Restart(0);
  EXPECT_THAT(live_->Backup().value().stale_partitions, ElementsAre(HasSubstr(key)));
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
  bytes[bytes.size() / 2] ^= 1;
  ASSERT_TRUE(live_->Verify().ok());
  ExpectSoundPoint();
}

TEST_F(StoreFaultTest, WhatARestoreOfATopicFoundIsUploadedAgain) {
  Begin(1);
  WritePlain(1000);
  const WallTime spoiled = live_->Backup().value().time;
  for (const std::string& pack : KeysWith("/packs/"))
    if (const size_t at = objects()[pack].find(plain_[0]); at != std::string::npos)
      objects()[pack][at] ^= 1;
  RestoreTopicArguments request;
  request.topic = "plain";
  request.new_name = "copy";
  const auto copy = live_->Await<ShownPoint>(RestoreTopicCall(request));
  ASSERT_EQ(ReasonOf(copy.status()), Reason::DATA_LOSS);
  EXPECT_THAT(Failure(), HasSubstr("cannot be restored"));
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
  ExpectSoundPoint();
}

TEST_F(StoreFaultTest, AVerificationEndsAtOnceWithAnErrorThatLasts) {
  Begin(1);
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());
  const std::string pack = KeysWith("/packs/").back();
  live_->bucket().frozen().insert(pack);
  const WallTime begun = live_->Wall();
  EXPECT_THAT(TextOf(live_->Verify().status()), HasSubstr(pack));
  EXPECT_LT(live_->Wall() - begun, 3000);
}

TEST_F(StoreFaultTest, ARefusedReadIsReportedUntilAVerificationPasses) {
  Begin(1);
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());
  live_->bucket().faults() = {.fault = StoreFault::kAccess, .fail_one_in = 4};
  for (int i = 0; i < 50 && !absl::StrContains(Failure(), "refused to read"); ++i)
    (void)live_->Verify();
  live_->bucket().faults() = {};
  ExpectSoundPoint();
  EXPECT_THAT(Failure(), HasSubstr("refused to read"));
  Restart(0);
  live_->RunFor(kSecond);
  EXPECT_THAT(Failure(), HasSubstr("refused to read"));
  ASSERT_TRUE(live_->Verify().ok());
  EXPECT_EQ(Failure(), "");
}

TEST_F(StoreFaultTest, ASegmentThatFailsItsVerificationIsUploadedAgain) {
  Begin(3);
  WriteAndSettle(20);
  ASSERT_TRUE(live_->Backup().ok());
  objects().at(PartKey(Place(), live_->Archived("t").rows.at(1).id, 0)).back() ^= 1;
  ASSERT_FALSE(live_->Verify().ok());
  Evict();
  EXPECT_TRUE(live_->Values("t") == values_);
  ExpectSoundPoint();
}

TEST_F(StoreFaultTest, APointThatLacksAnEvictedSegmentIsPartial) {
  Begin(1);
  WriteAndSettle(20);
  Evict();
  const WallTime spoiled = live_->Backup().value().time;
  const std::string key = PartKey(Place(), live_->Archived("t").rows.at(0).id, 1);
  objects().erase(key);
  EXPECT_THAT(live_->Backup().value().stale_partitions, ElementsAre(HasSubstr(key)));
  EXPECT_THAT(Failure(), HasSubstr(key));
  ASSERT_TRUE(live_->Trim("t", Offset(6)).ok());
  ExpectSoundPoint({}, Offset(6));
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
}

TEST_F(StoreFaultTest, ALostSegmentOfADeletedTopicDamagesThePointsThatHaveIt) {
  Begin(1);
  ASSERT_TRUE(live_->Backup().ok());
  WriteAndSettle(20);
  const WallTime spoiled = live_->Backup().value().time;
  const std::string key = PartKey(Place(), live_->Archived("t").rows.at(1).id, 1);
  ASSERT_TRUE(live_->sim.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  ASSERT_TRUE(live_->Backup().ok());
  Restart(0);
  EXPECT_THAT(live_->Listing().damaged, IsEmpty());
  auto lost = objects().extract(key);
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(spoiled));
  objects().insert(std::move(lost));
  ASSERT_TRUE(live_->Verify(spoiled).ok());
  EXPECT_THAT(live_->Listing().damaged, IsEmpty());
}

// Each point has three rounds of writes, and a trim has dropped the earlier ones.
TEST_F(StoreFaultTest, ALostSegmentThatWasTrimmedDamagesExactlyThePointsThatNeedIt) {
  Begin(1);
  std::vector<WallTime> points = {live_->Backup().value().time};
  std::vector<std::string> keys;
  for (int64_t round = 0; round < 7; ++round) {
    WriteAndSettle(12);
    keys.push_back(PartKey(Place(), live_->Archived("t").rows.back().id, 0));
    if (round > 2) ASSERT_TRUE(live_->Trim("t", Offset(12 * (round - 2))).ok());
    live_->RunFor(3 * kSecond);
    points.insert(points.begin(), live_->Backup().value().time);
  }
  ASSERT_TRUE(live_->Trim("t", Offset(76)).ok());
  Restart(0);
  EXPECT_THAT(live_->Listing().damaged, IsEmpty());
  for (const std::string& key : keys) {
    auto lost = objects().extract(key);
    const std::vector<WallTime> listed = live_->Listing().damaged;
    std::vector<WallTime> failing;
    for (const WallTime point : points)
      if (!live_->Verify(point).ok()) failing.push_back(point);
    EXPECT_FALSE(failing.empty()) << key;
    EXPECT_EQ(listed, failing) << key;
    objects().insert(std::move(lost));
    for (const WallTime point : failing) ASSERT_TRUE(live_->Verify(point).ok());
    ASSERT_THAT(live_->Listing().damaged, IsEmpty());
  }
}

TEST_F(StoreFaultTest, ARestoreListsTheBatchesThatItsPointHadLost) {
  Begin(1);
  for (int i = 0; i < 22; ++i) WritePlain(10'000);
  live_->RunFor(12 * kSecond);
  SimNode& node = live_->sim.node(0);
  node.Stop();
  for (const auto& [path, bytes] : node.TakeImage().files)
    if (const size_t at = bytes.find("8pppp"); at != bytes.npos && path.ends_with(".log"))
      if (bytes[at - 1] != '1') ASSERT_TRUE(node.disk().Corrupt(path, at + 100, "????").ok());
  node.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  ASSERT_FALSE(live_->Read("plain").ok());
  live_->RunFor(200 * kSecond);
  ASSERT_FALSE(live_->Backup().value().complete);
  const auto restore = [&](const RestoreTopicArguments& request) {
    return live_->Await<ShownPoint>(RestoreTopicCall(request)).value();
  };
  const auto names_loss = ElementsAre(HasSubstr("plain/0: offsets 8 to 8 are lost"));
  const ShownPoint unasked = restore({"plain", "copy"});
  EXPECT_FALSE(unasked.complete);
  EXPECT_THAT(unasked.stale_partitions, names_loss);
  EXPECT_THAT(restore({"plain", "accepted", {}, true}).losses, names_loss);

  std::vector<std::string> losses;
  RestoreOptions options;
  options.accept_loss = [&](const std::string& loss) { losses.push_back(loss); };
  restored_.emplace(8, 1, BackupSettings{.interval = 0}, options, objects());
  ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
  EXPECT_THAT(losses, names_loss);
  losses.clear();
  options.report_placeholder = std::exchange(options.accept_loss, nullptr);
  restored_.emplace(8, 1, BackupSettings{.interval = 0}, options, objects());
  ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
  EXPECT_THAT(losses, names_loss);
}

TEST(FindPointTest, TheTimeOfAPointNamesItAfterTheClockWasSetBack) {
  const std::vector<PointName> points = {
      {{}, {1, 1}, WallTime(100)}, {{}, {1, 2}, WallTime(900)}, {{}, {1, 3}, WallTime(50)}};
  for (const PointName& point : points) EXPECT_TRUE(FindPoint(points, point.time).value() == point);
  EXPECT_TRUE(FindPoint(points, WallTime{}).value() == points.back());
}

TEST_F(StoreFaultTest, TheLastSoundPointDoesNotExpire) {
  Begin(1, {.interval = 0, .retention = 10 * kSecond});
  const WallTime sound = live_->Backup().value().time;
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());
  objects().erase(KeysWith("/packs/").back());
  live_->RunFor(200 * kSecond);
  EXPECT_EQ(Restore({{}, sound}), absl::OkStatus());
}

TEST_F(StoreFaultTest, AFullStoreLosesItsExpiredPointsAndTheRemainsOfFailedRounds) {
  Begin(1, {.interval = kSecond, .retention = 20 * kSecond, .pack_bytes = 16 << 10});
  for (int topic = 0; topic < 4; ++topic) {
    ASSERT_TRUE(live_->CreateTopic("bulk").ok());
    ASSERT_TRUE(live_->Write({"bulk", std::string(900'000, 'b')}).ok());
    live_->RunFor(3 * kSecond);
    ASSERT_TRUE(live_->sim.Ask(0, kDeleteTopicCall, kDeletionOf("bulk")).ok());
  }
  ASSERT_TRUE(live_->Backup().ok());
  live_->bucket().faults().capacity = live_->bucket().bytes();
  for (int i = 0; i < 30; ++i) WritePlain(100'000);
  live_->RunFor(2 * kSecond);
  EXPECT_THAT(Failure(), HasSubstr("full"));
  live_->RunFor(30 * kSecond);
  ExpectSoundPoint();
}

TEST_F(StoreFaultTest, TheChecksDoNotGrowWithTieredPartitions) {
  Begin(1);
  ASSERT_TRUE(live_->CreateTopic("wide", Tiered(), 20).ok());
  for (uint32_t i = 0; i < 40; ++i)
    ASSERT_TRUE(
        live_->Write({.topic = "wide", .value = std::string(40'000, 'x'), .partition = i % 20})
            .ok());
  live_->RunFor(3 * kSecond);
  ASSERT_EQ(live_->Keys(".index").size(), 20);
  live_->bucket().counts() = {};
  ASSERT_TRUE(live_->Backup().value().complete);
  EXPECT_LE(live_->bucket().counts().lists + live_->bucket().counts().gets, 7);
}

// The invariants:
//  1. A point that a request or a listing calls complete can be restored from the store as it is.
//  2. No record that a disk held when the store failed is lost.
//  3. Nothing is written to a location that the cluster has not adopted.
class StoreStormTest : public StoreFaultTest {
 protected:
  void RunStorm(uint64_t seed) {
    random_ = SeededRandom(seed);
    Begin(seed % 2 == 0 ? 3 : 1);
    start_ = {};
    snapshot_ = objects();
    for (int step = 0; step < 8 && !HasFailure(); ++step) {
      SCOPED_TRACE(StrCat("seed ", seed, ", step ", step));
      WritePlain();
      WriteAndSettle(random_->Below(15));
      if (random_->OneIn(4)) snapshot_ = objects();
      const Offset local = live_->LocalStart("t");
      const bool needs_adoption = Disturb();
      if (random_->OneIn(3)) Restart(live_->sim.Controller().value());
      if (random_->OneIn(2)) Evict();
      ASSERT_FALSE(needs_adoption && live_->Backup().ok());
      CheckPoints(needs_adoption, local);
    }
  }

 private:
  // Returns whether the store is no longer the cluster's own.
  bool Disturb() {
    switch (random_->Below(7)) {
      case 0:
        Unmount();
        return false;
      case 1:
        live_->bucket().Mount({});
        return true;
      case 2:
        live_->bucket().Mount(snapshot_);
        return false;
      case 3:
        live_->bucket().faults().capacity = live_->bucket().bytes() + random_->Below(3000);
        WriteAndSettle(7);
        (void)live_->Backup();
        live_->bucket().faults() = {};
        return false;
      case 4:
        objects().erase(Victim());
        return false;
      case 5:
        live_->bucket().frozen().insert(Victim());
        return false;
      default:
        if (const auto at = objects().find(Victim()); at != objects().end()) at->second.resize(9);
        return false;
    }
  }

  void Unmount() {
    StoredObjects mounted = live_->bucket().Mount({});
    WriteAndSettle(7);
    EXPECT_FALSE(live_->Backup().ok());
    EXPECT_THAT(KeysWith(""), IsEmpty());
    live_->bucket().Mount(std::move(mounted));
  }

  std::string Victim() {
    std::vector<std::string> keys = KeysWith(random_->OneIn(3) ? "/points/" : "/packs/");
    const ArchiveList list = live_->Archived("t");
    if (!list.rows.empty() && random_->OneIn(2))
      keys = KeysWith(UploadStem(Place(), list.rows[random_->Below(list.rows.size())].id));
    return keys.empty() ? "" : keys[random_->Below(keys.size())];
  }

  // `local`: the records from there on were on the disks when the store failed.
  void CheckPoints(bool adopts, Offset local) {
    const absl::StatusOr<ShownPoint> point = live_->Backup({.adopt_store = adopts});
    ASSERT_EQ(point.status(), absl::OkStatus());
    if (point->complete) {
      ExpectAllRestored({{}, point->time}, start_);
    } else {
      EXPECT_NE(Failure(), "");
      ASSERT_TRUE(live_->Trim("t", start_ = local).ok());
      ExpectSoundPoint({}, start_);
    }
    if (adopts) snapshot_ = objects();
    EXPECT_EQ(Failure(), "");
    EXPECT_TRUE(live_->Values("t", start_) == ValuesFrom(start_));
    for (const ShownPoint& listed : live_->Points())
      EXPECT_EQ(listed.complete ? live_->Verify(listed.time).status() : absl::OkStatus(),
                absl::OkStatus());
  }

  std::unique_ptr<Random> random_;
  Offset start_;
  StoredObjects snapshot_;
};

TEST_F(StoreStormTest, EveryCompletePointCanBeRestored) {
  const char* const seeds = std::getenv("VARVE_SEEDS");  // NOLINT(concurrency-mt-unsafe)
  for (uint64_t seed = 1; seed <= (seeds != nullptr ? std::stoull(seeds) : 4) && !HasFailure();
       ++seed)
    RunStorm(seed);
}

}  // namespace
}  // namespace varve::server
