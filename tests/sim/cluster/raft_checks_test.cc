// The invariants of Raft on whole brokers: wrong cores are noticed, and disks that forget.
#include "tests/sim/cluster/raft_checks.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "common/log/meta_entry.h"
#include "common/record/record_batch_builder.h"
#include "common/record/record_batch_thin.h"
#include "raft/core/defect.h"
#include "tests/sim/cluster/runner.h"

namespace varve::clustersim {
namespace {

constexpr ReplicaId kSole{NodeId{1}, ReplicaEpoch{1}};

// What a sole voter finds on its disk: the first entry of its group, and, if it led in term 1 and
// that was kept, its vote and its barrier.
raft::CoreState Held(bool vote, bool barrier) {
  const LogEnd first{Index{1}, Term{}, Offset{}, WallTime{}};
  raft::CoreState state;
  state.commit_index = Index{1};
  state.configurations.committed.index = Index{1};
  state.configurations.committed.configuration.voters = {kSole};
  state.epochs.push_back({Term{}, Index{1}, Offset{}});
  state.end = first;
  if (vote) state.hard_state = {Term{1}, kSole};
  if (!barrier) return state;
  state.end = {Index{2}, Term{1}, Offset{}, WallTime{}};
  state.ends = {first, state.end};
  state.epochs.push_back({Term{1}, Index{2}, Offset{}});
  return state;
}

// Returns the entries that the core has written.
std::vector<Entry> StepUntilDurable(RaftChecks& checks, raft::Core& core, raft::Input input) {
  std::vector<Entry> written;
  for (;;) {
    checks.OnInput(core, input);
    core.Step(std::move(input));
    const raft::Effects effects = core.TakeEffects();
    checks.OnEffects(core, effects);
    if (effects.disk.empty()) return written;
    for (const raft::DiskOperation& operation : effects.disk)
      written.insert(written.end(), operation.write.entries.begin(), operation.write.entries.end());
    input = raft::DiskDone{effects.disk.back().sequence, effects.disk.back().term};
  }
}

// It leads, everything is durable, and then it starts again with this.
std::string NoticedAtRestart(const raft::CoreState& held) {
  const raft::CoreOptions options{GroupId{70'000}, kSole, 1 << 20};
  RaftChecks checks;
  raft::Core core(options, Held(false, false));
  checks.OnStart(core);
  StepUntilDurable(checks, core, raft::Tick{});
  EXPECT_TRUE(core.leadership_confirmed());
  EXPECT_EQ(checks.violation(), "");
  checks.OnStart(raft::Core(options, held));
  return checks.violation().substr(0, 3);
}

TEST(RaftChecks, WhatWasDurableIsThereAfterARestart) {
  EXPECT_EQ(NoticedAtRestart(Held(true, true)), "");
  EXPECT_EQ(NoticedAtRestart(Held(false, false)), "I3:");
  EXPECT_EQ(NoticedAtRestart(Held(true, false)), "I5:");
}

std::string BatchOfThree(std::string_view value) {
  RecordBatchBuilder builder;
  for (int i = 0; i < 3; ++i) EXPECT_TRUE(builder.Add(WallTime{1}, std::nullopt, value).ok());
  return *builder.Build();
}

// A leader commits three records with the value "a", and a trim. A new replica then receives the
// batch without the record at `missing`, and with `value` in the others.
std::string NoticedInCopy(Offset trim, Offset missing, std::string_view value) {
  constexpr GroupId kGroup{70'000};
  constexpr ReplicaId kNew{NodeId{2}, ReplicaEpoch{1}};
  RaftChecks checks;
  raft::Core leader({kGroup, kSole, 1 << 20}, Held(false, false));
  checks.OnStart(leader);
  const Entry barrier = StepUntilDurable(checks, leader, raft::Tick{}).at(0);
  const auto commit = [&](uint64_t id, EntryKind kind, std::string_view bytes, uint32_t records) {
    raft::Propose propose{raft::ProposalId{id}, kind, FrameBuffer::Copy(bytes), records};
    return StepUntilDurable(checks, leader, std::move(propose)).at(0);
  };
  const Entry batch = commit(1, EntryKind::kData, BatchOfThree("a"), 3);
  commit(2, EntryKind::kMeta, EncodeMeta(Trim{trim}), 0);

  const std::string whole = BatchOfThree(value);
  const auto thin = ThinRecordBatch(*RecordBatchView::Parse(whole), WallTime{},
                                    [&](const RecordView& at) { return at.offset != missing; });
  raft::AppendRequest append{Index{1}, Term{}, Index{1}};
  append.entries = {barrier, FrameBuffer::Copy(thin->bytes).Seal(batch.header)};
  raft::Core follower({kGroup, kNew, 1 << 20}, Held(false, false));
  checks.OnStart(follower);
  StepUntilDurable(checks, follower, raft::Receive{{kGroup, kSole, kNew, Term{1}, append}});
  EXPECT_EQ(follower.log().last_index(), batch.header.last_index);
  return checks.violation().substr(0, 3);
}

TEST(RaftChecks, ACopyOfABatchMayLackOnlyTrimmedRecords) {
  EXPECT_EQ(NoticedInCopy(Offset{1}, Offset{0}, "a"), "");
  EXPECT_EQ(NoticedInCopy(Offset{1}, Offset{1}, "a"), "I4:");
  EXPECT_EQ(NoticedInCopy(Offset{0}, Offset{0}, "a"), "I4:");
  EXPECT_EQ(NoticedInCopy(Offset{1}, Offset{0}, "b"), "I4:");
}

// Nothing is rare about these: any run shows them.
TEST(RaftChecks, WrongCoresAreNoticedInWholeBrokers) {
  struct Row {
    raft::Defect defect;
    std::string invariant;
    ClusterOptions (*options)(uint64_t seed);
  };
  const Row rows[] = {{raft::Defect::kAcknowledgedBeforeDurable, "I5:", DrawOptions},
                      {raft::Defect::kVoteNotPersisted, "I2:", DrawOptions},
                      {raft::Defect::kUncommittedLeak, "I18:", SpeedOptions}};
  for (const Row& row : rows) {
    raft::planted_defect = row.defect;
    const RunResult result = RunCluster(row.options(1));
    raft::planted_defect = raft::Defect::kNone;
    ASSERT_FALSE(result.violations.empty()) << row.invariant;
    EXPECT_NE(result.violations.front().find(row.invariant), std::string::npos)
        << row.invariant << " is expected, not " << result.violations.front();
  }
}

}  // namespace
}  // namespace varve::clustersim
