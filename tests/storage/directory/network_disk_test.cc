// A directory on a disk that answers every read and sync late, and serves many at once.
#include <gtest/gtest.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "tests/support/sim/faulty_file_system.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {
namespace {

class NetworkDiskTest : public ::testing::Test {
 protected:
  static constexpr size_t kLarge = 10'000;
  static constexpr Nanos kDelay = 4 * kMillisecond;  // a factor of 8

  void SetUp() override {
    host.files = &files;
    host.options = {.path = "data", .node = NodeId{1}, .cache_bytes = 0};
    host.options.journal.file_bytes = 4 << 20;
    host.options.sync_interval = 3600 * kSecond;
    host.options.reference_bytes = kLarge;
    host.options.references_allowed = [] { return true; };
    ASSERT_TRUE(host.Open().ok());
    files.AddFault({.kind = FileFault::Kind::kStall, .ops = {FileOp::kRead, FileOp::kSync}});
    files.SetStall([this](FileOp op, const std::string& path) {
      const int of_segments = path.ends_with(".log") ? 1 : 0;
      most_at_once[op] = std::max(most_at_once[op], in_flight[op] += of_segments);
      host.scheduler.Stall(kDelay);
      in_flight[op] -= of_segments;
    });
    for (const GroupId group : groups) ASSERT_TRUE(host.Create(group).ok());
    // The first large append enables references, and the second sets the log's limit.
    for (int i = 0; i < 2; ++i) ASSERT_TRUE(Append(groups, kLarge).ok());
    most_at_once.clear();
  }
  void TearDown() override { host.Kill(); }

  // Appends to all these logs at once, and waits until that is written.
  absl::Status Append(const std::vector<GroupId>& logs, size_t value_bytes) {
    size_t answers = 0;
    absl::Status result;
    host.OnShard([&] {
      for (const GroupId group : logs) {
        LogWrite write;
        write.entries.push_back(DataEntry(group, host.log(group).end(), Term{1}, 1, value_bytes));
        host.directory->ChargeDirty(write.entries.back().frame.size());
        host.log(group).Write(std::move(write), [&](const absl::Status& status) {
          result.Update(status);
          ++answers;
        });
      }
    });
    host.scheduler.RunFor(kSecond);
    EXPECT_EQ(answers, logs.size());
    return result;
  }

  void ReadAtOnce(const std::vector<std::pair<GroupId, Offset>>& places) {
    size_t answers = 0;
    host.OnShard([&] {
      for (const auto& [group, offset] : places) {
        PartitionLog& log = host.log(group);
        log.ReadOffset(offset, log.end().last_index, 1, [&](absl::StatusOr<ReadResult> read) {
          EXPECT_EQ(read.value().entries.size(), 1U);
          ++answers;
        });
      }
    });
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return answers == places.size(); }, kSecond));
  }

  void Restart() {
    ASSERT_TRUE(host.Close().ok());
    ASSERT_TRUE(host.Open().ok());
  }

  [[nodiscard]] uint64_t Referenced() const {
    return host.directory->journal_stats().referenced_bytes;
  }

  const std::vector<GroupId> groups = {GroupId{70'000}, GroupId{70'001}, GroupId{70'002}};
  DirectoryHost host{3};
  FaultyFileSystem files{host.disk};
  std::map<FileOp, int> in_flight;
  std::map<FileOp, int> most_at_once;
};

TEST_F(NetworkDiskTest, AFewLargeAppendsTakeOneSyncAndAHeavyLoadIsWrittenOnce) {
  ASSERT_TRUE(Append(groups, 2 * kLarge).ok());
  EXPECT_EQ(Referenced(), 0U);
  EXPECT_EQ(most_at_once[FileOp::kSync], 0);

  for (int i = 0; i < 3; ++i) ASSERT_TRUE(Append(groups, 10 * kLarge).ok());
  const uint64_t heavy = Referenced();
  EXPECT_GT(heavy, 90 * kLarge);
  ASSERT_TRUE(Append({groups[0]}, kLarge).ok());
  EXPECT_GT(Referenced(), heavy) << "a moment without appends in flight does not end the load";

  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Append({groups[0]}, kLarge).ok());
  const uint64_t ended = Referenced();
  ASSERT_TRUE(Append({groups[0]}, kLarge).ok());
  EXPECT_EQ(Referenced(), ended);
}

TEST_F(NetworkDiskTest, ARoundSyncsItsSegmentsAtOnceAndSurvivesAPowerCut) {
  ASSERT_TRUE(Append(groups, 10 * kLarge).ok());
  EXPECT_EQ(most_at_once[FileOp::kSync], 3);
  const LogEnd end = host.log(groups[0]).end();
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  for (const GroupId group : groups)
    EXPECT_EQ(host.Image(group).value().end().last_index, end.last_index);
}

TEST_F(NetworkDiskTest, SteadySmallAppendsOnAFastDiskSerializeOnlyTheFirstFewRounds) {
  files.ClearFaults();
  files.AddFault({.kind = FileFault::Kind::kStall, .ops = {FileOp::kSync}, .path_suffix = ".log"});
  const auto round = [this] {
    most_at_once.clear();
    EXPECT_TRUE(Append({groups[2]}, 10).ok());
    EXPECT_TRUE(Append({groups[0], groups[1]}, 30 * kLarge).ok());
    return most_at_once[FileOp::kSync];
  };
  EXPECT_EQ(round(), 1);
  for (int i = 0; i < 3; ++i) round();
  EXPECT_EQ(round(), 2);
}

