// References through a whole directory. The fault campaign adds crashes at every moment.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "storage/format/file_header.h"
#include "storage/journal/journal_files.h"
#include "storage/tools/inspect.h"
#include "tests/support/storage/one_log_test.h"

namespace varve::storage {
namespace {

class ReferenceTest : public OneLogTest {
 protected:
  static constexpr size_t kLarge = 10'000;

  ReferenceTest() {
    host.options.reference_bytes = kLarge;
    host.options.references_allowed = [this] { return allowed; };
    host.options.sync_interval = 3600 * kSecond;
    host.options.journal.file_bytes = 1 << 20;
    host.disk.SetObserver([this](const SimFileOp& op) {
      if (op.name == "write" && op.path.ends_with(".log")) segment_bytes += op.length;
      if (op.name == "sync" && op.path.ends_with(".log")) ++segment_syncs;
      if (op.name == "write" && op.path.ends_with(".log") && nanos_per_byte > 0)
        host.scheduler.Stall(static_cast<Nanos>(op.length) * nanos_per_byte);
    });
  }
  ~ReferenceTest() override { host.disk.SetObserver(nullptr); }

  void AppendOne(size_t value_bytes) {
    script.AppendShaped(1, value_bytes);
    Settle();
    ASSERT_TRUE(host.AwaitSegmentWrites());
  }
  // The first large append enables references, and the second sets the log's limit.
  void WarmUp() {
    for (int i = 0; i < 2; ++i) AppendOne(kLarge);
    ASSERT_EQ(referenced(), 0u);
    segment_bytes = segment_syncs = 0;
  }
  // Returns the position of the referenced entry in the only segment.
  uint64_t CrashAfterReference() {
    WarmUp();
    const uint64_t position = log().active_segment_bytes();
    AppendOne(kLarge);
    EXPECT_EQ(referenced(), LastFrameBytes());
    host.Crash(true);
    return position;
  }
  uint64_t referenced() { return host.directory->journal_stats().referenced_bytes; }
  uint64_t LastFrameBytes() { return script.image().entries.back().frame.size(); }
  uint64_t RequiredFeatures() {
    const auto block = ReadWholeFile(host.disk, "data/identity", kFileHeaderBytes);
    return DecodeFileHeader(block.value(), FileKind::kIdentity).value().required_features;
  }
  size_t InspectedDamage() {
    return InspectDirectory(host.disk, "data", InspectOptions()).value().CountDamage();
  }

