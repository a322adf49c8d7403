// PeerAlive in the place of heartbeats: to whom a leader sends one all the same, and when nobody
// may speak for it.
#include <gtest/gtest.h>

#include "tests/support/raft/core_cluster.h"
#include "tests/support/raft/core_harness.h"

namespace varve::raft {
namespace {

constexpr uint64_t kTimeoutTicks = 10;

class CoreVouchingTest : public testing::Test {
 protected:
  static ClusterOptions Options() {
    ClusterOptions options;
    options.core.max_uncommitted_bytes = 1 << 20;
    options.core.election_ticks = kTimeoutTicks;
    return options;
  }
  void SetUp() override { cluster_.Elect(1); }
  // Time passes for the leader, which hears that both other nodes live. Whom it sent heartbeats.
  std::set<uint64_t> Pass(uint64_t ticks) {
    std::set<uint64_t> asked;
    for (uint64_t i = 0; i < ticks; ++i) {
      for (const uint64_t id : {2u, 3u})
        cluster_.Step(1, PeerAlive{ReplicaOf(id), leader().term()});
      cluster_.Step(1, Tick{});
      for (const Message& message : cluster_.messages())
        if (TypeOf(message) == MessageType::kHeartbeat) asked.insert(message.to.node.value());
      Deliver();
    }
    return asked;
  }
  void Deliver() {
    do {
      cluster_.Drop(lost_);
    } while (cluster_.Deliver([](const Message&) { return true; }) > 0);
  }
  Core& leader() { return cluster_.core(1); }

  CoreCluster cluster_{Options()};
  CoreCluster::Filter lost_ = [](const Message&) { return false; };
  const std::set<uint64_t> nobody_{}, third_{3};
};

TEST_F(CoreVouchingTest, FollowersInStepGetNoHeartbeats) {
  for (int i = 0; i < 50; ++i) {
    cluster_.Propose(1);
    EXPECT_EQ(Pass(1), nobody_);
  }
  EXPECT_EQ(Pass(5 * kTimeoutTicks), nobody_);
  EXPECT_EQ(leader().role(), Role::kLeader);
  EXPECT_TRUE(leader().vouchable());
}

TEST_F(CoreVouchingTest, ALostCommitIndexIsAskedAfter) {
  cluster_.Propose(1);
  lost_ = [](const Message& message) {
    const auto* append = std::get_if<AppendRequest>(&message.body);
    return append != nullptr && append->entries.empty() && message.to == ReplicaOf(3);
  };
  EXPECT_EQ(Pass(6), third_);
  EXPECT_EQ(cluster_.core(3).commit_index(), leader().commit_index());
  EXPECT_TRUE(leader().quiet());
}

TEST_F(CoreVouchingTest, WhoCampaignsIsToldWhoLeadsUntilItAnswers) {
  lost_ = [](const Message& message) { return message.to == ReplicaOf(3); };
  cluster_.Step(3, Campaign{});
  Deliver();
  EXPECT_FALSE(leader().quiet());
  EXPECT_EQ(Pass(2), third_);
  lost_ = [](const Message&) { return false; };
  EXPECT_EQ(Pass(2), third_);
  EXPECT_EQ(cluster_.core(3).leader(), ReplicaOf(1));
  EXPECT_EQ(Pass(2), nobody_);
}

TEST_F(CoreVouchingTest, NobodySpeaksForALeaderWhoseEntriesVanish) {
  lost_ = [](const Message& message) {
    return TypeOf(message) == MessageType::kAppend && message.to == ReplicaOf(3);
  };
  Pass(3 * kTimeoutTicks);
  cluster_.Propose(1);
  Pass(kTimeoutTicks - 1);
  EXPECT_TRUE(leader().vouchable()) << "the time in which nothing was sent does not count";
  Pass(1);
  EXPECT_FALSE(leader().vouchable());
  cluster_.Step(1, PeerTookBytes{ReplicaOf(3)});
  EXPECT_TRUE(leader().vouchable());
}

TEST_F(CoreVouchingTest, AFollowerThatAnswersNothingDoesNotCostTheOtherOneHeartbeats) {
  lost_ = [](const Message& message) { return message.to == ReplicaOf(3); };
  cluster_.Propose(1);
  EXPECT_EQ(Pass(4), third_);
  for (uint64_t i = 0; i < 3 * kTimeoutTicks; ++i) {
    EXPECT_FALSE(Pass(1).contains(2));
    EXPECT_TRUE(leader().vouchable());
  }
}

TEST_F(CoreVouchingTest, LivingNodesDoNotKeepALeaderThatNoReplicaAnswers) {
  cluster_.Isolate(1);
  cluster_.Propose(1);
  Pass(3 * kTimeoutTicks);
  EXPECT_NE(leader().role(), Role::kLeader);
}

TEST_F(CoreVouchingTest, NorOneWhoseReadsWait) {
  cluster_.Isolate(1);
  cluster_.ReadBarrier(1);
  Pass(3 * kTimeoutTicks);
  ASSERT_EQ(cluster_.node(1).reads.size(), 1u);
  EXPECT_FALSE(cluster_.node(1).reads[0].index.has_value());
}

TEST_F(CoreVouchingTest, ReadsThatAreAnsweredCostNoHeartbeats) {
  for (int i = 0; i < 20; ++i) {
    cluster_.ReadBarrier(1);
    EXPECT_EQ(Pass(1), nobody_);
  }
}

TEST_F(CoreVouchingTest, WhoDidNotAnswerAHandOverIsNotChosenAgain) {
  lost_ = [](const Message& message) { return message.to == ReplicaOf(2); };
  for (int attempt = 0; attempt < 2; ++attempt) {
    cluster_.Step(1, Transfer{});
    Pass(kTimeoutTicks + 1);
  }
  EXPECT_EQ(cluster_.core(3).role(), Role::kLeader);
}

TEST_F(CoreVouchingTest, TheFloorIsToldBeforeTheGroupRests) {
  const Index folded = leader().commit_index();
  for (uint64_t id = 1; id <= 3; ++id) cluster_.Step(id, Folded{folded});
  Deliver();
  EXPECT_FALSE(leader().quiet());
  Pass(2);
  for (uint64_t id = 1; id <= 3; ++id)
    EXPECT_EQ(cluster_.core(id).compaction_floor(), folded) << id;
  EXPECT_TRUE(leader().quiet());
}

}  // namespace
}  // namespace varve::raft
