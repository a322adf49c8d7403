// Invariant: damage costs only what was damaged. Every record that some replica still has can be
// read, and a reader is told exactly which offsets no replica has.
#include "tests/server/damaged_cluster.h"

namespace varve::server::damage_test {

TEST(DamageTest, ABatchThatNoReplicaHasCostsOnlyItsOffsets) {
  for (const bool idempotent : {false, true}) {
    for (const int64_t offset : {2, 11, 19}) {
      SCOPED_TRACE(StrCat("offset ", offset, idempotent ? ", idempotent" : ""));
      DamagedCluster world({.seed = static_cast<uint64_t>(offset), .idempotent = idempotent});
      world.Damage({{offset}, {offset}, {offset}});
      world.ExpectOnlyLost({offset});
      EXPECT_THAT(world.Findings(world.Leader()),
                  HasSubstr(StrCat("offsets ", offset, " to ", offset)));
      for (int i = 0; i < 8; ++i) world.Write("later");
      world.Restart();
      world.ExpectOnlyLost({offset});
    }
  }
}

TEST(DamageTest, ADamagedFrameHeaderHidesNoNeighbour) {
  for (const size_t brokers : {1, 3}) {
    DamagedCluster world({.brokers = brokers});
    world.Damage(std::vector<Offsets>(brokers, {2, 3, 8}), DamagedCluster::kInHeader);
    world.ExpectOnlyLost({2, 3, 8});
  }
}

// Offset 2 is in the log's first segment, and 19 in the active one.
TEST(DamageTest, ALostSegmentStartCostsNoRecordAndIsReplaced) {
  for (const int64_t offset : {2, 8, 19}) {
    SCOPED_TRACE(offset);
    DamagedCluster world({.idempotent = true, .scrub_period = 5 * kSecond});
    world.Damage({{offset}, {offset}, {offset}}, DamagedCluster::kInSegmentStart);
    world.ExpectOnlyLost({});
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    for (size_t i = 0; i < 3; ++i) EXPECT_EQ(world.Findings(i), "");
    world.Write("later");
    world.Restart();
    world.ExpectOnlyLost({});
  }
}

TEST(DamageTest, TwoLostSegmentStartsWithTheBatchBetweenThemCostThatBatch) {
  DamagedCluster world({.brokers = 1, .scrub_period = 5 * kSecond});
  world.Damage({{11}});
  world.Damage({{11, 12}}, DamagedCluster::kInSegmentStart);
  world.cluster.scheduler.RunFor(2 * DamagedCluster::kUntilLossIsRecorded);
  EXPECT_THAT(world.Findings(0), testing::Not(HasSubstr("do not verify")));
  world.ExpectOnlyLost({11});
}

// Offset 17 is the last one of a closed segment, and 21 the last one of the log.
TEST(DamageTest, TheLastFrameHeaderOfASegmentCostsOnlyItsBatch) {
  for (const int64_t offset : {17, 21}) {
    SCOPED_TRACE(offset);
    DamagedCluster world({});
    world.Damage({{offset}, {offset}, {offset}}, DamagedCluster::kInHeader);
    world.ExpectOnlyLost({offset});
    world.Write("later");
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    world.Restart();
    world.ExpectOnlyLost({offset});
    EXPECT_EQ(ErrorDetail("lost", world.Fetch(offset).status), "true");
  }
}

TEST(DamageTest, ReplicasThatAreDamagedInDifferentBatchesRepairEachOther) {
  for (const int64_t first : {1, 18}) {
    SCOPED_TRACE(first);
    DamagedCluster world({.idempotent = true});
    world.Damage({{first}, {first + 1}, {first + 2}});
    world.ExpectOnlyLost({});
    world.cluster.scheduler.RunFor(30 * kSecond);
    for (size_t i = 0; i < 3; ++i) EXPECT_EQ(world.Findings(i), "");
  }
}

TEST(DamageTest, ALostBatchDoesNotKeepANewReplicaFromBeingFilled) {
  DamagedCluster world({.idempotent = true});
  world.Damage({{8, 19}, {8, 9, 19}, {8, 19}});
  world.Fetch(8);
  world.Fetch(19);
  const size_t wiped = (world.Leader() + 1) % 3;
  if (wiped == 0) world.cluster.scheduler.RunFor(30 * kSecond);
  world.cluster.node(wiped).Crash();
  world.cluster.node(wiped).Wipe();
  world.cluster.node(wiped).Start();
  world.cluster.scheduler.RunFor(3 * DamagedCluster::kUntilLossIsRecorded);
  world.Write("later");
  world.cluster.node((wiped + 1) % 3).Crash();
  world.Write("with the new replica");
  world.ExpectOnlyLost({8, 19});
  EXPECT_THAT(world.Findings(world.Leader()), HasSubstr("are lost"));
}

TEST(DamageTest, NothingIsGivenUpWhileAReplicaIsDown) {
  DamagedCluster world({});
  world.Damage({{8}, {8}, {}});
  world.cluster.node(2).Crash();
  world.Fetch(8);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  for (size_t i = 0; i < 2; ++i) EXPECT_FALSE(world.Skipped(i));
  world.cluster.node(2).Start();
  world.cluster.scheduler.RunFor(60 * kSecond);
  world.ExpectOnlyLost({});
}

TEST(DamageTest, AMissingFileIsGivenUpOnlyByTheOperator) {
  for (const bool comes_back : {true, false}) {
    SCOPED_TRACE(comes_back);
    DamagedCluster world({});
    std::vector<std::string> paths(3);
    for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Stop();
    for (size_t i = 0; i < 3; ++i) paths[i] = world.MoveAway(i, 8);
    for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Start();
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    EXPECT_THAT(world.Findings(0), HasSubstr("put the file back"));
    world.Write("later");
    for (size_t i = 0; i < (comes_back ? 1U : 3U); ++i) {
      world.cluster.node(i).Stop();
      SimFileSystem& disk = world.cluster.node(i).disk();
      ASSERT_TRUE(comes_back ? disk.Rename("moved", paths[i]).ok()
                             : disk.Open(paths[i], OpenMode::kCreate).ok());
      world.cluster.node(i).Start();
    }
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    for (size_t i = 0; i < 3; ++i)
      EXPECT_THAT(world.Findings(i), testing::Not(HasSubstr("do not verify")));
    world.ExpectOnlyLost(comes_back ? Offsets{} : Offsets{6, 7, 8, 9, 10, 11});
  }
}

TEST(DamageTest, NothingIsGivenUpWhileAnotherReplicasFileIsMissing) {
  DamagedCluster world({});
  world.Damage({{8}, {8}, {}});
  world.cluster.node(2).Stop();
  const std::string path = world.MoveAway(2, 8);
  world.cluster.node(2).Start();
  world.Fetch(8);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(2).Stop();
  ASSERT_TRUE(world.cluster.node(2).disk().Rename("moved", path).ok());
  world.cluster.node(2).Start();
  world.cluster.scheduler.RunFor(60 * kSecond);
  world.ExpectOnlyLost({});
}

TEST(DamageTest, ACompactedLogKeepsTheNeighboursThatAnotherReplicaHas) {
  DamagedCluster world({.compacted = true, .scrub_period = 5 * kSecond});
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 15; ++i) world.Write("15");
    world.cluster.scheduler.RunFor(70 * kSecond);
  }
  ASSERT_EQ(world.Fetch(15).records.at(0).offset, Offset{16});
  world.Damage({{2, 3, 4}, {2, 3, 4}, {2}});
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(2).Crash();
  world.cluster.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(ErrorDetail("lost", world.Fetch(2).status), "true");
  EXPECT_EQ(world.Fetch(3).status, absl::OkStatus());
  EXPECT_EQ(world.Fetch(4).status, absl::OkStatus());
}

