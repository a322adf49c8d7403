// Compaction of a log in a data directory: what it leaves, whatever crashes when.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "storage/format/segment_names.h"
#include "tests/storage/log/keyed_log_host.h"

namespace varve::storage {
namespace {

size_t FilesOf(KeyedLog& log, std::string_view extension) {
  size_t files = 0;
  const auto listed = log.host.disk.List(JoinPath("data/groups", GroupDirectoryName(kKeyedGroup)));
  for (const DirectoryEntry& entry : *listed) files += entry.name.ends_with(extension) ? 1 : 0;
  return files;
}

TEST(LogCompaction, RemovesWhatIsSuperfluousAndTheFilesThatHeldIt) {
  KeyedLog log(1);
  for (int i = 0; i < 5; ++i) {
    for (const char* key : {"a", "b"}) log.Put({{key, std::to_string(i)}});
    log.Roll();
  }
  log.SyncSegments();
  const uint64_t before = log.log().size_bytes();
  log.Compact(log.Everything());
  log.Check();
  EXPECT_EQ(OffsetsOf(log.kept), (std::vector<Offset>{Offset{8}, Offset{9}}));
  EXPECT_EQ((*log.report)->records_removed, 8u);
  EXPECT_EQ((*log.report)->through, log.end().last_index - 1) << "all but the active segment";
  EXPECT_EQ(log.log().compacted_through(), log.end().last_index - 1);
  EXPECT_EQ(log.log().Segments().size(), 2u);
  EXPECT_LT(log.log().size_bytes(), before);
  log.SyncSegments();
  EXPECT_EQ(FilesOf(log, ".log"), 2u);
  ASSERT_TRUE(log.host.Close().ok());
  ASSERT_TRUE(log.host.Open().ok());
  log.Check();
  EXPECT_EQ(log.log().compacted_through(), log.end().last_index - 1);
}

TEST(LogCompaction, AnOffsetThatIsGoneIsReadAsWhatCoversIt) {
  KeyedLog log(2);
  log.Put({{"a", "1"}});
  for (int i = 0; i < 9; ++i) log.Put({{"b", std::to_string(i)}});
  log.Roll();
  log.SyncSegments();
  log.Compact(log.Everything());
  for (int64_t offset = 0; offset < 10; ++offset) {
    const auto read = log.host.ReadOffset(kKeyedGroup, Offset{offset}, log.end().last_index, 1);
    ASSERT_TRUE(read.ok()) << read.status();
    ASSERT_FALSE(read->entries.empty());
    const EntryHeader& header = read->entries[0].header;
    EXPECT_LE(header.base_offset, Offset{offset});
    EXPECT_GE(header.last_offset, Offset{offset});
  }
  const auto found =
      log.host.FindTime(kKeyedGroup, log.end().append_time - 2, log.end().last_index);
  ASSERT_TRUE(found.ok()) << found.status();
  ASSERT_TRUE(found->has_value());
  EXPECT_EQ((*found)->offset, Offset{9});
}

TEST(LogCompaction, LeavesWhatIsBeyondItsLimits) {
  KeyedLog log(3);
  for (int i = 0; i < 4; ++i) {
    log.Put({{"a", std::to_string(i)}}, 100);
    log.Roll();
  }
  log.SyncSegments();
  log.host.OnShard([&] { log.log().SetTrimFloor(Index{4}); });
  log.Compact(log.Everything());
  EXPECT_EQ((*log.report)->through, Index{2}) << "no derived state is saved behind the second";
  log.host.OnShard([&] { log.log().SetTrimFloor(Index{100}); });
  CompactionOptions options = log.Everything();
  options.through = Index{5};
  log.Compact(options);
  EXPECT_EQ((*log.report)->through, Index{4}) << "the third segment ends beyond the limit";
  options = log.Everything();
  options.newest = log.end().append_time - 150;
  log.Compact(options);
  EXPECT_EQ((*log.report)->through, Index{4}) << "what follows is too young";
  log.Compact(log.Everything());
  EXPECT_EQ((*log.report)->through, Index{8});
  log.Check();
}

// Records that were removed from logs of 60 seeds, whose folds are those of the whole logs.
uint64_t CompactMany(bool transactional) {
  uint64_t removed = 0;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    SCOPED_TRACE(seed);
    KeyedLog log(seed);
    log.transactional = transactional;
    for (int round = 0; round < 4; ++round) {
      log.WriteSome(15);
      log.SyncSegments();
      log.Compact(log.SomeOptions());
      log.Check();
      if (::testing::Test::HasFailure()) return removed;
      removed += (*log.report)->records_removed;
    }
  }
  return removed;
}

TEST(LogCompaction, EveryFoldIsThatOfTheWholeLog) { EXPECT_GT(CompactMany(false), 1000u); }

TEST(LogCompaction, OfTransactionsEveryFoldIsThatOfWhatWasNotAborted) {
  EXPECT_GT(CompactMany(true), 1000u);
}

// After each event that a pass brings about, the process ends or the power fails.
TEST(LogCompaction, ACrashLeavesALogThatStandsForTheSame) {
  size_t moments = 0;
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    bool completed = false;
    for (size_t moment = 0; !completed; ++moment, ++moments) {
      SCOPED_TRACE(StrCat("seed ", seed, ", moment ", moment));
      KeyedLog log(seed);
      log.WriteSome(14);
      log.SyncSegments();
      CompactionOptions options = log.Everything();
      options.segment_bytes = 5000;
      options.delete_retention_ms = 0;
      log.Begin(options);
      size_t events = 0;
      log.host.scheduler.RunUntil([&] { return log.done() || events++ >= moment; }, 60 * kSecond);
      completed = log.done();
      log.host.Crash(/*power=*/moment % 2 == 0);
      ASSERT_TRUE(log.host.Open().ok());
      log.Check();
      // The next pass finds what this one left; the one after it takes tombstones away.
      for (int pass = 0; pass < 2; ++pass) {
        log.WriteSome(4);
        log.SyncSegments();
        options = log.Everything();
        options.delete_retention_ms = 0;
        log.Compact(options);
        log.Check();
        if (::testing::Test::HasFailure()) return;
      }
    }
  }
  EXPECT_GT(moments, 100u);
}

