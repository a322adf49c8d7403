// Restore points of several copies of one cluster in the same store.
#include "tests/server/object_storage/archive/store_fault_test.h"
#include "varve/state/v1/backup.pb.h"

namespace varve::server {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class StoreBranchesTest : public StoreFaultTest {
 protected:
  void StartClone(const DiskImage& image, const BackupSettings& options) {
    TieredCluster& clone = clone_.emplace(9, 1, options);
    clone.sim.scheduler.SetWall(live_->Wall());
    ASSERT_EQ(clone.AwaitStart(), absl::OkStatus());
    clone.sim.node(0).Crash();
    clone.sim.node(0).RestoreImage(image);
    AsClone([&] {
      clone.sim.node(0).Start();
      ASSERT_EQ(clone.AwaitStart(), absl::OkStatus());
    });
  }
  // The clusters take turns with the same objects.
  void AsClone(const std::function<void()>& work) {
    clone_->bucket().Mount(objects());
    work();
    live_->bucket().Mount(clone_->bucket().objects());
  }

  std::optional<TieredCluster> clone_;
};

TEST_F(StoreBranchesTest, ARestoreAsksWhichSideOfAForkItIsToTake) {
  Begin(1);
  WritePlain();
  const WallTime shared = live_->Backup().value().time;
  StartClone(live_->sim.node(0).TakeImage(), {.interval = 0});
  WallTime cloned;
  AsClone([&] {
    ASSERT_TRUE(clone_->Write({"plain", "cloned"}).ok());
    cloned = clone_->Backup().value().time;
  });
  WritePlain();
  ExpectSoundPoint();
  const std::string other = live_->Listing().other_branches.at(0).id;
  std::string own;
  AsClone([&] { own = clone_->Listing().other_branches.at(0).id; });
  EXPECT_THAT(Failure(), HasSubstr(other));
  Restart(0);
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());

  EXPECT_THAT(TextOf(Restore()), AllOf(HasSubstr("restore.branch"), HasSubstr(other)));
  ExpectAllRestored({{}, {}, own});
  ASSERT_EQ(Restore({{}, {}, other}), absl::OkStatus());
  EXPECT_THAT(restored_->Values("plain"), ElementsAre(plain_[0], "cloned"));
  EXPECT_EQ(Restore({{}, shared + 1}), absl::OkStatus());
  ASSERT_TRUE(live_->Await<ShownPoint>(RestoreTopicCall({"plain", "theirs", cloned})).ok());
  EXPECT_THAT(live_->Values("theirs"), ElementsAre(plain_[0], "cloned"));

  EXPECT_EQ(ReasonOf(live_->Backup({.drop_branch = own}).status()), Reason::INVALID_REQUEST);
  ASSERT_EQ(live_->Backup({.drop_branch = other}).status(), absl::OkStatus());
  EXPECT_EQ(Failure(), "");
  EXPECT_THAT(KeysWith(StrCat("-", other, "0")), IsEmpty());
  ExpectAllRestored();
  EXPECT_EQ(Restore({{}, shared}), absl::OkStatus());
}

TEST_F(StoreBranchesTest, ACloneExpiresOnlyItsOwnPointsAlsoInTheSameTerm) {
  for (const bool same_term : {false, true}) {
    Begin(1);
    WritePlain();
    ASSERT_TRUE(live_->Backup().ok());
    const DiskImage image = live_->sim.node(0).TakeImage();
    if (same_term) Restart(0);
    WritePlain();
    ASSERT_TRUE(live_->Backup().ok());
    const StoredObjects before = objects();
    StartClone(image, {.interval = kSecond});
    AsClone([&] {
      const auto shorter = SettingChangeOf("backup.retention", "3s");
      ASSERT_TRUE(clone_->sim.Ask(0, kAlterClusterSettingsCall, shorter).ok());
      ASSERT_TRUE(clone_->sim.Ask(0, kDeleteTopicCall, kDeletionOf("plain")).ok());
      clone_->RunFor(30 * kSecond);
      EXPECT_THAT(clone_->Points(), testing::SizeIs(testing::Lt(8)));
      EXPECT_EQ(clone_->Verify().status(), absl::OkStatus());
    });
    for (const auto& [key, bytes] : before) EXPECT_TRUE(objects()[key] == bytes) << key;
    WritePlain();
    ExpectSoundPoint();
  }
}

TEST_F(StoreBranchesTest, ACloneDoesNotHideAnOriginalThatMakesPointsOnlyOnRequest) {
  Begin(1);
  WritePlain();
  ASSERT_TRUE(live_->Backup().ok());
  StartClone(live_->sim.node(0).TakeImage(), {.interval = 0});
  AsClone([&] { ASSERT_TRUE(clone_->Backup().ok()); });
  live_->RunFor(200 * kSecond);
  EXPECT_EQ(live_->Points().size(), 2);
  EXPECT_THAT(TextOf(Restore()), HasSubstr("restore.branch"));
}

TEST_F(StoreBranchesTest, ElectionsAndLateWritesAreNoFork) {
  Begin(3, {.interval = kSecond, .retention = 20 * kSecond});
  live_->bucket().faults() = {.fail_one_in = 30, .late_put_one_in = 5};
  for (int i = 0; i < 6; ++i) {
    WritePlain();
    live_->sim.Isolate(live_->sim.Controller().value());
    live_->RunFor(5 * kSecond);
    live_->sim.network.Heal();
    live_->RunFor(5 * kSecond);
    EXPECT_THAT(live_->Listing().other_branches, IsEmpty());
  }
  live_->bucket().faults() = {};
  live_->RunFor(12 * kSecond);
  EXPECT_EQ(Failure(), "");
  ExpectAllRestored();
}

// These bytes are a stored format.
TEST(StoreFormatTest, ReadsTheValueOfLevel9) {
  using std::string_literals::operator""s;
  const std::string sample =
      "\x08\x01\x10\x2a\x1a\x12\x0a\x04\x08\x02\x10\x07\x10\x03\x1a\x08\x08\x05\x10\x89\x80\x80\x80"
      "\x10"
      "\x22\x0b\x0a\x01k\x10\x01\x18\x02\x20\x03\x28\x01"s;
  stored::ObjectStoreValue value;
  ASSERT_TRUE(value.ParseFromString(sample));
  EXPECT_TRUE(value.had_store());
  EXPECT_THAT(IdentityKey({}, value.token()), testing::EndsWith("/identity-0000002a"));
  EXPECT_EQ(value.damage(0).key(), "k");
  constexpr uint64_t kSalt = uint64_t{1} << 32;
  for (const RoundId round : {RoundId{2, 7}, {3, 7 * kSalt}, {5, kSalt + 9}})
    EXPECT_TRUE(InLineage(value.lineage(), round));
  for (const RoundId round : {RoundId{2, 8}, {4, kSalt}, {5, kSalt + 10}, {5, 2 * kSalt}})
    EXPECT_FALSE(InLineage(value.lineage(), round));
}

}  // namespace
}  // namespace varve::server