TEST(DamageTest, ALongRunOfLostCompactedEntriesHidesNoSoundOne) {
  DamagedCluster world({.compacted = true, .scrub_period = 5 * kSecond});
  for (int i = 0; i < 3; ++i) world.Write("filler");  // begins a segment
  const int64_t first = world.written;
  for (int i = 0; i < 300; ++i) world.Write(StrCat("small", i), 1);
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 15; ++i) world.Write("15");
    world.cluster.scheduler.RunFor(70 * kSecond);
  }
  const int64_t sound = first + 280;
  Offsets all;
  for (int64_t offset = first; offset < first + 300; ++offset) all.insert(offset);
  Offsets most = all;
  most.erase(sound);
  for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Stop();
  for (size_t i = 0; i < 3; ++i) world.Overwrite(i, i < 2 ? all : most, 0);
  for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Start();
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(2).Crash();
  world.cluster.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(ErrorDetail("lost", world.Fetch(sound - 1).status), "true");
  const FetchResult read = world.Fetch(sound);
  ASSERT_EQ(read.status, absl::OkStatus());
  EXPECT_EQ(read.records.at(0).offset, Offset{sound});
}

// The file header of the active segment makes the third replica suspect. Its only sound copy lies
// behind a damaged frame header, and must be fetched before the replica is replaced.
TEST(DamageTest, ASuspectReplicaSuppliesTheEntriesBehindItsDamage) {
  for (const int64_t offset : {9, 20}) {
    SCOPED_TRACE(offset);
    DamagedCluster world({.idempotent = true, .scrub_period = 5 * kSecond});
    world.Damage({{offset}, {offset}, {}});
    world.cluster.node(2).Stop();
    world.Overwrite(2, {offset - 1}, DamagedCluster::kInHeader);
    world.Overwrite(2, {21}, std::nullopt);
    world.cluster.scheduler.RunFor(20 * kSecond);
    ASSERT_THAT(world.Findings(0), HasSubstr("do not verify"));
    world.cluster.node(2).Start();
    ASSERT_TRUE(world.cluster.AwaitReady());
    ASSERT_EQ(world.cluster.node(2).broker().directory().recovery().suspect, 1U);
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    world.ExpectOnlyLost({});
    for (size_t i = 0; i < 3; ++i) {
      EXPECT_EQ(world.Findings(i), "");
      EXPECT_FALSE(world.Skipped(i));
    }
  }
}

