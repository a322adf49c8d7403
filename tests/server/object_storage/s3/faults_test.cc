// What the directory store and the simulated store do under faults.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/env/file_error.h"
#include "common/object_store/directory_store.h"
#include "common/object_store/object_state.h"
#include "server/object_storage/s3/s3_responses.h"
#include "tests/support/object_store/sim_object_store.h"
#include "tests/support/sim/sim_file_system.h"

namespace varve::server {
namespace {

struct DirectoryOnSimDisk {
  explicit DirectoryOnSimDisk(bool create = true) {
    if (!create) return;
    EXPECT_TRUE(disk.CreateDirectory("/root").ok() && disk.SyncDirectory("/").ok());
  }
  absl::Status Put(const std::string& key, std::string_view bytes) const {
    return store->Put(key, *BytesSource(SharedBytes::Copy(bytes)));
  }

  SimScheduler scheduler{1};
  SimFileSystem disk;
  std::unique_ptr<BlockingStore> store = DirectoryStore(disk, scheduler.clock(), "/root", 1);
};

TEST(S3ListingTest, SaysWhichStorageClassesCannotBeRead) {
  for (const std::string name : {"STANDARD", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"}) {
    const auto listing =
        DecodeListing("<ListBucketResult><Contents><Key>k</Key><Size>1</Size><StorageClass>" +
                      name + "</StorageClass></Contents></ListBucketResult>");
    EXPECT_EQ(listing.value().objects.at(0).frozen, name == "GLACIER" || name == "DEEP_ARCHIVE");
  }
}

TEST(ObjectStateTest, TheKeyAndTheStateDoNotDependOnTheText) {
  const std::pair<absl::Status, ObjectState> reads[] = {
      {MissingObject("url", "other"), ObjectState::kMissing},
      {MakeError(Reason::DATA_LOSS, "object other is missing"), ObjectState::kDamaged},
      {StoreError(StoreFault::kFrozen, ""), ObjectState::kCold},
      {StoreError(StoreFault::kAccess, ""), ObjectState::kRefused},
      {StoreError(StoreFault::kBucket, "is missing"), ObjectState::kUnavailable},
      {MakeError(Reason::NEWER_FORMAT, "is damaged"), ObjectState::kUnavailable}};
  for (const auto& [read, state] : reads) {
    const absl::Status error = AddContext(AboutObject("key", read), "object another");
    EXPECT_EQ(ObjectStateOf(error), state) << error;
    EXPECT_EQ(ObjectKeyOf(error), "key");
    EXPECT_EQ(BarsRestore(error), state != ObjectState::kUnavailable);
  }
  EXPECT_EQ(ObjectKeyOf(MakeError(Reason::DATA_LOSS, "object key is missing")), "");
}

TEST(DirectoryStoreTest, TellsAReadOnlyMountFromALackOfPermission) {
  EXPECT_TRUE(FactOf(FileError("open", "a", EROFS), Fact::kReadOnlyFileSystem).has_value());
  EXPECT_FALSE(FactOf(FileError("open", "a", EACCES), Fact::kReadOnlyFileSystem).has_value());
}

TEST(FinalStoreErrorTest, BlamesTheSettingsOnlyForALastingFault) {
  const auto reason = [](StoreFault fault) {
    return ReasonOf(FinalStoreError(StoreError(fault, "cause"), "context"));
  };
  for (const StoreFault fault :
       {StoreFault::kUnreachable, StoreFault::kThrottled, StoreFault::kFull})
    EXPECT_EQ(reason(fault), Reason::STORE_UNAVAILABLE);
  for (const StoreFault fault : {StoreFault::kBucket, StoreFault::kAccess, StoreFault::kRegion})
    EXPECT_EQ(reason(fault), Reason::INVALID_CONFIG);
}

TEST(FinalStoreErrorTest, AMissingDirectoryHasItsOwnAdvice) {
  const absl::Status error = FinalStoreError(StoreError(StoreFault::kBucket, "cause"), "context");
  EXPECT_NE(ErrorDetail("advice", error).find("on every broker"), std::string::npos);
}

TEST(DirectoryStoreTest, APowerCutLeavesAWholeObjectOrNone) {
  const std::string bytes(5000, 'x');
  bool stored = false;
  for (uint64_t cut = 0; !stored; ++cut) {
    for (uint64_t seed = 0; seed < 20; ++seed) {
      DirectoryOnSimDisk host;
      host.disk.FailAfter(cut);
      stored = host.Put("a/b/c", bytes).ok();
      host.disk.PowerLoss(*SeededRandom(seed));
      const auto part = host.store->Get("a/b/c", {0, 10'000});
      if (!stored && absl::IsNotFound(part.status())) continue;
      ASSERT_TRUE(part.ok()) << cut << " " << part.status();
      EXPECT_EQ(part->bytes.view(), bytes);
    }
  }
}

TEST(DirectoryStoreTest, AMissingDirectoryIsNoEmptyStore) {
  DirectoryOnSimDisk host(false);
  for (const absl::Status& status : {host.Put("a", "x"), host.store->Get("a", {0, 1}).status(),
                                     host.store->List({}).status(), host.store->Delete("a")}) {
    EXPECT_EQ(StoreFaultOf(status), StoreFault::kBucket);
    EXPECT_THAT(std::string(status.message()), testing::HasSubstr("\"/root\" does not exist"));
  }
}

TEST(DirectoryStoreTest, AFullDiskIsNamedAndKeepsNoPart) {
  DirectoryOnSimDisk host;
  host.disk.SetCapacity(3 << 19);
  EXPECT_EQ(StoreFaultOf(host.Put("a", std::string(2 << 20, 'x'))), StoreFault::kFull);
  EXPECT_THAT(host.disk.List("/root/.incoming").value(), testing::IsEmpty());
}

TEST(DirectoryStoreTest, RemovesOnlyOldUnfinishedFiles) {
  DirectoryOnSimDisk host;
  const std::string recent = StrCat("/root/.incoming/", host.scheduler.clock().Wall(), "-2-0");
  ASSERT_TRUE(host.disk.CreateDirectory("/root/.incoming").ok());
  ASSERT_TRUE(host.disk.Open("/root/.incoming/1000-2-0", OpenMode::kCreate).ok());
  ASSERT_TRUE(host.disk.Open(recent, OpenMode::kCreate).ok());
  ASSERT_TRUE(host.Put("a", "x").ok());
  EXPECT_EQ(host.disk.List("/root/.incoming").value().size(), 1U);
  EXPECT_TRUE(host.disk.Stat(recent).ok());
}

TEST(SimBucketTest, ALatePutTakesEffectAfterItsProcessHasEnded) {
  SimScheduler scheduler(1);
  SimBucket bucket(scheduler.clock(), 1);
  bucket.faults().late_put_one_in = 1;
  const auto executor = scheduler.NewExecutor("broker");
  auto store = bucket.Connect(*executor);
  absl::Status result;
  store->Put("a", BytesSource({}), *executor,
             [&](absl::Status status) { result = std::move(status); });
  scheduler.RunUntilIdle();
  EXPECT_EQ(ReasonOf(result), Reason::UNAVAILABLE);
  EXPECT_FALSE(bucket.objects().contains("a"));
  store.reset();
  scheduler.RunFor(bucket.faults().late_by);
  EXPECT_TRUE(bucket.objects().contains("a"));
}

}  // namespace
}  // namespace varve::server
