// Segments of one replica in the log of another, where one of them was compacted.
#include <gtest/gtest.h>

#include <functional>

#include "common/base/error.h"
#include "storage/log/staged_log.h"
#include "tests/storage/log/keyed_log_host.h"

namespace varve::storage {
namespace {

using Copying = std::function<void(std::unique_ptr<StagedLog>, PartitionLog::Done)>;

// Entries [first, last] of one log come to the other, as a replica would send them.
absl::Status Copy(KeyedLog& from, KeyedLog& to, Index first, Index last, const Copying& take_in) {
  std::vector<Entry> entries;
  for (const Entry& entry : from.kept)
    if (entry.header.first_index >= first && entry.header.last_index <= last)
      entries.push_back(entry);
  std::unique_ptr<StagedLog> staged;
  absl::Status status;
  bool done = false;
  to.host.OnShard([&] {
    staged = to.log().Stage();
    staged->SetConsistentFrom(from.log().consistent_from());
    staged->Append(std::move(entries), [&](const absl::Status& appended) {
      ASSERT_TRUE(appended.ok()) << appended;
      staged->Finish([&](const absl::Status& finished) {
        ASSERT_TRUE(finished.ok()) << finished;
        take_in(std::move(staged), [&](absl::Status taken) {
          status = std::move(taken);
          done = true;
        });
      });
    });
  });
  EXPECT_TRUE(to.host.scheduler.RunUntil([&] { return done; }, 10 * kSecond));
  return status;
}

// Two replicas of one log; the first has compacted it until the tombstone was gone.
class CompactedCopies : public ::testing::Test {
 protected:
  void SetUp() override {
    for (KeyedLog* log : {&compacted, &other}) {
      log->Put({{"a", "1"}});
      log->Roll();
      log->Put({{"a", std::nullopt}, {"b", "1"}});
      log->Roll();
      log->Put({{"c", "1"}}, 1000);
      log->Roll();
      log->SyncSegments();
      log->Check();
    }
    CompactionOptions options = compacted.Everything();
    options.segment_bytes = 1;
    options.again = true;
    for (int pass = 0; pass < 2; ++pass) {
      options.now = options.now + 1000;
      compacted.Compact(options);
    }
    compacted.Check();
    ASSERT_EQ(OffsetsOf(compacted.kept), (std::vector<Offset>{Offset{2}, Offset{3}}));
  }
  absl::Status Repair(Index first, Index last) {
    return Copy(compacted, other, first, last, [&](auto staged, auto done) {
      other.log().Repair(std::move(staged), std::move(done));
    });
  }

  KeyedLog compacted{1}, other{1};
};

TEST_F(CompactedCopies, ASegmentOfACompactedLogDoesNotMixWithOthers) {
  const Index second = other.log().Segments()[1].first_index;
  const Index third = other.log().Segments()[2].first_index;
  EXPECT_EQ(ReasonOf(Repair(second, third - 1)), Reason::DATA_LOSS)
      << "a would be back: its tombstone is gone there";
  EXPECT_EQ(ReasonOf(Repair(Index{1}, third - 1)), Reason::DATA_LOSS) << "not all of it";
  other.Check();
  const absl::Status whole = Repair(Index{1}, other.log().Segments().back().first_index - 1);
  ASSERT_TRUE(whole.ok()) << whole;
  other.Check();
  EXPECT_EQ(OffsetsOf(other.kept), OffsetsOf(compacted.kept));
  EXPECT_EQ(other.log().consistent_from(), compacted.log().consistent_from());
}

// The entry in front of what is cut lies in another file since, and elsewhere in it.
TEST_F(CompactedCopies, ATruncationBehindARepairCutsWhatIsThereNow) {
  for (KeyedLog* log : {&compacted, &other})
    for (const char* value : {"2", "3", "4"}) log->Put({{"c", value}});
  const LogEnd committed = other.end();
  compacted.Roll();
  compacted.SyncSegments();
  compacted.Compact(compacted.Everything());
  compacted.Check();
  LogWrite begins;
  begins.entries.push_back(
      RollEntry(kKeyedGroup, committed, committed.last_term, other.log().epochs()));
  ASSERT_TRUE(other.host.Write(kKeyedGroup, std::move(begins)).ok());
  other.SyncSegments();
  const absl::Status repaired = Repair(Index{1}, committed.last_index);
  ASSERT_TRUE(repaired.ok()) << repaired;
  LogWrite cut;
  cut.truncate_from = committed.last_index + 1;
  other.Write({KeyedEntry(kKeyedGroup, committed, committed.last_term, {{"d", "1"}})},
              std::move(cut));
  other.Check();
  other.SyncSegments();
  other.host.Crash(/*power=*/true);
  ASSERT_TRUE(other.host.Open().ok());
  EXPECT_TRUE(other.log().suspicion().ok()) << other.log().suspicion();
  other.Check();
}

TEST_F(CompactedCopies, AnInstalledLogKnowsFromWhereItIsConsistent) {
  InstalledLog as;
  as.start = compacted.log().start();
  as.configurations = compacted.log().configurations();
  const absl::Status installed = Copy(
      compacted, other, Index{1}, compacted.end().last_index,
      [&](auto staged, auto done) { other.log().Install(std::move(staged), as, std::move(done)); });
  ASSERT_TRUE(installed.ok()) << installed;
  other.host.Crash(/*power=*/true);
  ASSERT_TRUE(other.host.Open().ok());
  other.Check();
  EXPECT_EQ(other.log().consistent_from(), compacted.log().consistent_from());
  EXPECT_EQ(other.log().compacted_through(), Index{0}) << "the next pass looks at everything";
}

TEST_F(CompactedCopies, TheEditionChangesWithTheFilesAlone) {
  const Index last = other.end().last_index;
  const uint64_t before = other.log().Edition(last);
  other.Put({{"d", "1"}});
  other.Roll();
  other.Put({{"d", "2"}});
  other.SyncSegments();
  EXPECT_EQ(other.log().Edition(last), before);
  other.Compact(other.Everything());
  EXPECT_NE(other.log().Edition(last), before);
}

TEST(LogCompaction, CountsWhatItReadsWhileItRuns) {
  KeyedLog log(5);
  log.WriteSome(30);
  log.SyncSegments();
  CompactionOptions options = log.Everything();
  options.bytes_read = std::make_shared<Counter>();
  log.Begin(options);
  EXPECT_TRUE(log.host.scheduler.RunUntil([&] { return options.bytes_read->value() > 0; }));
  EXPECT_FALSE(log.done());
}

TEST(LogCompaction, ALogThatGoesAwayTakesItsPassAlong) {
  KeyedLog log(5);
  log.WriteSome(30);
  log.SyncSegments();
  log.Begin(log.Everything());
  log.host.scheduler.RunUntil([] { return false; }, kMicrosecond);
  ASSERT_TRUE(log.host.Close().ok());
  EXPECT_FALSE(log.done());
  ASSERT_TRUE(log.host.Open().ok());
  log.Check();
}

}  // namespace
}  // namespace varve::storage