// Only the third broker can read offset 8, and nobody knows that. Its replica becomes suspect.
class LastCopyTest : public testing::Test {
 protected:
  LastCopyTest() {
    for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Stop();
    for (size_t i = 0; i < 2; ++i) world.Overwrite(i, {8}, DamagedCluster::kInRecords);
    world.Overwrite(2, {21}, std::nullopt);
  }
  void Start(Nanos time = 40 * kSecond) {
    for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Start();
    world.cluster.scheduler.RunFor(time);
  }
  void ExpectRefilled() {
    world.ExpectOnlyLost({});
    for (size_t i = 0; i < 3; ++i) EXPECT_EQ(world.Findings(i), "");
  }
  SimFileSystem& disk() { return world.cluster.node(2).disk(); }

  DamagedCluster world{{.replace_damaged = true}};
};

TEST_F(LastCopyTest, TheLeaderFindsItsOwnDamageBeforeTheReplicaIsReplaced) {
  Start();
  ExpectRefilled();
}

TEST_F(LastCopyTest, AFileThatTheJournalDoesNotListIsSearched) {
  const std::string path = world.MoveAway(2, 8);
  const std::string unlisted =
      path.substr(0, path.rfind('/') + 1) + storage::SegmentFileName(Offset{6}, FileNumber{9999});
  ASSERT_TRUE(disk().Rename("moved", unlisted).ok());
  Start();
  ExpectRefilled();
}

TEST_F(LastCopyTest, ARenewedReplicaWaitsForItsMissingFile) {
  const std::string path = world.MoveAway(2, 8);
  Start();
  EXPECT_THAT(world.Findings(0), HasSubstr("waits for the replica on node 3"));
  EXPECT_THAT(world.Findings(2), HasSubstr("put the file back"));
  world.cluster.scheduler.RunFor(130 * kSecond);
  world.cluster.node(2).Stop();
  ASSERT_TRUE(disk().Rename("moved", path).ok());
  world.cluster.node(2).Start();
  world.cluster.scheduler.RunFor(40 * kSecond);
  ExpectRefilled();
}

TEST_F(LastCopyTest, TheOperatorCanGiveUpTheMissingFile) {
  ASSERT_TRUE(disk().Open(world.MoveAway(2, 8), OpenMode::kCreate).ok());
  Start(DamagedCluster::kUntilLossIsRecorded);
  world.ExpectOnlyLost({8});
  EXPECT_THAT(world.Findings(2), testing::Not(HasSubstr("suspect")));
}

TEST_F(LastCopyTest, ALeaderThatCannotReadItsLogKeepsTheReplicaAndSaysSo) {
  for (size_t i = 0; i < 2; ++i) world.cluster.node(i).Start();
  world.cluster.scheduler.RunFor(10 * kSecond);
  const size_t leader = world.Leader();
  world.FailReads(leader);
  world.cluster.node(2).Start();
  world.cluster.scheduler.RunFor(30 * kSecond);
  EXPECT_THAT(world.Findings(leader), HasSubstr("cannot be read from the disk"));
  world.cluster.node(leader).disk().ClearFaults();
  world.cluster.scheduler.RunFor(40 * kSecond);
  ExpectRefilled();
}