  bool allowed = true;
  Nanos nanos_per_byte = 0;  // of writing a segment
  uint64_t segment_bytes = 0;
  uint64_t segment_syncs = 0;
};

TEST_F(ReferenceTest, ALargeAppendIsWrittenOnceAndSurvivesAPowerCut) {
  WarmUp();
  const uint64_t journal_bytes = host.directory->journal_stats().bytes;
  AppendOne(100'000);
  EXPECT_EQ(segment_bytes, LastFrameBytes());
  EXPECT_EQ(referenced(), LastFrameBytes());
  EXPECT_EQ(host.directory->journal_stats().bytes - journal_bytes, 4096u);
  host.Crash(true);
  EXPECT_EQ(InspectedDamage(), 0u);
  Reopen();
}

TEST_F(ReferenceTest, ASmallAppendNeedsNoSegmentSync) {
  WarmUp();
  AppendOne(kLarge / 2);
  EXPECT_EQ(referenced(), 0u);
  EXPECT_EQ(segment_syncs, 0u);
}

TEST_F(ReferenceTest, AppendsThatArriveTogetherShareOneSyncAndKeepTheirOrder) {
  WarmUp();
  const uint64_t before = log().active_segment_bytes();
  script.Hold();
  for (const size_t bytes : {size_t{10}, kLarge, size_t{10}, kLarge}) script.AppendShaped(1, bytes);
  script.NewTerm();
  script.Commit(script.image().end().last_index);
  script.LetGo();
  Settle();
  ASSERT_TRUE(host.AwaitSegmentWrites());
  EXPECT_EQ(segment_syncs, 1u);
  EXPECT_GT(referenced(), 2 * kLarge);
  EXPECT_EQ(segment_bytes, log().active_segment_bytes() - before);
  host.Crash(true);
  Reopen();
}

class ReferenceBurstTest : public ReferenceTest {
 protected:
  // A whole burst is admitted before any of it is written.
  ReferenceBurstTest() { host.options.dirty_budget_bytes = 32 << 20; }
};

TEST_F(ReferenceBurstTest, LargeAppendsAreSyncedInSlicesOnlyAfterASmallOne) {
  WarmUp();
  const auto syncs_of_burst = [this](int appends) {
    segment_syncs = 0;
    script.Hold();
    for (int i = 0; i < appends; ++i) script.AppendShaped(1, 800'000);
    script.LetGo();
    Settle();
    EXPECT_TRUE(host.AwaitSegmentWrites());
    return segment_syncs;
  };
  nanos_per_byte = 10;  // 100 MB/s, which gets the smallest slices
  AppendOne(10);
  AppendOne(kLarge);
  AppendOne(10);
  EXPECT_EQ(syncs_of_burst(1), 4u) << "slices also cut a single batch";
  EXPECT_EQ(syncs_of_burst(16), 46u);
  EXPECT_EQ(syncs_of_burst(3), 1u);
  nanos_per_byte = 0;
  AppendOne(10);
  EXPECT_LT(syncs_of_burst(16), 10u) << "a faster disk gets larger slices";
  host.Crash(true);
  Reopen();
}

TEST_F(ReferenceTest, TheFormatStaysTheOldOneUntilReferencesAreAllowed) {
  allowed = false;
  for (int i = 0; i < 4; ++i) AppendOne(kLarge);
  EXPECT_EQ(referenced(), 0u);
  EXPECT_EQ(RequiredFeatures(), 0u);
  const auto journal = ReadJournal(host.disk, "data/journal", host.directory->identity());
  EXPECT_EQ(journal.value().replicas.Find(kGroup)->scalars.reference_limit, Index{});

  allowed = true;
  WarmUp();
  host.Crash(true);
  EXPECT_EQ(RequiredFeatures(), kReferencesFeature);
  allowed = false;  // as before a broker has read the cluster's metadata
  Reopen();
  AppendOne(kLarge);
  EXPECT_EQ(referenced(), LastFrameBytes());
}

TEST_F(ReferenceTest, AFailedSegmentSyncFailsTheDirectoryAndIsNotReferenced) {
  WarmUp();
  host.disk.AddFault(
      {.kind = SimFault::Kind::kSyncError, .path_prefix = "data/groups", .count = 1});
  script.AppendShaped(1, kLarge);
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(ReasonOf(host.directory->health()), Reason::DISK_FAILED);
  EXPECT_EQ(referenced(), 0u);
  host.Crash(true);
  Reopen();
}

TEST_F(ReferenceTest, OnAFullDiskTheJournalTakesTheEntries) {
  WarmUp();
  host.scheduler.RunFor(kSecond);  // fills the reserve
  host.disk.SetCapacity(host.disk.used_bytes() + kLarge / 2);
  AppendOne(kLarge);
  EXPECT_EQ(referenced(), 0u);
  EXPECT_TRUE(host.directory->health().ok());
  host.Crash(true);
  Reopen();
}

TEST_F(ReferenceTest, ARemovalWaitsForTheFramesBeforeIt) {
  WarmUp();
  bool removed = false;
  LogWrite write;
  write.entries.push_back(DataEntry(kGroup, log().end(), log().hard_state().term, 1, kLarge));
  host.directory->ChargeDirty(write.entries.back().frame.size());
  host.OnShard([&] {
    log().Write(std::move(write), [](const absl::Status&) {});
    host.logs.clear();
    host.directory->RemoveLog(kGroup, *host.shard,
                              [&](const absl::Status& status) { removed = status.ok(); });
  });
  ASSERT_TRUE(host.scheduler.RunUntil([&] { return removed; }, kSecond));
  EXPECT_TRUE(host.AwaitSegmentWrites());
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_TRUE(host.directory->groups().empty());
}

TEST_F(ReferenceTest, AStalledSegmentSyncIsReportedAsASlowDisk) {
  WarmUp();
  host.disk.AddFault({.kind = SimFault::Kind::kStall,
                      .path_prefix = "data/groups",
                      .skip = 1,
                      .count = 1,
                      .stall = 2 * host.options.stall_after});
  AppendOne(kLarge);
  EXPECT_EQ(host.directory->disk_watch_stats().stalls, 1u);
}

TEST_F(ReferenceTest, AReferenceWithoutItsEntriesMakesTheReplicaSuspect) {
  const uint64_t position = CrashAfterReference();
  ASSERT_TRUE(host.disk.TruncateDurable(GroupFiles(".log").at(0), position).ok());
  EXPECT_EQ(InspectedDamage(), 1u);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
}

TEST_F(ReferenceTest, TornReferencedRecordsAreNeverServed) {
  const uint64_t position = CrashAfterReference();
  ASSERT_TRUE(
      host.disk.Corrupt(GroupFiles(".log").at(0), position + 4096, std::string(512, '\0')).ok());
  EXPECT_GT(InspectedDamage(), 0u);
  ASSERT_TRUE(host.Open().ok());
  const Index last = script.image().end().last_index;
  EXPECT_EQ(ReasonOf(host.Read(kGroup, last, last, 1).status()), Reason::DATA_LOSS);
}

// The head pointer proves that the lost commit was durable, so its entries were acknowledged.
TEST_F(ReferenceTest, EntriesWhoseReferenceIsLostAreKept) {
  WarmUp();
  host.scheduler.RunFor(kSecond);
  const auto journal = ReadJournal(host.disk, "data/journal", host.directory->identity());
  const std::string path =
      JoinPath("data/journal", JournalName(journal.value().checkpoint.live_files.back().file));
  const std::string before = ReadWholeFile(host.disk, path, 1 << 20).value();
  AppendOne(kLarge);
  const uint64_t size = log().active_segment_bytes();
  host.scheduler.RunFor(kSecond);
  host.Crash(true);
  ASSERT_TRUE(host.disk.Corrupt(path, 0, before).ok());
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
  EXPECT_EQ(host.disk.Stat(GroupFiles(".log").at(0)).value().size, size);
}

}  // namespace
}  // namespace varve::storage
