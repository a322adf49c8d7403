// One heartbeat for each pair of nodes, whatever their groups do: docs/internals/peer_protocol.md,
// "Coalesced heartbeats".
#include <gtest/gtest.h>

#include "tests/raft/shell/shell_cluster.h"
#include "tests/support/raft/core_harness.h"

namespace varve::raft {
namespace {

constexpr size_t kGroups = 30;

class VouchingTest : public testing::TestWithParam<uint64_t> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.AwaitLeaders().has_value());
    RunFor(2 * kSecond);
  }
  void RunFor(Nanos time) { cluster_.scheduler.RunFor(time); }
  uint64_t Delivered(MessageType type) {
    uint64_t sum = 0;
    for (size_t i = 0; i < 3; ++i) sum += cluster_.node(i).messages_delivered(type);
    return sum;
  }
  void Propose(size_t group) {
    ShellNode& node = cluster_.node(cluster_.LeaderOf(group).value());
    node.shard().Post(
        [&node, group] { node.group(group).Propose(Batch(1), EntryKind::kData, 1, std::nullopt); });
  }
  // Ten seconds in which every group gets an entry each `pause`; nobody is to miss a leader.
  void ExpectNoHeartbeatsOfGroups(Nanos pause) {
    const uint64_t heartbeats = Delivered(MessageType::kHeartbeat);
    const uint64_t campaigns = Delivered(MessageType::kPreVote);
    const size_t leader = cluster_.LeaderOf(0).value();
    const size_t committed = cluster_.node(leader).committed(0);
    const auto rounds = static_cast<size_t>(10 * kSecond / pause);
    for (size_t round = 0; round < rounds; ++round) {
      for (size_t g = 0; g < kGroups; ++g) Propose(g);
      RunFor(pause);
    }
    RunFor(kSecond);
    EXPECT_EQ(cluster_.node(leader).committed(0) - committed, rounds);
    EXPECT_EQ(Delivered(MessageType::kHeartbeat), heartbeats) << "pause " << pause;
    EXPECT_EQ(Delivered(MessageType::kPreVote), campaigns) << "pause " << pause;
  }

  ShellCluster cluster_{GetParam(), 3, kGroups};
};

TEST_P(VouchingTest, GroupsSendNoHeartbeatsAtAnyLoad) {
  for (const Nanos pause : {20 * kMillisecond, 130 * kMillisecond, 500 * kMillisecond, 3 * kSecond})
    ExpectNoHeartbeatsOfGroups(pause);
}

TEST_P(VouchingTest, SteadyEntriesCarryTheCommitIndexAndTheLastOneIsSentLater) {
  const auto propose_steadily = [this](int entries) {
    for (int entry = 0; entry < entries; ++entry) {
      Propose(0);
      RunFor(400 * kMillisecond);
    }
  };
  propose_steadily(5);
  const uint64_t appends = Delivered(MessageType::kAppend);
  propose_steadily(10);
  EXPECT_EQ(Delivered(MessageType::kAppend) - appends, 2u * 10);
  RunFor(700 * kMillisecond);
  const Index last = cluster_.node(cluster_.LeaderOf(0).value()).log(0).end().last_index;
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster_.node(i).group(0).core().commit_index(), last);
  EXPECT_TRUE(cluster_.AllAsleep());
}

TEST_P(VouchingTest, ReadBarriersDoNotKeepTheCommitIndexFromFollowers) {
  for (int entry = 0; entry < 5; ++entry) {
    Propose(0);
    RunFor(400 * kMillisecond);
  }
  ShellNode& leader = cluster_.node(cluster_.LeaderOf(0).value());
  for (uint64_t read = 1; read <= 4; ++read) {
    leader.shard().Post([&leader, read] { leader.group(0).Give(ReadBarrier{ReadId{read}}); });
    RunFor(300 * kMillisecond);
  }
  const Index last = leader.log(0).end().last_index;
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster_.node(i).group(0).core().commit_index(), last);
}