TEST_F(LastCopyTest, ADamagedDirectoryIsNotQuarantined) {
  ASSERT_TRUE(disk().Corrupt("data/identity", 100, "?").ok());
  Start();
  EXPECT_THAT(std::string(MessageOf(world.cluster.node(2).failure())), HasSubstr("no majority"))
      << world.cluster.node(2).waits_for();
  EXPECT_FALSE(disk().Stat("data/damaged").ok());
  EXPECT_EQ(ErrorDetail("lost", world.Fetch(8).status), "");
}

TEST(DamageTest, TheStateWaitsForAMissingFileUntilTheOperatorDecides) {
  for (const size_t brokers : {1, 3}) {
    for (const bool comes_back : {true, false}) {
      SCOPED_TRACE(StrCat(brokers, " brokers", comes_back ? ", the file comes back" : ""));
      DamagedCluster world({.brokers = brokers, .idempotent = true});
      std::vector<std::string> paths;
      for (size_t i = 0; i < brokers; ++i) world.cluster.node(i).Stop();
      for (size_t i = 0; i < brokers; ++i) {
        paths.push_back(world.MoveAway(i, 8));
        world.RemoveSavedStates(i);
        world.cluster.node(i).Start();
      }
      ASSERT_TRUE(world.cluster.AwaitReady());
      for (size_t i = 0; i < brokers; ++i) world.WakeState(i);
      world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
      for (size_t i = 0; i < brokers; ++i) EXPECT_FALSE(world.Skipped(i));
      EXPECT_THAT(world.Findings(0), HasSubstr("cannot serve without its producer state"));
      EXPECT_THAT(world.Findings(0), HasSubstr("put the file back"));
      for (size_t i = 0; i < (comes_back ? 1 : brokers); ++i) {
        world.cluster.node(i).Stop();
        SimFileSystem& disk = world.cluster.node(i).disk();
        ASSERT_TRUE(comes_back ? disk.Rename("moved", paths[i]).ok()
                               : disk.Open(paths[i], OpenMode::kCreate).ok());
        world.cluster.node(i).Start();
      }
      world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
      world.ExpectOnlyLost(comes_back ? Offsets{} : Offsets{6, 7, 8, 9, 10, 11});
      EXPECT_EQ(world.Skipped(world.Leader()), !comes_back);
      EXPECT_EQ(world.Send("21", 21).status, absl::OkStatus());
    }
  }
}

TEST(DamageTest, TheStateWaitsForAnotherReplicasMissingFile) {
  DamagedCluster world({.idempotent = true});
  for (size_t i = 0; i < 3; ++i) world.RemoveSavedStates(i);
  world.cluster.node(2).Stop();
  world.MoveAway(2, 8);
  for (size_t i = 0; i < 2; ++i) {
    world.cluster.node(i).Stop();
    world.Overwrite(i, {8}, DamagedCluster::kInRecords);
  }
  for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Start();
  ASSERT_TRUE(world.cluster.AwaitReady());
  for (size_t i = 0; i < 3; ++i) world.WakeState(i);
  world.cluster.scheduler.RunFor(30 * kSecond);
  for (size_t i = 0; i < 3; ++i) EXPECT_FALSE(world.Skipped(i));
  EXPECT_THAT(world.Findings(2), HasSubstr("put the file back"));
}

TEST(DamageTest, AStateWithoutItemsDoesNotWaitForAMissingFile) {
  for (const size_t brokers : {1, 3}) {
    DamagedCluster world({.brokers = brokers});
    for (size_t i = 0; i < brokers; ++i) world.cluster.node(i).Stop();
    for (size_t i = 0; i < brokers; ++i) {
      for (const int64_t offset : {2, 8}) world.MoveAway(i, offset);
      world.RemoveSavedStates(i);
      world.cluster.node(i).Start();
    }
    ASSERT_TRUE(world.cluster.AwaitReady());
    EXPECT_EQ(world.Fetch(12).status, absl::OkStatus());
    EXPECT_FALSE(world.Skipped(world.Leader()));
  }
}

