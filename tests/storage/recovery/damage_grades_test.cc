// Damage that recovery grades: what it concerns, what it leaves alone, and how long it lasts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "storage/format/file_header.h"
#include "tests/support/storage/one_log_test.h"

namespace varve::storage {
namespace {

constexpr GroupId kOtherGroup{200};

class DamageGradesTest : public OneLogTest {
 protected:
  void SetUp() override {
    OneLogTest::SetUp();
    script.Append(5, 2000);
    script.Roll();
    script.Append(5, 2000);
    script.Commit(script.image().end().last_index);
    Settle();
    ASSERT_TRUE(host.Create(kOtherGroup).ok());
    other.Begin();
    other.NewTerm();
    other.Append(3, 500);
    SettleOther();
    host.options.cache_bytes = 0;
    ASSERT_TRUE(host.Close().ok());
  }
  void SettleOther() {
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return other.Settled(); }, 10 * kSecond));
  }
  void Zero(const std::string& path) {
    ASSERT_TRUE(host.disk.Corrupt(path, kFileHeaderBytes, std::string(200, '\0')).ok());
  }
  void ZeroFileHeader(const std::string& path) {
    ASSERT_TRUE(host.disk.Corrupt(path, 0, std::string(200, '\0')).ok());
  }
  void ExpectOtherGoesOn() {
    ASSERT_NO_FATAL_FAILURE(other.Check());
    other.NewTerm();
    other.Append(2, 100);
    ASSERT_NO_FATAL_FAILURE(SettleOther());
    EXPECT_FALSE(other.refused());
  }
  absl::Status Vote() {
    LogWrite write;
    write.hard_state = HardState{Term{50}, ReplicaId{NodeId{1}, ReplicaEpoch{1}}};
    return host.Write(kGroup, std::move(write));
  }

  LogScript other{&host, kOtherGroup};
};

TEST_F(DamageGradesTest, ASuspectReplicaStopsAloneAndStaysSo) {
  ZeroFileHeader(GroupFiles(".log").at(1));
  for (int start = 0; start < 3; ++start) {
    ASSERT_TRUE(host.Open().ok());
    EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
    EXPECT_EQ(host.directory->recovery().suspect, 1u);
    EXPECT_EQ(ReasonOf(Vote()), Reason::REPLICA_SUSPECT);
    EXPECT_EQ(log().hard_state(), script.image().hard_state);
    // What a Raft core asks of a log holds all the same.
    EXPECT_EQ(log().ends().back(), log().end());
    EXPECT_LE(log().ends().front().last_index, log().commit_index());
    ASSERT_NO_FATAL_FAILURE(ExpectOtherGoesOn());
    // Entries of the sound segment are there.
    const auto read = host.Read(kGroup, Index{1}, Index{3}, 1 << 20);
    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_EQ(read->entries.size(), 3u);
    if (start == 0) {
      host.Crash(true);
    } else {
      ASSERT_TRUE(host.Close().ok());
    }
  }
}

TEST_F(DamageGradesTest, TheBudgetOfARefusedWriteComesBack) {
  ZeroFileHeader(GroupFiles(".log").at(1));
  ASSERT_TRUE(host.Open().ok());
  LogWrite write;
  write.entries.push_back(
      DataEntry(kGroup, script.image().end(), script.image().hard_state.term, 1, 9000));
  EXPECT_EQ(ReasonOf(host.Write(kGroup, std::move(write))), Reason::REPLICA_SUSPECT);
  EXPECT_EQ(host.directory->dirty_bytes(), 0u);
  ASSERT_TRUE(host.Remove(kGroup).ok());
  EXPECT_THAT(host.directory->groups(), testing::ElementsAre(kOtherGroup));
}

// What was synced is gone, and the journal goes on behind it: its entries would hide the hole.
TEST_F(DamageGradesTest, AHoleBeforeWhatTheJournalHoldsIsFound) {
  const std::string path = GroupFiles(".log").at(1);
  const uint64_t synced = host.disk.Stat(path)->size;
  ASSERT_TRUE(host.Open().ok());
  ASSERT_NO_FATAL_FAILURE(script.Check());
  script.Append(2, 500);
  Settle();
  host.Crash(false);
  ASSERT_TRUE(host.disk.TruncateDurable(path, synced - 1000).ok());
  for (int start = 0; start < 2; ++start) {
    ASSERT_TRUE(host.Open().ok());
    EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
    host.Crash(false);
  }
}

// The number of the first removal is given again: no frame knows it.
TEST_F(DamageGradesTest, ARemovalThatWasCutShortMeetsAnEarlierOneInTheTrash) {
  ASSERT_TRUE(host.Open().ok());
  const std::string directory = JoinPath("data/groups", GroupDirectoryName(kOtherGroup));
  ASSERT_TRUE(host.Remove(kOtherGroup).ok());
  ASSERT_TRUE(
      host.scheduler.RunUntil([&] { return !host.disk.Stat(directory).ok(); }, 10 * kSecond));
  host.Crash(false);
  const auto trash = host.disk.List("data/trash");
  ASSERT_TRUE(trash.ok() && trash->size() == 1u);
  // As if it had been created and removed once more.
  ASSERT_TRUE(host.disk.CreateDirectory(directory).ok());
  const absl::Status opened = host.Open();
  EXPECT_TRUE(opened.ok()) << opened;
}