TEST_P(VouchingTest, FollowersThatAwaitACommitIndexStillMissTheirLeader) {
  const size_t cut = cluster_.LeaderOf(0).value();
  for (int entry = 0; entry < 5; ++entry) {
    Propose(0);
    RunFor(400 * kMillisecond);
  }
  const Index last = cluster_.node(cut).group(0).core().commit_index();
  const Core& follower = cluster_.node((cut + 1) % 3).group(0).core();
  ASSERT_LT(follower.commit_index(), last);
  cluster_.Isolate(cut);
  RunFor(3 * kSecond);
  EXPECT_GT(follower.commit_index(), last);
  EXPECT_NE(cluster_.node(cut).group(0).core().role(), Role::kLeader);
}

TEST_P(VouchingTest, NorToTheLivingWhileANodeIsDown) {
  cluster_.Crash(GetParam() % 3);
  ASSERT_TRUE(cluster_.AwaitLeaders().has_value());
  RunFor(2 * kSecond);
  for (const Nanos pause : {130 * kMillisecond, 3 * kSecond}) ExpectNoHeartbeatsOfGroups(pause);
}

TEST_P(VouchingTest, AFollowerThatRestartsIsToldWhoLeadsBeforeItCampaigns) {
  const size_t node = GetParam() % 3;
  cluster_.Crash(node);
  ASSERT_TRUE(cluster_.AwaitLeaders().has_value());
  cluster_.Restart(node);
  RunFor(kSecond);
  const uint64_t campaigns = Delivered(MessageType::kPreVote);
  cluster_.Crash(node);
  cluster_.Restart(node);
  RunFor(5 * kSecond);
  EXPECT_EQ(Delivered(MessageType::kPreVote), campaigns);
  EXPECT_TRUE(cluster_.AllAsleep());
}

TEST_P(VouchingTest, GroupsAreQuiescentWhileANodeIsDownAndCatchItUpAfterwards) {
  const size_t down = GetParam() % 3;
  cluster_.Crash(down);
  ASSERT_TRUE(cluster_.AwaitLeaders().has_value());
  RunFor(5 * kSecond);
  EXPECT_TRUE(cluster_.AllAsleep());
  for (size_t g = 0; g < kGroups; ++g) ASSERT_TRUE(cluster_.Commit(g));
  RunFor(kSecond);
  EXPECT_TRUE(cluster_.AllAsleep());
  cluster_.Restart(down);
  RunFor(2 * kSecond);
  for (size_t g = 0; g < kGroups; ++g)
    EXPECT_EQ(cluster_.node(down).group(g).core().commit_index(),
              cluster_.node(cluster_.LeaderOf(g).value()).log(g).end().last_index);
  EXPECT_TRUE(cluster_.AllAsleep());
}

TEST_P(VouchingTest, WithoutAMajorityLeadersStepDownAndCampaignsWaitForANode) {
  cluster_.Crash(0);
  RunFor(6 * kSecond);
  ASSERT_TRUE(cluster_.AllAsleep());
  cluster_.Isolate(1);
  RunFor(3 * kSecond);
  for (size_t g = 0; g < kGroups; ++g) EXPECT_FALSE(cluster_.LeaderOf(g).has_value()) << g;
  RunFor(7 * kSecond);
  EXPECT_TRUE(cluster_.AllAsleep());
  cluster_.network.Heal();
  EXPECT_TRUE(cluster_.AwaitLeaders(4 * kSecond).has_value());
}

// The node's heartbeats arrive, but it receives nothing.
TEST_P(VouchingTest, ANodeThatIsOnlyHeardMakesNoMajority) {
  cluster_.Crash(0);
  RunFor(6 * kSecond);
  cluster_.network.Cut(cluster_.ids()[1], cluster_.ids()[2]);
  RunFor(12 * kSecond);
  for (size_t g = 0; g < kGroups; ++g) EXPECT_FALSE(cluster_.LeaderOf(g).has_value()) << g;
  cluster_.Restart(0);
  EXPECT_TRUE(cluster_.AwaitLeaders().has_value());
}