// A new replica changes the configuration, and the lost entries lie before that change.
TEST(DamageTest, ARepairThatCannotGoOnNamesTheTrimThatEndsIt) {
  DamagedCluster world({.scrub_period = 5 * kSecond});
  world.cluster.node(2).Crash();
  world.cluster.node(2).Wipe();
  world.cluster.node(2).Start();
  world.cluster.scheduler.RunFor(60 * kSecond);
  for (int i = 0; i < 4; ++i) world.Write("later");
  world.Damage({{19, 20}, {19, 20}, {19, 20}});
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  const std::string findings = world.Findings(0), flag = "'--before ";
  ASSERT_THAT(findings, HasSubstr(flag));
  const Offset before{std::stoll(findings.substr(findings.find(flag) + flag.size()))};
  const auto trim = TrimRequestOf("t", before);
  ASSERT_TRUE(world.cluster.Ask(world.Leader(), kDeleteRecordsCall, trim).ok());
  world.cluster.scheduler.RunFor(60 * kSecond);
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(world.Findings(i), "");
  EXPECT_EQ(world.Fetch(before.value()).status, absl::OkStatus());
}

TEST(DamageTest, TheStateWaitsForAReplicaThatIsDownOrCannotRead) {
  for (const bool down : {true, false}) {
    SCOPED_TRACE(down);
    DamagedCluster world({.idempotent = true});
    world.WriteWithoutProducer();
    world.Damage({{21}, {21}, {}});
    down ? world.cluster.node(2).Crash() : world.FailReads(2);
    for (size_t i = 0; i < 2; ++i) world.WakeState(i);
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    for (size_t i = 0; i < 2; ++i) EXPECT_FALSE(world.Skipped(i));
    down ? world.cluster.node(2).Start() : world.cluster.node(2).disk().ClearFaults();
    world.cluster.scheduler.RunFor(60 * kSecond);
    EXPECT_EQ(world.Send("21", 21).status, absl::OkStatus());
    world.ExpectOnlyLost({});
  }
}

TEST(DamageTest, TheStateSkipsOnlyTheEntriesThatNoReplicaHas) {
  DamagedCluster world({.idempotent = true});
  for (size_t i = 0; i < 3; ++i) world.RemoveSavedStates(i);
  world.Damage({{8, 9, 19}, {8, 9, 20}, {8, 19, 20}});
  for (size_t i = 0; i < 3; ++i) world.WakeState(i);
  world.cluster.scheduler.RunFor(20 * kSecond);
  for (size_t i = 0; i < 3; ++i) {
    world.cluster.OnReplica(i, world.group, [](Partition* one) {
      ASSERT_TRUE(one->state().current());
      for (int64_t offset = 0; offset < DamagedCluster::kRecords; ++offset)
        EXPECT_EQ(CheckOutcomeKnown(one->state().items(), Offset{offset}).ok(), offset != 8)
            << offset;
    });
  }
}

TEST(DamageTest, NoRetryIsStoredAgainAfterALoss) {
  DamagedCluster world({.idempotent = true});
  world.WriteWithoutProducer();
  world.Damage({{21}, {21}, {21}});
  for (size_t i = 0; i < 3; ++i) world.WakeState(i);
  world.cluster.scheduler.RunFor(20 * kSecond);
  EXPECT_EQ(world.Send("20", 20).status, absl::OkStatus());
  EXPECT_EQ(ReasonOf(world.Send("0", 0).status), Reason::DUPLICATE_SEQUENCE);
  EXPECT_EQ(ReasonOf(world.Send("21", 21).status), Reason::PRODUCER_STATE_LOST);
  world.ExpectOnlyLost({21});
}

TEST(DamageTest, TheRetryOfALostFirstBatchIsRefusedAndNewProducersAreNot) {
  DamagedCluster world({.idempotent = true});
  world.NewProducer();
  world.timestamp = world.cluster.scheduler.clock().Wall();
  ASSERT_EQ(world.Send("first", 0).status, absl::OkStatus());
  world.cluster.scheduler.RunFor(12 * kSecond);
  world.Damage({{0}, {0}, {0}});  // Both producers have a "record 0:".
  const auto send = [&] { return world.Insist([&] { return world.Send("first", 0); }).status; };
  EXPECT_EQ(ReasonOf(send()), Reason::PRODUCER_STATE_LOST);
  world.timestamp = {};
  EXPECT_EQ(ReasonOf(send()), Reason::PRODUCER_STATE_LOST);
  world.NewProducer();
  world.timestamp = world.cluster.scheduler.clock().Wall();
  EXPECT_EQ(send(), absl::OkStatus());
}

