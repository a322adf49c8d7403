// Objects that a lifecycle rule has moved to an archive storage class, and that the operator has
// restored from there. The store lists them as before, and serves them.
#include "server/object_storage/archive/cold_probe.h"
#include "tests/server/object_storage/archive/store_fault_test.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class ColdObjectsTest : public StoreFaultTest {
 protected:
  void Freeze(std::string_view part) {
    for (const std::string& key : KeysWith(part)) live_->bucket().frozen().insert(key);
    ASSERT_THAT(live_->bucket().frozen(), testing::Not(IsEmpty()));
  }
  void Thaw() { live_->bucket().thawed() = live_->bucket().frozen(); }
  size_t DamagedObjects() {
    return live_->sim.node(0).broker().backup().health().value().damaged_objects;
  }
};

TEST_F(ColdObjectsTest, NoKindOfObjectIsCalledLostWhileItCanBeRead) {
  for (const std::string_view kind : {"/packs/", "/points/", ".0", ".index", ".page"}) {
    SCOPED_TRACE(kind);
    Begin(1, {.interval = 0, .verify_period = 60 * kSecond, .part_bytes = 32 << 10});
    WritePlain();
    WriteAndSettle(kind == ".page" ? 70 : 4, 33'000);
    Evict();
    const WallTime point = live_->Backup().value().time;
    Freeze(kind);
    Thaw();
    Restart(0);
    live_->RunFor(61 * kSecond);
    EXPECT_EQ(Failure(), "");
    EXPECT_EQ(DamagedObjects(), 0);
    EXPECT_TRUE(live_->Points().at(0).complete);
    EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
    ExpectAllRestored({{}, point});
    EXPECT_TRUE(live_->Backup().value().complete);
  }
}

TEST_F(ColdObjectsTest, APointIsCompleteAgainOnceItsObjectsAreRestored) {
  for (const std::string_view kind : {"/packs/", "/points/", ".0", ".index"}) {
    SCOPED_TRACE(kind);
    Begin(1, {.interval = 0, .verify_period = 60 * kSecond, .part_bytes = 32 << 10});
    WriteAndSettle(4, 33'000);
    Evict();
    const WallTime point = live_->Backup().value().time;
    ASSERT_TRUE(live_->Points().at(0).complete);
    Freeze(kind);
    live_->RunFor(61 * kSecond);
    EXPECT_THAT(TextOf(live_->Verify().status()), HasSubstr("archive class"));
    EXPECT_EQ(StoreFaultOf(Restore()), StoreFault::kFrozen);
    EXPECT_THAT(live_->Listing().damaged, ElementsAre(point));
    EXPECT_GT(DamagedObjects(), 0);
    Thaw();
    EXPECT_TRUE(live_->Points().at(0).complete);
    EXPECT_EQ(DamagedObjects(), 0);
    EXPECT_EQ(Failure(), "");
  }
}

TEST_F(ColdObjectsTest, AnObjectWithWrongBytesStaysDamagedAfterItsRestore) {
  Begin(1);
  WriteAndSettle(20);
  Evict();
  const WallTime point = live_->Backup().value().time;
  const std::string key = PartKey(Place(), live_->Archived("t").rows.at(0).id, 0);
  objects().at(key).back() ^= 1;
  ASSERT_FALSE(live_->Verify().ok());
  Freeze(key);
  ASSERT_FALSE(live_->Verify().ok());
  Thaw();
  EXPECT_THAT(live_->Listing().damaged, ElementsAre(point));
}

TEST_F(ColdObjectsTest, WhatTheDisksStillHaveDoesNotDependOnACopyThatExpires) {
  Begin(1);
  WritePlain();
  WriteAndSettle(20);
  const WallTime earlier = live_->Backup().value().time;
  Freeze("/packs/");
  Freeze("archive/");
  Thaw();
  Evict();
  ASSERT_TRUE(live_->Backup().value().complete);
  EXPECT_THAT(live_->Listing().damaged, IsEmpty());
  live_->bucket().thawed().clear();
  EXPECT_TRUE(live_->Values("t") == values_);
  ExpectAllRestored();
  EXPECT_EQ(StoreFaultOf(Restore({{}, earlier})), StoreFault::kFrozen);
}

TEST(ColdProbeTest, ReadsFewObjectsAndStillReachesAllInTheEnd) {
  SimScheduler scheduler(1);
  const std::unique_ptr<Executor> home = scheduler.NewExecutor("home");
  SimBucket bucket(scheduler.clock(), 1);
  for (int i = 100; i < 200; ++i) {
    bucket.objects()[StrCat(i)] = "x";
    bucket.frozen().insert(StrCat(i));
  }
  const std::unique_ptr<ObjectStore> store = bucket.Connect(*home);
  ColdProbe probe({*store, *home}, &scheduler.clock());
  AsyncScope scope;
  const auto count_cold = [&] {
    bucket.counts() = {};
    absl::StatusOr<size_t> count;
    scope.Start(probe.Run(bucket.frozen()), [&](const absl::StatusOr<std::set<std::string>>& cold) {
      count = cold.ok() ? absl::StatusOr<size_t>(cold->size()) : cold.status();
    });
    scheduler.RunFor(kSecond);
    return count;
  };
  bucket.thawed() = {"190"};
  EXPECT_EQ(count_cold().value(), 100);
  EXPECT_LE(bucket.counts().gets, 16);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(count_cold().ok());
  EXPECT_EQ(count_cold().value(), 99);

  bucket.faults().down = true;
  EXPECT_EQ(StoreFaultOf(count_cold().status()), StoreFault::kUnreachable);
  bucket.faults().down = false;
  bucket.thawed() = bucket.frozen();
  EXPECT_EQ(count_cold().value(), 0);
  EXPECT_EQ(count_cold().value(), 0);
  EXPECT_EQ(bucket.counts().gets, 0);

  bucket.thawed().clear();
  scheduler.RunFor(3600 * kSecond);
  EXPECT_EQ(count_cold().value(), 100);
}

}  // namespace
}  // namespace varve::server