TEST_F(DamageGradesTest, ADamagedReplicaVotesAndAcknowledges) {
  Zero(GroupFiles(".log").at(0));
  ASSERT_TRUE(host.Open().ok());
  EXPECT_TRUE(log().suspicion().ok()) << log().suspicion();
  ASSERT_EQ(log().damaged_ranges().size(), 1u);
  EXPECT_EQ(log().damaged_ranges()[0].first, Index{1});
  EXPECT_TRUE(Vote().ok());
  ASSERT_NO_FATAL_FAILURE(ExpectOtherGoesOn());
  const Index behind = log().damaged_ranges()[0].last + 1;
  EXPECT_TRUE(host.Read(kGroup, behind, script.image().end().last_index, 1).ok());
  EXPECT_EQ(ReasonOf(host.Read(kGroup, Index{1}, behind, 1).status()), Reason::DATA_LOSS);
  // The damaged entries hold no records, so a consumer misses nothing.
  const auto records = host.ReadOffset(kGroup, Offset{0}, behind, 1);
  ASSERT_TRUE(records.ok()) << records.status();
  EXPECT_EQ(records->entries.at(0).header.base_offset, Offset{0});
  // Until it leaves the log.
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(log().damaged_ranges().size(), 1u);
}

TEST_F(DamageGradesTest, ACommittedEntryOfTheActiveSegmentCostsOnlyItself) {
  const std::string path = GroupFiles(".log").at(1);
  const std::string sound = ReadWholeFile(host.disk, path, 1 << 20).value();
  const auto& entries = script.image().entries;
  size_t tried = 0;
  for (const Entry& damaged : entries) {
    const size_t at = sound.find(damaged.frame.view());
    if (at == std::string::npos) continue;
    SCOPED_TRACE(damaged.header.first_index.value());
    ++tried;
    ASSERT_TRUE(host.disk.Corrupt(path, at, std::string(kEntryHeaderBytes, '\0')).ok());
    ASSERT_TRUE(host.Open().ok());
    ASSERT_EQ(log().suspicion(), absl::OkStatus());
    EXPECT_EQ(log().ends().back(), script.image().end());
    ASSERT_EQ(log().damaged_ranges().size(), 1U);
    EXPECT_EQ(log().damaged_ranges()[0].first, damaged.header.first_index);
    for (const Entry& entry : entries) {
      const Index index = entry.header.first_index;
      EXPECT_EQ(log().TermAt(index), entry.header.term);
      EXPECT_EQ(host.Read(kGroup, index, index, 1).ok(), &entry != &damaged) << index;
    }
    ASSERT_TRUE(host.Close().ok());
    ASSERT_TRUE(host.disk.Corrupt(path, at, sound.substr(at, kEntryHeaderBytes)).ok());
  }
  EXPECT_EQ(tried, 6U);
}

TEST_F(DamageGradesTest, DamageLeavesWithItsSegment) {
  Zero(GroupFiles(".log").at(0));
  ASSERT_TRUE(host.Open().ok());
  const LogEnd end = log().end();
  const HardState hard_state{end.last_term + 1, ReplicaId{NodeId{1}, ReplicaEpoch{1}}};
  LogWrite write;
  write.hard_state = hard_state;
  write.entries.push_back(TrimEntry(kGroup, end, hard_state.term, end.next_offset));
  ASSERT_TRUE(host.Write(kGroup, std::move(write)).ok());
  LogWrite commit;
  commit.commit_index = log().end().last_index;
  ASSERT_TRUE(host.Write(kGroup, std::move(commit)).ok());
  EXPECT_GT(log().start().index, Index{1});
  EXPECT_TRUE(log().damaged_ranges().empty());
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_TRUE(log().damaged_ranges().empty());
  EXPECT_TRUE(log().suspicion().ok());
}

// What follows it may have to go, and nobody could go on from a damaged entry.
TEST_F(DamageGradesTest, DamageOfTheLastCommittedEntryIsSuspect) {
  ASSERT_TRUE(host.Open().ok());
  const LogEnd end = log().end();
  ASSERT_EQ(log().commit_index(), end.last_index);
  LogWrite write;
  write.entries.push_back(RollEntry(kGroup, end, end.last_term, log().epochs()));
  ASSERT_TRUE(host.Write(kGroup, std::move(write)).ok());
  ASSERT_TRUE(host.Close().ok());
  ASSERT_TRUE(host.disk.Corrupt(GroupFiles(".log").at(1), 0, std::string(200, '\0')).ok());
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
  EXPECT_EQ(log().commit_index(), end.last_index);
  EXPECT_LE(log().ends().front().last_index, log().commit_index());
  EXPECT_EQ(log().ends().back(), log().end());
}

}  // namespace
}  // namespace varve::storage
