// Every row of the recovery tables is reached from real files: by a crash or fault of the campaign,
// or by a small test named after it. Rows that are marked unreachable never are.
#include <gtest/gtest.h>

#include <iostream>

#include "common/base/error.h"
#include "tests/storage/recovery/recovery_scenarios.h"
#include "tests/support/storage/fault_campaign.h"

namespace varve::storage {
namespace {

std::vector<RecoveryScenario> AllScenarios() {
  std::vector<RecoveryScenario> all = JournalScenarios();
  for (const RecoveryScenario& scenario : FileScenarios()) all.push_back(scenario);
  return all;
}

class RecoveryRowFromFiles : public testing::TestWithParam<RecoveryScenario> {
 protected:
  // A damaged replica goes on: everything but the range is there, and it takes writes.
  void ExpectDamaged() {
    PartitionLog& log = stage.host.log(RecoveryStage::kGroup);
    EXPECT_TRUE(log.suspicion().ok()) << log.suspicion();
    ASSERT_EQ(log.damaged_ranges().size(), 1u);
    const DamagedRange range = log.damaged_ranges()[0];
    EXPECT_EQ(ReasonOf(Read(range.first)), Reason::DATA_LOSS);
    EXPECT_TRUE(Read(range.last + 1).ok()) << Read(range.last + 1);
    EXPECT_TRUE(Write().ok());
  }
  // A suspect one answers every write, and shows nothing that does not verify.
  void ExpectSuspect() {
    PartitionLog& log = stage.host.log(RecoveryStage::kGroup);
    EXPECT_EQ(ReasonOf(log.suspicion()), Reason::REPLICA_SUSPECT);
    EXPECT_EQ(ReasonOf(Write()), Reason::REPLICA_SUSPECT);
    EXPECT_TRUE(Read(log.start().index).ok()) << Read(log.start().index);
    // Other replicas get the sound frames of a file whose header is damaged.
    for (const DamagedRange& range : log.damaged_ranges()) {
      const auto read = stage.host.Read(RecoveryStage::kGroup, range.first, range.first, 1);
      if (read.ok()) {
        EXPECT_TRUE(VerifyEntryFrame(read->entries.at(0).frame.view()).ok());
        EXPECT_EQ(read->entries.at(0).header.first_index, range.first);
      } else {
        EXPECT_EQ(ReasonOf(read.status()), Reason::DATA_LOSS);
      }
    }
    EXPECT_TRUE(stage.host.directory->health().ok());
  }
  absl::Status Read(Index from) {
    const Index last = stage.script.image().end().last_index;
    return stage.host.Read(RecoveryStage::kGroup, from, last, 1).status();
  }
  absl::Status Write() {
    LogWrite write;
    write.hard_state = HardState{Term{9}, ReplicaId{NodeId{1}, ReplicaEpoch{1}}};
    return stage.host.Write(RecoveryStage::kGroup, std::move(write));
  }

  RecoveryStage stage;
};

TEST_P(RecoveryRowFromFiles, IsReached) {
  const RecoveryRow reached = GetParam().row;
  const RecoveryRowInfo& row = InfoOf(GetParam().after.value_or(reached));
  ASSERT_NO_FATAL_FAILURE(GetParam().prepare(stage));
  const absl::Status opened = stage.Open();
  std::string rows;
  for (const RecoveryRowInfo& info : AllRecoveryRows())
    if (stage.trace.count(info.row) > 0) rows += StrCat(info.name, " ");
  EXPECT_GT(stage.trace.count(reached), 0u)
      << InfoOf(reached).name << ", but " << rows << ": " << opened;
  if (row.verdict == RecoveryVerdict::kRefuse) {
    EXPECT_EQ(ReasonOf(opened), row.error) << opened;
    EXPECT_NE(MessageOf(opened).find(StrCat("recovery row ", row.name)), std::string_view::npos)
        << opened;
    return;
  }
  ASSERT_TRUE(opened.ok()) << opened;
  if (row.verdict == RecoveryVerdict::kDamaged) return ExpectDamaged();
  if (row.verdict == RecoveryVerdict::kSuspect) return ExpectSuspect();
  stage.script.Check();
}

INSTANTIATE_TEST_SUITE_P(Each, RecoveryRowFromFiles, testing::ValuesIn(AllScenarios()),
                         [](const auto& tested) {
                           return std::string(InfoOf(tested.param.row).name);
                         });

TEST(RecoveryRows, EveryRowIsReachedOrProvenUnreachable) {
  FaultCounts counts;
  for (uint64_t seed = 0; seed < 300; ++seed) {
    EXPECT_EQ(RunCrash(seed, &counts), "") << "seed " << seed;
    EXPECT_EQ(RunFailingDisk(seed, &counts), "") << "seed " << seed;
    EXPECT_EQ(RunDamage(seed, &counts), "") << "seed " << seed;
  }
  RecoveryTrace scenarios;
  for (const RecoveryScenario& scenario : AllScenarios()) {
    RecoveryStage stage;
    ASSERT_NO_FATAL_FAILURE(scenario.prepare(stage));
    stage.Open().IgnoreError();
    scenarios.Add(stage.trace);
  }
  for (const RecoveryRowInfo& row : AllRecoveryRows()) {
    const uint64_t campaign = counts.rows.count(row.row);
    const uint64_t small = scenarios.count(row.row);
    std::cout << row.table << ' ' << row.name << ": campaign " << campaign << ", small tests "
              << small << (row.unreachable.empty() ? "" : " (unreachable)") << '\n';
    if (row.unreachable.empty()) {
      EXPECT_GT(campaign + small, 0u) << row.name << " is reached by nothing";
    } else {
      EXPECT_EQ(campaign + small, 0u) << row.name << " is reached, against: " << row.unreachable;
    }
  }
}

}  // namespace
}  // namespace varve::storage
