// Invariant: readers get what one disk cannot read from another replica, and a failed read gives
// nothing up.
#include "tests/server/bad_sector.h"
#include "tests/server/damaged_cluster.h"

namespace varve::server::damage_test {
namespace {

void BreakRecord(DamagedCluster& world, size_t broker, int64_t offset) {
  BreakSectorAt(world.cluster.node(broker), StrCat("record ", offset, ":"), 5000);
}

void ExpectAllRepaired(DamagedCluster& world) {
  world.ExpectOnlyLost({});
  world.cluster.scheduler.RunFor(40 * kSecond);
  for (size_t i = 0; i < world.cluster.size(); ++i) EXPECT_EQ(world.Findings(i), "") << i;
}

TEST(ReadErrorTest, ABadSectorOfTheLeaderIsRepaired) {
  for (const int64_t offset : {8, 19}) {
    SCOPED_TRACE(offset);
    DamagedCluster world({});
    world.Restart();
    const size_t leader = world.Leader();
    BreakRecord(world, leader, offset);
    ExpectAllRepaired(world);
    EXPECT_EQ(world.cluster.node(leader).broker().directory().scrub_stats().damaged, 1u);
  }
}

// Offset 17 is the last one of a closed segment, and the others are in the active one.
TEST(ReadErrorTest, BrokersStartWithDifferentBadSectorsAndRepairEachOther) {
  DamagedCluster world({.idempotent = true, .scrub_period = 5 * kSecond});
  for (size_t i = 0; i < 3; ++i) world.cluster.node(i).Stop();
  for (size_t i = 0; i < 3; ++i) {
    world.RemoveSavedStates(i);
    BreakRecord(world, i, 17 + static_cast<int64_t>(i));
    world.cluster.node(i).Start();
  }
  ASSERT_TRUE(world.cluster.AwaitReady());
  ExpectAllRepaired(world);
  for (size_t i = 0; i < 3; ++i) EXPECT_FALSE(world.Skipped(i));
}

TEST(ReadErrorTest, ANewReplicaIsFilledPastABadSectorOfTheLeader) {
  DamagedCluster world({});
  world.Restart();
  BreakRecord(world, world.Leader(), 8);
  const size_t wiped = (world.Leader() + 1) % 3;
  world.cluster.node(wiped).Crash();
  world.cluster.node(wiped).Wipe();
  world.cluster.node(wiped).Start();
  world.cluster.scheduler.RunFor(60 * kSecond);
  world.cluster.OnReplica(wiped, world.group, [&](Partition* one) {
    ASSERT_NE(one, nullptr);
    EXPECT_EQ(one->log().end().next_offset, Offset{world.written});
  });
}

TEST(ReadErrorTest, CompactionFindsABadSector) {
  DamagedCluster world({.compacted = true});
  BreakRecord(world, 1, 8);
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < 15; ++i) world.Write(StrCat("key", world.written));
    world.cluster.scheduler.RunFor(70 * kSecond);
  }
  EXPECT_EQ(world.cluster.node(1).broker().directory().scrub_stats().damaged, 1u);
  ExpectAllRepaired(world);
}

TEST(ReadErrorTest, WhatNoReplicaCanReadIsNamedAndKept) {
  for (const size_t brokers : {1, 3}) {
    SCOPED_TRACE(brokers);
    DamagedCluster world({.brokers = brokers});
    world.Restart();
    for (size_t i = 0; i < brokers; ++i) world.WakeState(i);
    world.cluster.scheduler.RunFor(5 * kSecond);
    for (size_t i = 0; i < brokers; ++i) BreakRecord(world, i, 8);
    EXPECT_EQ(ReasonOf(world.Fetch(8).status), Reason::OFFSET_NOT_AVAILABLE);
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    EXPECT_THAT(world.Findings(world.Leader()), HasSubstr("offsets 8 to 8 cannot be read"));
    world.ExpectOnlyLost({8});
    for (size_t i = 0; i < brokers; ++i) world.cluster.node(i).disk().ClearFaults();
    world.ExpectOnlyLost({});
    world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
    ExpectAllRepaired(world);
  }
}

TEST(ReadErrorTest, APlaceholderForWrongBytesWaitsForAnUnreadableBatchOfItsSegment) {
  DamagedCluster world({.brokers = 1});
  world.Damage({{7}});
  BreakRecord(world, 0, 10);
  world.Fetch(7);
  world.cluster.scheduler.RunFor(DamagedCluster::kUntilLossIsRecorded);
  world.cluster.node(0).disk().ClearFaults();
  world.ExpectOnlyLost({7});
}

TEST(ReadErrorTest, APassingErrorOfTheStateDoesNotCostTheReplica) {
  DamagedCluster world({.idempotent = true});
  world.Restart();
  const size_t follower = (world.Leader() + 1) % 3;
  ReplicaEpoch before;
  world.cluster.OnReplica(follower, world.group,
                          [&](Partition* one) { before = one->log().replica_epoch(); });
  world.FailReads(follower);
  world.WakeState(follower);
  world.cluster.scheduler.RunFor(20 * kSecond);
  EXPECT_LE(world.cluster.node(follower).broker().directory().scrub_stats().damaged, 8u)
      << "copies in vain";
  world.cluster.node(follower).disk().ClearFaults();
  ExpectAllRepaired(world);
  world.cluster.OnReplica(follower, world.group, [&](Partition* one) {
    EXPECT_EQ(one->log().replica_epoch(), before);
    EXPECT_EQ(one->state().failure(), absl::OkStatus());
  });
}

TEST(ReadErrorTest, AHangingReadMovesTheLeadershipAndRedirectsItsReader) {
  DamagedCluster world({});
  world.Restart();
  world.cluster.scheduler.RunFor(5 * kSecond);
  const size_t leader = world.Leader();
  world.cluster.node(leader).disk().AddFault(
      {.kind = SimFault::Kind::kReadStall, .count = 1, .stall = 6 * kSecond});
  FetchRequest request;
  request.partitions.push_back({"t", PartitionId(0), Offset{2}, 0});
  const absl::Status read =
      world.cluster.Ask(leader, &BrokerService::Fetch, request).value().results.at(0).status;
  EXPECT_TRUE(!read.ok() && InfoOf(ReasonOf(read)).retryable) << read;
  EXPECT_NE(world.Leader(), leader);
  ExpectAllRepaired(world);
}

}  // namespace
}  // namespace varve::server::damage_test
