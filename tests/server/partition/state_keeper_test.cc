// The derived state of one replica's log: where it begins after a start, what it saves, what it
// holds back from trims, and how it notices that it is another one than the leader's.
#include "server/partition/producers/state_keeper.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/log/producer_state.h"
#include "common/record/record_batch_builder.h"
#include "storage/format/segment_names.h"
#include "tests/support/storage/directory_host.h"

namespace varve::server {
namespace {

constexpr GroupId kGroup{70'000};

class StateKeeperTest : public testing::Test {
 protected:
  StateKeeperTest() {
    EXPECT_TRUE(host.Open().ok());
    EXPECT_TRUE(host.Create(kGroup).ok());
    end = host.log(kGroup).end();
    Begin();
  }
  ~StateKeeperTest() override { keeper.reset(); }

  void Begin() {
    host.OnShard([&] {
      keeper = std::make_unique<StateKeeper>(kGroup, host.log(kGroup), [this] { ++changes; });
    });
  }
  // Another process finds what this one left.
  void Restart(bool power) {
    keeper.reset();
    host.Crash(power);
    ASSERT_TRUE(host.Open().ok());
    Begin();
  }
  // Appends and commits a batch of the producer's next sequences.
  void Produce(int64_t producer, size_t value_bytes = 10) {
    RecordBatchBuilder builder;
    ASSERT_TRUE(builder.Add(WallTime{5}, {}, std::string(value_bytes, 'v')).ok());
    builder.SetProducer(producer, 0, sequences[producer]++);
    AppendEntry(EntryKind::kData, *builder.Build(), 1);
  }
  void Roll(StateDigest digest) {
    SegmentStart start{Index{}, storage::OneVoter(), host.log(kGroup).epochs(), digest};
    AppendEntry(EntryKind::kMeta, EncodeMeta(start), 0);
  }
  void RollRightly() {
    Settle();
    Roll(keeper->items().digest());
  }
  // All producers so far.
  void Expire() {
    AppendEntry(EntryKind::kMeta, EncodeMeta(ProducerExpiry{end.append_time + 1}), 0);
  }
  void TrimTo(Offset log_start) { AppendEntry(EntryKind::kMeta, EncodeMeta(Trim{log_start}), 0); }
  void Settle() { host.scheduler.RunFor(kSecond); }
  // Of a log that is not open.
  void RemoveSaves() {
    const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(kGroup));
    const auto files = host.disk.List(directory);
    ASSERT_TRUE(files.ok()) << files.status();
    for (const DirectoryEntry& file : *files) {
      if (!storage::ParseStateFileName(file.name)) continue;
      ASSERT_TRUE(host.disk.RemoveFile(JoinPath(directory, file.name)).ok());
    }
  }
  void Compact() {
    host.scheduler.RunFor(2 * host.options.sync_interval);
    bool done = false;
    host.OnShard([&] {
      storage::CompactionOptions options;
      options.through = end.last_index;
      options.newest = options.now = end.append_time;
      host.log(kGroup).Compact(options, [&](const auto& report) {
        ASSERT_TRUE(report.ok()) << report.status();
        done = true;
      });
    });
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return done; }, 10 * kSecond));
    ASSERT_GT(host.log(kGroup).consistent_from(), Index{0});
  }
  // The next start finds none, in the only copy of the log.
  void LoseSaves() {
    keeper.reset();
    host.Crash(/*power=*/true);
    RemoveSaves();
    ASSERT_TRUE(host.Open().ok());
    Begin();
    Produce(3);
    Settle();
    ASSERT_EQ(ReasonOf(keeper->failure()), Reason::DATA_LOSS);
    host.OnShard([&] { keeper->BeginWithWhatIsLeft(); });
    Settle();
    EXPECT_TRUE(keeper->current()) << keeper->failure();
  }
  size_t Saves() { return host.log(kGroup).SavedStates().size(); }
  [[nodiscard]] bool Knows(int64_t producer) const {
    return FindProducer(keeper->items(), producer).has_value();
  }

  storage::DirectoryHost host{3};
  std::unique_ptr<StateKeeper> keeper;
  std::map<int64_t, int32_t> sequences;
  LogEnd end;
  int changes = 0;

 private:
  void AppendEntry(EntryKind kind, const std::string& payload, int records) {
    EntryHeader header;
    header.kind = kind;
    header.group = kGroup;
    header.first_index = header.last_index = end.last_index + 1;
    header.term = std::max(end.last_term, Term{1});
    header.base_offset = end.next_offset;
    header.last_offset = header.base_offset + (records - 1);
    header.append_time = std::max(end.append_time, WallTime{1'000});
    LogWrite write;
    write.entries.push_back(FrameBuffer::Copy(payload).Seal(header));
    end = storage::EndAfter(write.entries.back());
    write.commit_index = end.last_index;
    const absl::Status written = host.Write(kGroup, std::move(write));
    ASSERT_TRUE(written.ok()) << written;
    host.OnShard([&] { keeper->Advance(end.last_index); });
  }
};

TEST_F(StateKeeperTest, AnIdleReplicaReadsNothing) {
  Produce(1);
  Restart(/*power=*/true);
  Settle();
  EXPECT_TRUE(keeper->asleep());
  host.OnShard([&] { keeper->Wake(); });
  Settle();
  EXPECT_TRUE(keeper->current());
  EXPECT_TRUE(Knows(1));
}

TEST_F(StateKeeperTest, FoldsWhatIsCommittedAtOnce) {
  Produce(1);
  Settle();
  Produce(2);
  EXPECT_TRUE(keeper->current());
  EXPECT_TRUE(Knows(2));
  EXPECT_GT(changes, 0);
}

TEST_F(StateKeeperTest, BeginsAtTheNewestSaveAfterARestart) {
  Produce(1);
  RollRightly();
  Settle();
  ASSERT_EQ(Saves(), 1u);
  Produce(2);
  Restart(/*power=*/true);
  Produce(3);
  Settle();
  EXPECT_TRUE(Knows(1) && Knows(2) && Knows(3));
}

// A log whose first entries are gone cannot say who produced them.
TEST_F(StateKeeperTest, NothingIsTrimmedBeforeItsStateIsSaved) {
  Produce(1);
  Settle();
  const Index first = host.log(kGroup).start().index;
  Roll(keeper->items().digest());
  TrimTo(end.next_offset);
  EXPECT_EQ(host.log(kGroup).start().index, first) << "the save is under way";
  Settle();
  Produce(2);
  EXPECT_GT(host.log(kGroup).start().index, first);
  Restart(/*power=*/true);
  Produce(3);
  Settle();
  EXPECT_TRUE(Knows(1)) << "though its only record is gone";
  EXPECT_EQ(FindProducer(keeper->items(), 1)->batches.size(), 1u);
}

// What the first segment says of its producer was over before the second one; compacted, it says
// only half of that.
TEST_F(StateKeeperTest, ACompactedLogIsFoldedFromItsFirstWholeSegment) {
  Produce(1);
  Expire();
  RollRightly();
  ASSERT_EQ(keeper->items().digest(), EmptyStateDigest());
  Produce(2);
  Compact();
  ASSERT_EQ(Saves(), 0u) << "the segment start says that there was nothing to save";
  Restart(/*power=*/true);
  Produce(2);
  Settle();
  EXPECT_TRUE(keeper->failure().ok()) << keeper->failure();
  EXPECT_FALSE(Knows(1));
  EXPECT_TRUE(Knows(2));
}

TEST_F(StateKeeperTest, ALogWithoutProducersNeedsNoSave) {
  Roll(EmptyStateDigest());
  Settle();
  EXPECT_EQ(Saves(), 0u);
  TrimTo(end.next_offset);
  Settle();
  Roll(EmptyStateDigest());
  Restart(/*power=*/true);
  Produce(1);
  Settle();
  EXPECT_TRUE(keeper->failure().ok()) << keeper->failure();
  EXPECT_TRUE(Knows(1));
}

TEST_F(StateKeeperTest, SavesNowAndThenWhileASegmentGrows) {
  for (uint64_t bytes = 0; bytes < StateKeeper::kSaveInterval; bytes += 900'000)
    Produce(1, 900'000);
  Settle();
  EXPECT_EQ(Saves(), 1u);
}

TEST_F(StateKeeperTest, AStateThatTheLeaderContradictsIsReadAnewThenGivenUp) {
  Produce(1);
  Settle();
  StateDigest wrong = keeper->items().digest();
  ++wrong.sum[0];
  Roll(wrong);
  Settle();
  EXPECT_EQ(ReasonOf(keeper->failure()), Reason::DATA_LOSS);
  EXPECT_FALSE(keeper->current());
  // The only copy of a log is right by itself.
  host.OnShard([&] { keeper->BeginWithWhatIsLeft(); });
  Produce(2);
  Settle();
  EXPECT_TRUE(keeper->current());
  EXPECT_TRUE(Knows(2));
  EXPECT_TRUE(Knows(1));
  // It is saved, and the next start goes on from there.
  Restart(/*power=*/true);
  Produce(3);
  Settle();
  EXPECT_TRUE(keeper->current()) << keeper->failure();
  EXPECT_TRUE(Knows(1));
}

// Until its owner hears of it the replica does not lead, and an idle log would never wake it.
TEST_F(StateKeeperTest, AStateThatHadFailedIsTriedAgainWithoutBeingAskedFor) {
  Produce(1);
  Roll(EmptyStateDigest());
  Settle();
  ASSERT_FALSE(keeper->failure().ok());
  changes = 0;
  host.OnShard([&] { keeper->Restart(end.last_index - 1); });
  Settle();
  EXPECT_TRUE(keeper->current()) << keeper->failure();
  EXPECT_GT(changes, 0);
}

// What lay before the log start is gone; the rest of the log still says what was aborted.
TEST_F(StateKeeperTest, WithoutAnySaveTheLogTellsWhatIsLeft) {
  Produce(1);
  RollRightly();
  const Offset kept = end.next_offset;
  Produce(2);
  Settle();
  TrimTo(kept);
  Settle();
  RollRightly();
  Settle();
  ASSERT_GT(host.log(kGroup).start().index, Index{1});
  LoseSaves();
  EXPECT_FALSE(Knows(1));
  EXPECT_TRUE(Knows(2));
  EXPECT_TRUE(Knows(3));
}

TEST_F(StateKeeperTest, ACompactedLogTellsWhatIsLeftToo) {
  Produce(1);
  RollRightly();
  Produce(2);
  RollRightly();
  Settle();
  Compact();
  Produce(4);
  LoseSaves();
  EXPECT_TRUE(Knows(3));
  EXPECT_TRUE(Knows(4));
}

}  // namespace
}  // namespace varve::server
