// Coordinators that are wrong in one way each, in the one situation where it shows: random runs
// hardly ever come by it.
#include <gtest/gtest.h>

#include "common/base/check.h"
#include "server/api/defect.h"
#include "server/partition/state_machine/keyed_log.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/group_calls.h"
#include "tests/support/server/group_cluster.h"

namespace varve::server {
namespace {

class CoordinatorDefects : public GroupCluster {
 protected:
  ~CoordinatorDefects() override { planted_defect = Defect::kNone; }

  static CommitOffsetsRequest CommitOf(const std::string& name, int64_t offset,
                                       size_t metadata_bytes = 0) {
    CommitOffsetsRequest commit;
    commit.group = name;
    commit.offsets.push_back(
        {"orders", {}, PartitionId(0), Offset(offset), std::string(metadata_bytes, 'm'), 0});
    return commit;
  }
  // Another one commits the offset, and `first` leads again.
  void DecideElsewhere(size_t first, int64_t offset) {
    MoveCoordinator((first + 1) % 3);
    ASSERT_TRUE(Commit(CommitOf("g", offset)).ok());
    MoveCoordinator(first);
  }
  void ActOnAnOldDecision();
  void Delete(const std::string& name) {
    ASSERT_TRUE(Ask(&GroupService::DeleteGroup, GroupDeletionOf(name)).ok());
  }
  // Several segments are closed, and compacted if they may be.
  void WriteSegments(Nanos pause);
  void DeleteWhileOneIsAway();
  void DeleteWhileAFoldStandsStill();
  bool MissesWhatAFormerReplicaHad(size_t lost);
  void CutOffAfterADecision();
  uint64_t FoldOf(size_t node) {
    return cluster.node(node)
        .broker()
        .state_store()
        .HashFold(group, storage::StateStore::Hashed::kContent)
        .value_or(0);
  }

  // Another group of the same coordinator.
  static std::string NameBeside(const std::string& other) {
    std::string name = "gone";
    while (PartitionForKey(name, kGroupsPartitions) != PartitionForKey(other, kGroupsPartitions))
      name += "x";
    return name;
  }

  const std::string gone = NameBeside("g");
};

// One decides, another one, and the first one again: whether it knows what the other decided.
TEST_F(CoordinatorDefects, WhoLeadsAgainKnowsWhatOthersDecided) {
  ASSERT_TRUE(Commit(CommitOf("g", 5)).ok());
  DecideElsewhere(Coordinator(), 9);
  EXPECT_EQ(Committed(0), Offset(9));
}

TEST_F(CoordinatorDefects, WhoGoesOnWithWhatItKnewIsNoticed) {
  planted_defect = Defect::kKnownInFormerTerm;
  ASSERT_TRUE(Commit(CommitOf("g", 5)).ok());
  DecideElsewhere(Coordinator(), 9);
  EXPECT_EQ(Committed(0), Offset(5));
}

// A decision comes to the log when its coordinator leads again, and another one has decided
// meanwhile: whether it takes effect.
void CoordinatorDefects::ActOnAnOldDecision() {
  ASSERT_TRUE(Commit(CommitOf("g", 5)).ok());
  const size_t first = Coordinator();
  std::vector<Entry> decided;
  cluster.OnReplica(first, group, [&](Partition* replica) {
    replica->ReadCommitted(replica->commit_index(), 1,
                           [&](absl::StatusOr<storage::ReadResult> read) {
                             if (read.ok()) decided = std::move(read->entries);
                           });
  });
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return !decided.empty(); }, kSecond));
  const auto changes = DecodeKeyedEntry(decided.front());
  ASSERT_TRUE(changes.ok() && !changes->empty()) << changes.status();
  const auto batch = EncodeKeyedBatch(*changes, WallTime{1});
  ASSERT_TRUE(batch.ok()) << batch.status();
  DecideElsewhere(first, 9);
  bool answered = false;
  cluster.OnReplica(first, group, [&](Partition* replica) {
    replica->Append(
        FrameBuffer::Copy(*batch), static_cast<uint32_t>(changes->size()),
        [&](const absl::StatusOr<AppendOutcome>& /*outcome*/) { answered = true; },
        decided.front().header.term);
  });
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return answered; }, kSecond));
  MoveCoordinator((first + 1) % 3);  // which knows what the log says
}

TEST_F(CoordinatorDefects, ADecisionOfAFormerTermIsVoid) {
  ActOnAnOldDecision();
  EXPECT_EQ(Committed(0), Offset(9));
}

TEST_F(CoordinatorDefects, ADecisionThatOutlivesItsTermIsNoticed) {
  planted_defect = Defect::kTermOfDecisionIgnored;
  ActOnAnOldDecision();
  EXPECT_EQ(Committed(0), Offset(5));
}

void CoordinatorDefects::WriteSegments(Nanos pause) {
  LogPolicy small;
  small.segment_bytes = 64 << 10;
  small.compacts = small.retains_all = small.is_folded = true;
  for (size_t i = 0; i < 3; ++i)
    if (cluster.node(i).running())
      cluster.OnReplica(i, group, [&](Partition* replica) { replica->SetPolicy(small); });
  for (int64_t n = 1; n <= 200; ++n) {
    ASSERT_TRUE(Commit(CommitOf("g", n, 3000)).ok());
    if (n % 40 == 0) cluster.scheduler.RunFor(pause);
  }
}