TEST_P(VouchingTest, AnAbsentFollowerHoldsBackTheFloorOfAQuiescentGroupForTenMinutes) {
  const size_t leader = cluster_.LeaderOf(0).value();
  const size_t follower = (leader + 1) % 3;
  cluster_.Crash((leader + 2) % 3);
  const Index folded = cluster_.node(leader).group(0).core().commit_index();
  for (ShellNode* node : {&cluster_.node(leader), &cluster_.node(follower)})
    node->shard().Post([node, folded] { node->group(0).Give(Folded{folded}); });
  RunFor(300 * kSecond);
  ASSERT_TRUE(cluster_.Commit(0));
  RunFor(295 * kSecond);
  EXPECT_TRUE(cluster_.AllAsleep());
  EXPECT_LT(cluster_.node(leader).group(0).core().compaction_floor(), folded);
  RunFor(10 * kSecond);
  EXPECT_EQ(cluster_.node(follower).group(0).core().compaction_floor(), folded);
  EXPECT_TRUE(cluster_.AllAsleep());
}

// No later append would show the gap.
TEST_P(VouchingTest, TheLastAppendIsAskedAfterWhenItIsLost) {
  const size_t leader = cluster_.LeaderOf(0).value();
  const size_t follower = (leader + 1) % 3;
  Propose(0);
  cluster_.network.CutLane(cluster_.ids()[leader], cluster_.ids()[follower], Lane::kBulk);
  RunFor(20 * kMillisecond);
  cluster_.network.BreakConnections(cluster_.ids()[leader], cluster_.ids()[follower]);
  cluster_.network.Heal();
  const Index last = cluster_.node(leader).log(0).end().last_index;
  ASSERT_LT(cluster_.node(follower).log(0).end().last_index, last);
  RunFor(500 * kMillisecond);
  EXPECT_EQ(cluster_.node(follower).group(0).core().commit_index(), last);
  EXPECT_TRUE(cluster_.AllAsleep());
}

// The time that it takes to call a node silent is not added to the election timeout.
TEST_P(VouchingTest, TimeoutsRunFromTheLastHeartbeatOfTheNode) {
  const size_t cut = cluster_.LeaderOf(0).value();
  cluster_.Isolate(cut);
  const auto follows = [&](size_t node, size_t group) {
    return cluster_.node(node).group(group).core().leader().node == cluster_.ids()[cut];
  };
  RunFor(600 * kMillisecond);
  EXPECT_TRUE(follows((cut + 1) % 3, 0) && follows((cut + 2) % 3, 0));
  RunFor(1'050 * kMillisecond);
  for (size_t g = 0; g < kGroups; ++g)
    EXPECT_FALSE(follows((cut + 1) % 3, g) || follows((cut + 2) % 3, g)) << g;
}

// It comes back before it has given up its groups, and says that it leads them.
TEST_P(VouchingTest, AFormerLeadersWordDoesNotReplaceTheNewOnes) {
  const size_t frozen = cluster_.LeaderOf(0).value();
  cluster_.node(frozen).shard().Post([&] {
    cluster_.node(frozen).home().Post([&] { cluster_.scheduler.Stall(3 * kSecond); });
    cluster_.scheduler.Stall(3'300 * kMillisecond);
  });
  RunFor(5 * kSecond);
  ASSERT_NE(cluster_.LeaderOf(0), frozen);
  ExpectNoHeartbeatsOfGroups(3 * kSecond);
  EXPECT_TRUE(cluster_.AllAsleep());
}

INSTANTIATE_TEST_SUITE_P(Seeds, VouchingTest, testing::Values(1, 2, 3));

}  // namespace
}  // namespace varve::raft