TEST_F(NetworkDiskTest, OnlyALeaderWithMemoryToSpareKeepsLargeAppendsInThePageCache) {
  Term term{1};
  for (const bool spare_memory : {false, true}) {
    host.options.cache_references = spare_memory;
    Restart();
    for (const NodeId leader : {NodeId{1}, NodeId{2}}) {
      LogWrite vote;
      vote.hard_state = {++term, {leader, ReplicaEpoch{1}}};
      ASSERT_TRUE(host.Write(groups[0], std::move(vote)).ok());
      const uint64_t uncached = files.uncached_writes();
      const uint64_t referenced = Referenced();
      ASSERT_TRUE(Append({groups[0]}, 10 * kLarge).ok());
      EXPECT_GT(Referenced(), referenced);
      EXPECT_EQ(files.uncached_writes() == uncached, spare_memory && leader == host.options.node);
    }
  }
}

TEST_F(NetworkDiskTest, OnlyAFastDiskGetsAFollowersMergedSmallAppendsDirectly) {
  host.options.reference_bytes = 0;
  for (const bool fast : {false, true}) {
    if (fast) files.ClearFaults();
    Restart();
    const uint64_t uncached = files.uncached_writes();
    ASSERT_TRUE(Append({groups[0]}, 30 * kLarge).ok());
    EXPECT_EQ(files.uncached_writes() - uncached, fast ? 2u : 1u) << "one is the journal's";
  }
  const LogEnd end = host.log(groups[0]).end();
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(host.Image(groups[0]).value().end().last_index, end.last_index);
}

TEST_F(NetworkDiskTest, ADiskWithSlowWritesAndFreeSyncsIsSlowToo) {
  files.ClearFaults();
  files.AddFault({.kind = FileFault::Kind::kStall, .ops = {FileOp::kWrite}});
  Restart();
  ASSERT_TRUE(Append({groups[0]}, 10).ok());  // The first commit measures the disk.
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(Append({groups[0]}, 2 * kLarge).ok());
  EXPECT_EQ(Referenced(), 0U) << "a reference would cost a second write";
}

class NewSegmentTest : public NetworkDiskTest {
 protected:
  static constexpr size_t kBatch = 900'000;

  // A roll and five batches behind it, none of which is durable yet. Returns the last index.
  Index SubmitBurst() {
    PartitionLog& log = host.log(groups[0]);
    host.OnShard([&] {
      for (int i = 0; i < 6; ++i) {
        LogWrite write;
        write.entries.push_back(i == 0 ? RollEntry(groups[0], log.end(), Term{1}, log.epochs())
                                       : DataEntry(groups[0], log.end(), Term{1}, 1, kBatch));
        if (i > 0) host.directory->ChargeDirty(write.entries.back().frame.size());
        log.Write(std::move(write), [](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
      }
    });
    return log.end().last_index;
  }
};

TEST_F(NewSegmentTest, OnlyOneCommitOfBatchesGoesThroughTheJournal) {
  const Index last = SubmitBurst();
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(Referenced() / kBatch, 4U);
  host.Crash(true);
  ASSERT_TRUE(host.Open().ok());
  EXPECT_EQ(host.Image(groups[0]).value().end().last_index, last);
}

TEST_F(NewSegmentTest, AnOrderlyCloseWritesTheBatchesThatWait) {
  const Index last = SubmitBurst();
  host.scheduler.RunFor(kDelay / 2);
  Restart();
  EXPECT_EQ(host.Image(groups[0]).value().end().last_index, last);
}

TEST_F(NetworkDiskTest, APassSyncsItsReplicasAtOnce) {
  host.logs.clear();
  host.directory->Close([](const absl::Status& status) { EXPECT_TRUE(status.ok()); });
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(most_at_once[FileOp::kSync], 3);
  EXPECT_LT(host.directory->segment_writer_stats().sync_time, 2 * kDelay) << "it counts once";
}

TEST_F(NetworkDiskTest, ReadersOfDifferentLogsOrOffsetsDoNotWaitForEachOther) {
  Restart();
  ReadAtOnce({{groups[0], Offset(0)}, {groups[1], Offset(0)}});
  EXPECT_EQ(most_at_once[FileOp::kRead], 2);
  most_at_once.clear();
  ReadAtOnce({{groups[2], Offset(0)}, {groups[2], Offset(1)}});
  EXPECT_EQ(most_at_once[FileOp::kRead], 2);
}

// The kernel may have dropped the pages of earlier appends, and the next sync would not tell.
TEST_F(NetworkDiskTest, ASyncBetweenSlicesThatFindsTheDiskFullFailsTheDirectory) {
  ASSERT_TRUE(Append({groups[0]}, 10).ok());
  files.AddFault({.ops = {FileOp::kSync}, .path_suffix = ".log", .count = 1, .error = ENOSPC});
  EXPECT_EQ(ReasonOf(Append(groups, 900'000)), Reason::DISK_FAILED);
  EXPECT_EQ(ReasonOf(host.directory->health()), Reason::DISK_FAILED);
}

}  // namespace
}  // namespace varve::storage