// A replica is away while a group is deleted and the deletion itself is compacted away: whether it
// still has the group when it is back.
void CoordinatorDefects::DeleteWhileOneIsAway() {
  ASSERT_TRUE(Commit(CommitOf(gone, 5)).ok());
  cluster.scheduler.RunFor(10 * kSecond);
  const size_t away = (Coordinator() + 1) % 3;
  cluster.node(away).Crash();
  Delete(gone);
  WriteSegments(400 * kSecond);  // soon nobody waits for who is away
  const size_t coordinator = Coordinator();
  cluster.OnReplica(coordinator, group, [&](Partition* replica) {
    ASSERT_GT(replica->log().consistent_from(), Index{50});
  });
  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(60 * kSecond);
  VARVE_CHECK(FoldOf(away) == FoldOf(coordinator), "the folds differ");
}

TEST_F(CoordinatorDefects, ADeletionIsNotMissedByWhoWasAway) { DeleteWhileOneIsAway(); }

TEST_F(CoordinatorDefects, AFoldThatMissesADeletionIsNoticed) {
  planted_defect = Defect::kFoldKeptBehind;
  // The fold itself sees that the compacted entry does not follow what it has applied.
  EXPECT_DEATH(DeleteWhileOneIsAway(), "entry [0-9]+ after applied [0-9]+");
}

// The fold of a replica stands still while a group is deleted and the log goes on: whether the
// deletion waits in the log until the fold has seen it.
void CoordinatorDefects::DeleteWhileAFoldStandsStill() {
  ASSERT_TRUE(Commit(CommitOf(gone, 5)).ok());
  cluster.scheduler.RunFor(30 * kSecond);  // the folds are on disk, and leaders stay where they are
  const size_t coordinator = Coordinator();
  const size_t behind = (coordinator + 1) % 3;
  // Nobody tells its fold of commits any more.
  cluster.OnReplica(behind, group, [](Partition* replica) { replica->SetCommitListener({}); });
  // In a term of its own: compaction joins no entries of two terms, so that the fold finds the next
  // one where it expects it, and does not notice by itself that something is missing.
  MoveCoordinator((coordinator + 2) % 3);
  Delete(gone);
  MoveCoordinator(coordinator);
  WriteSegments(60 * kSecond);
  cluster.node(behind).Crash();
  cluster.node(behind).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(60 * kSecond);
  VARVE_CHECK(FoldOf(behind) == FoldOf(coordinator), "the folds differ");
}

TEST_F(CoordinatorDefects, ADeletionWaitsForEveryFold) { DeleteWhileAFoldStandsStill(); }

TEST_F(CoordinatorDefects, ADeletionThatDoesNotWaitIsNoticed) {
  planted_defect = Defect::kCompactedAboveFold;
  EXPECT_DEATH(DeleteWhileAFoldStandsStill(), "the folds differ");
}

// A replica loses its log and comes back as another one, with the fold of the former. Whether it
// says of the new log that it lacks entries.
bool CoordinatorDefects::MissesWhatAFormerReplicaHad(size_t lost) {
  for (int64_t n = 1; n <= 20; ++n) EXPECT_TRUE(Commit(CommitOf("g", n)).ok());
  cluster.scheduler.RunFor(10 * kSecond);
  cluster.node(lost).Stop();
  SimFileSystem& disk = cluster.node(lost).disk();
  const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
  const auto files = disk.List(directory);
  EXPECT_TRUE(files.ok()) << files.status();
  for (const DirectoryEntry& file : *files)
    EXPECT_TRUE(disk.RemoveFile(JoinPath(directory, file.name)).ok());
  cluster.node(lost).Start();
  bool misses = false;
  for (int look = 0; look < 300; ++look) {
    cluster.scheduler.RunFor(100 * kMillisecond);
    cluster.OnReplica(lost, group, [&](Partition* replica) {
      std::vector<Condition> said;
      if (replica != nullptr) replica->AddConditions(&said);
      for (const Condition& condition : said)
        misses = misses || condition.code == ConditionCode::kFoldFailed;
    });
  }
  EXPECT_TRUE(cluster.AwaitReady());
  return misses;
}

TEST_F(CoordinatorDefects, AReplicaThatBeginsAnewCoordinates) {
  ASSERT_TRUE(Commit(CommitOf("g", 0)).ok());
  const size_t lost = (Coordinator() + 1) % 3;
  EXPECT_FALSE(MissesWhatAFormerReplicaHad(lost));
  MoveCoordinator(lost);
  const auto committed = AskNode(lost, &GroupService::FetchOffsets, FetchOf(0));
  EXPECT_TRUE(committed.ok()) << committed.status();
}

TEST_F(CoordinatorDefects, AFoldThatOutlivesItsLogIsNoticed) {
  planted_defect = Defect::kFoldKeptAhead;
  ASSERT_TRUE(Commit(CommitOf("g", 0)).ok());
  EXPECT_TRUE(MissesWhatAFormerReplicaHad((Coordinator() + 1) % 3));
}

// The coordinator is cut off right after it has decided: the others have the decision, and do not
// know yet that it is committed. Whether the one that leads next goes by it.
void CoordinatorDefects::CutOffAfterADecision() {
  ASSERT_TRUE(Commit(CommitOf("g", 5)).ok());
  cluster.scheduler.RunFor(15 * kSecond);  // leaders stay where they are
  const size_t former = Coordinator();
  cluster.network.SetDelay(20 * kMillisecond, 20 * kMillisecond);
  ASSERT_TRUE(Commit(CommitOf("g", 9)).ok());
  cluster.Isolate(former);
  cut_off_ = former;
}

TEST_F(CoordinatorDefects, WhoLeadsNextGoesByTheLastDecision) {
  CutOffAfterADecision();
  EXPECT_EQ(Committed(0), Offset(9));
}

TEST_F(CoordinatorDefects, WhoDecidesBeforeItHasFoldedIsNoticed) {
  planted_defect = Defect::kDecidesBeforeFolded;
  CutOffAfterADecision();
  EXPECT_EQ(Committed(0), Offset(5));
}

}  // namespace
}  // namespace varve::server