// The pass ends when the first segment was replaced, and not yet the one with the old value.
TEST(LogCompaction, ATombstoneOutlivesWhatItDeletesWhenAPassWasCutShort) {
  KeyedLog log(6);
  log.Put({{"x", "1"}});
  log.Roll();
  log.Put({{"a", "1"}});
  log.Roll();
  log.Put({{"a", std::nullopt}, {"x", "2"}});
  log.Roll();
  log.SyncSegments();
  CompactionOptions options = log.Everything();
  options.segment_bytes = 1;
  log.Begin(options);
  ASSERT_TRUE(log.host.scheduler.RunUntil([&] { return log.log().consistent_from() > Index{0}; },
                                          60 * kSecond));
  LogWrite write;  // durable behind it
  ASSERT_TRUE(log.host.Write(kKeyedGroup, std::move(write)).ok());
  ASSERT_FALSE(log.done());
  log.host.Crash(/*power=*/true);
  ASSERT_TRUE(log.host.Open().ok());
  log.Check();
  EXPECT_EQ(OffsetsOf(log.kept).front(), Offset{1}) << "the first segment is compacted";
  EXPECT_EQ(log.log().compacted_through(), Index{0});
  for (int pass = 0; pass < 3; ++pass) {
    log.Put({{"other", "1"}}, 1000);
    log.Roll();
    log.SyncSegments();
    log.Compact(log.Everything());
    log.Check();
  }
  EXPECT_EQ(OffsetsOf(log.kept), (std::vector<Offset>{Offset{3}, Offset{6}}));
}

}  // namespace
}  // namespace varve::storage
