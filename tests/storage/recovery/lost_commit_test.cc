// A commit of the journal that was durable and does not verify: whom it concerns, and how it goes
// on.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <sstream>

#include "common/base/error.h"
#include "storage/recovery/journal_scan.h"
#include "storage/tools/accept_loss.h"
#include "storage/tools/recover_command.h"
#include "tests/storage/recovery/recovery_stage.h"

namespace varve::storage {
namespace {

constexpr GroupId kNeighbourGroup{200};

class LostCommitTest : public testing::Test {
 protected:
  void SetUp() override { stage.Fill(); }
  void CreateOther() {
    ASSERT_TRUE(stage.host.Create(kNeighbourGroup).ok());
    other.Begin();
    other.NewTerm();
  }
  void SettleOther() {
    ASSERT_TRUE(stage.host.scheduler.RunUntil([&] { return other.Settled(); }, 10 * kSecond));
  }
  // Seals, ends the process, and damages the body of the `which`-th commit from the end that has
  // frames of `groups` alone.
  void Lose(GroupId group, size_t which) { Lose(std::set<GroupId>{group}, which); }
  void Lose(const std::set<GroupId>& groups, size_t which) {
    stage.host.scheduler.RunFor(kSecond);
    stage.Crash();
    const auto source = OpenJournalSource(stage.host.disk, "data/journal",
                                          stage.Contents().checkpoint.live_files.back().file);
    CommitReader reader(*source);
    std::vector<std::pair<uint64_t, uint64_t>> found;
    while (true) {
      const uint64_t at = reader.position();
      const auto commit = reader.Next(std::nullopt);
      if (!commit.ok() || !*commit) break;
      std::set<GroupId> of;
      for (const GroupFrame& frame : (*commit)->groups) of.insert(frame.group);
      if (of == groups) found.emplace_back(at + (*commit)->header.header_bytes, reader.position());
    }
    ASSERT_LT(which, found.size());
    stage.Write(stage.Newest(), found[found.size() - 1 - which].first + 20, "damage");
  }
  PartitionLog& log() { return stage.host.log(RecoveryStage::kGroup); }

