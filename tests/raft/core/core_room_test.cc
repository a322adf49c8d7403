// Full disks: what followers still take, and what their leader takes because of them.
#include <gtest/gtest.h>

#include <string>

#include "tests/support/raft/core_cluster.h"
#include "tests/support/raft/core_harness.h"

namespace varve::raft {
namespace {

constexpr uint64_t kSilenceTicks = 15;

class CoreRoomTest : public testing::Test {
 protected:
  CoreRoomTest() : cluster(Options()) { cluster.Elect(1); }

  static ClusterOptions Options() {
    ClusterOptions options;
    options.core.max_uncommitted_bytes = 1 << 20;
    options.core.election_ticks = kSilenceTicks;
    return options;
  }
  void Tick() {
    for (uint64_t id = 1; id <= 3; ++id) cluster.Step(id, raft::Tick{});
    cluster.Stabilize();
  }
  // What becomes of one more record.
  std::string Propose() {
    cluster.ForgetResults();
    cluster.Propose(1);
    cluster.Stabilize();
    return Describe(cluster.node(1).results.back());
  }

  CoreCluster cluster;
};

TEST_F(CoreRoomTest, WhatWasAdmittedIsTakenAndThenNoMore) {
  cluster.ForgetResults();
  cluster.Propose(1);
  for (const uint64_t id : {2, 3}) cluster.Step(id, DiskRoom{Room::kShort});
  cluster.Propose(1);  // nobody has told the leader yet
  cluster.Stabilize();
  EXPECT_EQ(cluster.core(1).commit_index(), Index{3});
  EXPECT_EQ(Propose(), "refused NO_SPACE");
  cluster.Step(3, DiskRoom{Room::kFree});
  cluster.Stabilize();
  EXPECT_EQ(Propose(), "committed 4");
}

TEST_F(CoreRoomTest, OneFullDiskIsNoMatterUnlessTheOtherFollowerIsSilent) {
  cluster.Step(2, DiskRoom{Room::kShort});
  cluster.Stabilize();
  EXPECT_EQ(Propose(), "committed 2");
  cluster.Isolate(3);
  for (uint64_t i = 0; i < kSilenceTicks; ++i) Tick();
  ASSERT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(Propose(), "refused NO_SPACE");
}

TEST_F(CoreRoomTest, WhoHasNotSpokenToThisLeaderDoesNotMakeUpForAFullOne) {
  cluster.Isolate(3);
  for (const uint64_t to : {2, 1}) {
    cluster.Step(3 - to, Transfer{ReplicaOf(to)});
    cluster.Stabilize();
    ASSERT_EQ(cluster.core(to).role(), Role::kLeader);
  }
  cluster.Step(2, DiskRoom{Room::kShort});
  cluster.Stabilize();
  EXPECT_EQ(Propose(), "refused NO_SPACE");
}

// None of the others could lead in its place: it goes on, and so do reads.
TEST_F(CoreRoomTest, AFullDiskAndADeadBrokerDoNotEndALeadership) {
  cluster.Propose(1);
  cluster.Step(2, DiskRoom{Room::kNone});
  cluster.Isolate(3);
  for (uint64_t i = 0; i < 10 * kSilenceTicks; ++i) Tick();
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(1).term(), Term{1});
  EXPECT_LT(cluster.core(1).commit_index(), cluster.core(1).end().last_index);
  cluster.ReadBarrier(1);
  cluster.Stabilize();
  ASSERT_FALSE(cluster.node(1).reads.empty());
  EXPECT_TRUE(cluster.node(1).reads.back().index.has_value());
}

// Its entries stay in the way of everything behind them, for as long as it leads.
TEST_F(CoreRoomTest, ALeaderWhoseEntriesFindNoRoomLetsOthersGoFirst) {
  cluster.FixElectionTimeout(1, kSilenceTicks);
  cluster.FixElectionTimeout(2, kSilenceTicks + 5);
  cluster.FixElectionTimeout(3, 2 * kSilenceTicks);
  cluster.Propose(1);
  cluster.Propose(1);
  for (const uint64_t id : {2, 3}) cluster.Step(id, DiskRoom{Room::kNone});
  for (int i = 0; i < 200 && !cluster.core(2).leadership_confirmed(); ++i) Tick();
  EXPECT_TRUE(cluster.core(2).leadership_confirmed());
  EXPECT_EQ(cluster.core(2).term(), Term{2});
  EXPECT_EQ(cluster.core(1).end(), cluster.core(2).end());
}

}  // namespace
}  // namespace varve::raft