// Without a saved state and a readable first entry, the state is rebuilt from the log's start.
TEST(DamageTest, ARebuiltStateAsksTheOtherReplicasForEveryGap) {
  DamagedCluster world({.idempotent = true});
  const auto trim = TrimRequestOf("t", Offset{6});
  ASSERT_TRUE(world.cluster.Ask(world.Leader(), kDeleteRecordsCall, trim).ok());
  world.cluster.scheduler.RunFor(12 * kSecond);
  world.Damage({{14}, {15}, {16}});
  for (size_t i = 0; i < 3; ++i) world.RemoveSavedStates(i);
  world.Damage({{6}, {6}, {6}}, DamagedCluster::kInSegmentStart);
  for (size_t i = 0; i < 3; ++i) world.WakeState(i);
  world.cluster.scheduler.RunFor(20 * kSecond);
  for (size_t i = 0; i < 3; ++i) {
    world.cluster.OnReplica(i, world.group,
                            [](Partition* one) { EXPECT_TRUE(one->state().current()); });
    EXPECT_FALSE(world.Skipped(i));
  }
}

TEST(DamageTest, SeveralLostEntriesAreNeverTakenForOneBatch) {
  DamagedCluster world({.brokers = 1});
  world.Damage({{8, 9, 10}});
  world.Fetch(8);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  // One offset is what a transaction marker has, so open transactions become unknown there.
  EXPECT_EQ(ErrorDetail("next_offset", world.Fetch(8).status), "9");
  world.ExpectOnlyLost({8, 9, 10});
}

TEST(DamageTest, AReadErrorOfTheOnlyReplicaGivesNothingUp) {
  DamagedCluster world({.brokers = 1, .idempotent = true});
  world.Restart();
  world.FailReads(0);
  world.WakeState(0);
  world.cluster.scheduler.RunFor(60 * kSecond);
  world.cluster.node(0).disk().ClearFaults();
  world.cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_FALSE(world.Skipped(0));
  EXPECT_EQ(world.Send("21", 21).status, absl::OkStatus());
  world.FailReads(0);
  EXPECT_FALSE(world.Fetch(2).status.ok());
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(0).disk().ClearFaults();
  world.ExpectOnlyLost({});
}

TEST(DamageTest, ReadErrorsDoNotCountTowardsAPlaceholder) {
  DamagedCluster world({.brokers = 1});
  world.Damage({{8}});
  world.Fetch(8);
  world.cluster.scheduler.RunFor(5 * kSecond);
  world.FailReads(0);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(0).disk().ClearFaults();
  world.cluster.scheduler.RunFor(60 * kSecond);
  EXPECT_EQ(ErrorDetail("lost", world.Fetch(8).status), "");
  world.cluster.scheduler.RunFor(90 * kSecond);
  EXPECT_EQ(ErrorDetail("lost", world.Fetch(8).status), "true");
}

TEST(DamageTest, APlaceholderLeavesTheBytesInQuarantineAndIsReportedAfterARestart) {
  DamagedCluster world({.brokers = 1});
  world.Damage({{8}});
  world.Fetch(8);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.Restart();
  world.cluster.scheduler.RunFor(kSecond);
  EXPECT_THAT(world.Findings(0), HasSubstr("offsets 8 to 8"));
  SimFileSystem& disk = world.cluster.node(0).disk();
  const std::vector<DirectoryEntry> copies = disk.List("data/damaged").value();
  ASSERT_EQ(copies.size(), 1U);
  const std::string copy =
      ReadWholeFile(disk, JoinPath("data/damaged", copies[0].name), 1 << 20).value();
  EXPECT_TRUE(copy.find("record 8:") != copy.npos && copy.find("????????") != copy.npos);
  EXPECT_THAT(disk.List("data/lost").value()[0].name, testing::MatchesRegex("[0-9a-f]{16}-[0-9]+"));
}

TEST(DamageTest, CompactionPassesALostBatchAndKeepsItsPlaceholder) {
  DamagedCluster world({.compacted = true});
  world.Damage({{2}, {2}, {2}});
  world.Fetch(2);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  // The records must be older than the compaction lag, which is measured in append times.
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 15; ++i) world.Write("15");
    world.cluster.scheduler.RunFor(70 * kSecond);
  }
  EXPECT_EQ(ErrorDetail("next_offset", world.Fetch(2).status), "3");
  EXPECT_EQ(world.Fetch(15).records.at(0).offset, Offset{16});
}

}  // namespace varve::server::damage_test