  RecoveryStage stage;
  LogScript other{&stage.host, kNeighbourGroup};
};

TEST_F(LostCommitTest, ConcernsTheGroupsOfItsListAlone) {
  CreateOther();
  SettleOther();
  stage.Append(2, 700);
  const LogEnd before = stage.script.image().end();
  stage.Append(2, 700);  // lost
  other.Append(3, 700);
  SettleOther();
  stage.Append(2, 700);
  Lose(RecoveryStage::kGroup, 1);
  const absl::Status opened = stage.Open();
  ASSERT_TRUE(opened.ok()) << opened;
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT) << log().suspicion();
  EXPECT_EQ(log().end(), before);
  ASSERT_NO_FATAL_FAILURE(other.Check());
  other.NewTerm();
  other.Append(2, 100);
  ASSERT_NO_FATAL_FAILURE(SettleOther());
  EXPECT_FALSE(other.refused());
  // The journal that lost it is gone; the grade is not.
  stage.Close();
  ASSERT_TRUE(stage.host.Open().ok());
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
  EXPECT_EQ(log().end(), before);
}

// Marks that went with the frames of a group are lost with them: that concerns this group alone.
TEST_F(LostCommitTest, MarksInItConcernNobody) {
  const auto note = [this](uint64_t epoch) {
    PeerMark mark{NodeId{2}, {}, epoch, epoch, CommitSequence{epoch}};
    mark.directory.bytes.fill(7);
    stage.host.directory->NotePeer({mark, std::nullopt, 0});
  };
  const auto epoch = [this] {
    const auto known = stage.host.directory->peer_marks();
    return known.empty() ? 0 : known[0].mark.process_epoch;
  };
  CreateOther();
  SettleOther();
  note(3);
  stage.Append(2, 700);  // lost, and the mark with it
  Lose({RecoveryStage::kGroup, kNoGroup}, 0);
  ASSERT_TRUE(stage.Open().ok());
  EXPECT_EQ(ReasonOf(log().suspicion()), Reason::REPLICA_SUSPECT);
  ASSERT_NO_FATAL_FAILURE(other.Check());
  EXPECT_THAT(stage.host.directory->groups(),
              testing::ElementsAre(RecoveryStage::kGroup, kNeighbourGroup));
  EXPECT_EQ(epoch(), 0u);
  note(3);  // the peer tells again
  stage.host.scheduler.RunFor(2 * kSecond);
  stage.Crash();
  ASSERT_TRUE(stage.Open().ok());
  EXPECT_EQ(epoch(), 3u);
}

TEST_F(LostCommitTest, ALostVoteRaisesTheTermAllTheSame) {
  stage.script.NewTerm();
  stage.Settle();
  stage.script.NewTerm();
  stage.Settle();
  const Term term = stage.script.image().hard_state.term;
  Lose(RecoveryStage::kGroup, 1);
  ASSERT_TRUE(stage.Open().ok());
  EXPECT_FALSE(log().suspicion().ok());
  EXPECT_EQ(log().hard_state().term, term);
}

// Else the next start of the broker would create it, empty and without its vote.
TEST_F(LostCommitTest, ALostCreationLeavesASuspectReplica) {
  ASSERT_TRUE(stage.host.Create(kNeighbourGroup).ok());
  Lose(kNeighbourGroup, 0);
  for (int start = 0; start < 2; ++start) {
    const absl::Status opened = stage.Open();
    ASSERT_TRUE(opened.ok()) << opened;
    stage.script.Check();
    EXPECT_THAT(stage.host.directory->groups(), testing::Contains(kNeighbourGroup));
    EXPECT_EQ(ReasonOf(stage.host.log(kNeighbourGroup).suspicion()), Reason::REPLICA_SUSPECT);
    EXPECT_EQ(ReasonOf(stage.host.Create(kNeighbourGroup)), Reason::ALREADY_EXISTS);
    stage.Close();
  }
  ASSERT_TRUE(stage.Open().ok());
  ASSERT_TRUE(stage.host.Remove(kNeighbourGroup).ok());
  ASSERT_TRUE(stage.host.Create(kNeighbourGroup, ReplicaEpoch{2}).ok());
}

// Found now, it keeps the directory from opening, as often as it is tried; once recorded, it does
// not.
TEST_F(LostCommitTest, OfTheVitalGroupKeepsTheDirectoryClosed) {
  stage.Append(2, 700);
  Lose(RecoveryStage::kGroup, 0);
  stage.host.options.vital = RecoveryStage::kGroup;
  for (int start = 0; start < 2; ++start) {
    EXPECT_EQ(ReasonOf(stage.Open()), Reason::REPLICA_SUSPECT);
    stage.Crash();
  }
  stage.host.options.vital = {};
  ASSERT_TRUE(stage.Open().ok());
  stage.Close();
  stage.host.options.vital = RecoveryStage::kGroup;
  EXPECT_TRUE(stage.Open().ok());
}

TEST_F(LostCommitTest, ARemovalBehindItIsARemoval) {
  CreateOther();
  other.Append(2, 300);
  SettleOther();
  stage.host.logs.erase(kNeighbourGroup);
  ASSERT_TRUE(stage.host.Remove(kNeighbourGroup).ok());
  Lose(kNeighbourGroup, 1);
  ASSERT_TRUE(stage.Open().ok());
  stage.script.Check();
  EXPECT_THAT(stage.host.directory->groups(), testing::ElementsAre(RecoveryStage::kGroup));
}

// Of one group alone it is known that its commit is gone: any other may have had one, too.
TEST_F(LostCommitTest, AtTheJournalsEndConcernsEveryReplica) {
  CreateOther();
  SettleOther();
  const Index before = stage.script.image().end().last_index;
  stage.Append(1, 300);
  ASSERT_TRUE(stage.host.AwaitSegmentWrites());  // the segment is what tells of the loss
  stage.Crash();
  const uint64_t at = stage.CommitsWithFrames().back();
  stage.Zero(stage.Newest(), at, stage.EndOfCommits() - at);
  const absl::Status opened = stage.Open();
  ASSERT_TRUE(opened.ok()) << opened;
  EXPECT_GT(stage.trace.count(RecoveryRow::kSegmentContinued), 0u);
  EXPECT_EQ(log().end().last_index, before);
  for (const GroupId group : {RecoveryStage::kGroup, kNeighbourGroup})
    EXPECT_EQ(ReasonOf(stage.host.log(group).suspicion()), Reason::REPLICA_SUSPECT) << group;
}

TEST_F(LostCommitTest, IsAcceptedWithWhatTheSegmentHolds) {
  LogWrite write;
  write.configurations = Configurations{{Index{1}, OneVoter()}, std::nullopt};
  ASSERT_TRUE(stage.host.Write(RecoveryStage::kGroup, std::move(write)).ok());
  const LogEnd before = stage.script.image().end();
  const auto append = [&](const LogEnd& end) {
    LogWrite more;
    more.entries.push_back(
        DataEntry(RecoveryStage::kGroup, end, stage.script.image().hard_state.term, 1, 900));
    const LogEnd after = EndAfter(more.entries.back());
    EXPECT_TRUE(stage.host.Write(RecoveryStage::kGroup, std::move(more)).ok());
    return after;
  };
  const LogEnd end = append(append(before));
  Lose(RecoveryStage::kGroup, 1);
  std::ostringstream out, err;
  const std::vector<std::string> arguments = {"data", "--accept-loss"};
  EXPECT_EQ(RunRecover(stage.host.disk, arguments, out, err), 0) << err.str() << out.str();
  EXPECT_THAT(out.str(), testing::HasSubstr("DurableCommitDamaged"));
  ASSERT_TRUE(stage.Open().ok());
  EXPECT_TRUE(log().suspicion().ok()) << log().suspicion();
  EXPECT_EQ(log().end(), end);
  append(append(end));
  stage.Close();
  ASSERT_TRUE(stage.Open().ok());
  EXPECT_EQ(log().end().last_index, end.last_index + 2);
}

// A segment that goes on behind the journal may be the only sign that the journal lost its end, and
// acceptance cuts it: whoever is suspect stays so until it is accepted.
TEST(LostCommit, ADeathDuringItsAcceptanceLeavesNobodySound) {
  constexpr GroupId kGroup = RecoveryStage::kGroup;
  constexpr uint64_t kJournalBytes = 64 << 10;
  for (uint64_t ops = 0, accepted = 0; accepted == 0; ++ops) {
    SCOPED_TRACE(ops);
    RecoveryStage stage;
    stage.Fill();
    LogWrite alone;
    alone.configurations = Configurations{{Index{1}, OneVoter()}, std::nullopt};
    ASSERT_TRUE(stage.host.Write(kGroup, std::move(alone)).ok());
    LogWrite write;
    write.entries.push_back(ConfigEntry(kGroup, stage.script.image().end(),
                                        stage.script.image().hard_state.term, OneVoter()));
    ASSERT_TRUE(stage.host.Write(kGroup, std::move(write)).ok());
    stage.host.scheduler.RunFor(kMillisecond);  // it reaches its segment
    stage.Crash();
    const uint64_t last = stage.CommitsWithFrames().back();
    stage.Zero(stage.Newest(), last, stage.EndOfCommits() - last);
    SimFileSystem& disk = stage.host.disk;
    const auto report = ExamineLoss(disk, "data");
    ASSERT_TRUE(report.ok()) << report.status();
    ASSERT_TRUE(report->any_suspect() && report->losses[0].acceptable());
    disk.FailAfter(ops);
    accepted = AcceptLoss(disk, "data", *report, kJournalBytes).ok() ? 1 : 0;
    disk.ProcessCrash();
    const auto after = ExamineLoss(disk, "data");
    ASSERT_TRUE(after.ok()) << after.status();
    if (after->any_suspect()) continue;
    ASSERT_TRUE(stage.host.Open().ok());
    EXPECT_GE(stage.host.log(kGroup).hard_state().term, Term{kTermsSkippedByLoss})
        << "it passes for sound, and was not accepted";
  }
}

}  // namespace
}  // namespace varve::storage
