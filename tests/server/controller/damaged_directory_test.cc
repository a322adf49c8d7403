// A broker whose data directory cannot be opened: replaced by itself where the others hold
// everything in it, and left alone where they may not.
#include "server/controller/damaged_directory.h"

#include <gtest/gtest.h>

#include <functional>
#include <optional>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

constexpr GroupId kData{70000};

// --- What the answers say

constexpr ReplicaEpoch kEpoch{1};

GroupCopies LedCopies(GroupId group, uint64_t term, std::vector<ReplicaId> holders) {
  return {group, kEpoch, Term(term), true, 2, std::move(holders)};
}
GroupCopies FollowedCopies(GroupId group, uint64_t term) {
  return {group, kEpoch, Term(term), true};
}

class LossAnswersTest : public testing::Test {
 protected:
  // Nodes 1 and 2 answer node 3; node 1 leads, and both have everything.
  LossAnswersTest() {
    const std::vector<ReplicaId> both = {{NodeId(1), kEpoch}, {NodeId(2), kEpoch}};
    leader.groups = {LedCopies(kMetadataGroup, 2, both), LedCopies(kData, 5, both)};
    follower.groups = {FollowedCopies(kMetadataGroup, 2), FollowedCopies(kData, 5)};
  }
  std::string Why() const {
    LossAnswers answers;
    answers.emplace(NodeId(1), leader);
    answers.emplace(NodeId(2), follower);
    return WhyNotDispensable(answers);
  }
  CheckLossReply leader, follower;
};

TEST_F(LossAnswersTest, AMajorityThatHoldsEverythingIsEnough) { EXPECT_EQ(Why(), ""); }

TEST_F(LossAnswersTest, AFollowerThatLacksSomethingDoesNotCount) {
  leader.groups[1].holders.pop_back();
  EXPECT_NE(Why().find("group 70000"), std::string::npos) << Why();
}

TEST_F(LossAnswersTest, ADamagedCopyDoesNotCount) {
  follower.groups[1].whole = false;
  EXPECT_NE(Why(), "");
}

// It was begun anew meanwhile, and holds less than the leader knows of.
TEST_F(LossAnswersTest, ACopyUnderAnotherEpochDoesNotCount) {
  follower.groups[1].epoch = ReplicaEpoch(2);
  EXPECT_NE(Why(), "");
}

TEST_F(LossAnswersTest, AFormerLeaderIsNotBelieved) {
  follower.groups[1].term = Term(6);
  EXPECT_NE(Why(), "");
}

TEST_F(LossAnswersTest, APartitionThatNobodyElseHasKeepsTheDirectory) {
  leader.groups.push_back({GroupId(70001)});
  EXPECT_NE(Why().find("group 70001"), std::string::npos) << Why();
}

TEST_F(LossAnswersTest, WithoutAControllerNothingIsKnown) {
  leader.groups[0].majority = 0;
  EXPECT_NE(Why().find("no controller"), std::string::npos) << Why();
  LossAnswers silent;
  silent.emplace(NodeId(1), MakeError(Reason::UNAVAILABLE, "connection refused"));
  EXPECT_NE(WhyNotDispensable(silent).find("connection refused"), std::string::npos);
}

// --- Whole brokers

class DamagedDirectoryTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
    for (int i = 0; i < 20; ++i)
      ASSERT_TRUE(cluster.Append("t", 0, StrCat(i, std::string(1000, 'x'))).ok());
    cluster.scheduler.RunFor(12 * kSecond);
    hurt = (*cluster.Controller() + 1) % 3;
  }
  SimFileSystem& disk() { return cluster.node(hurt).disk(); }
  bool IsThere(const std::string& path) { return disk().Stat(path).ok(); }

  void CutMetadata() {
    const std::string group = JoinPath("data/groups", storage::GroupDirectoryName(kMetadataGroup));
    const auto files = disk().List(group);
    ASSERT_TRUE(files.ok()) << files.status();
    std::string newest;
    for (const DirectoryEntry& entry : *files)
      if (entry.name.ends_with(".log")) newest = JoinPath(group, entry.name);
    ASSERT_TRUE(disk().TruncateDurable(newest, disk().Stat(newest)->size - 500).ok());
  }
  void DamageIdentity() { ASSERT_TRUE(disk().Corrupt("data/identity", 100, "?").ok()); }
  // No checkpoint of it verifies any more.
  void DamageJournal() {
    const auto files = disk().List("data/journal");
    ASSERT_TRUE(files.ok()) << files.status();
    for (const DirectoryEntry& entry : *files) {
      if (!entry.name.ends_with(".jnl") || entry.size <= 8192) continue;
      ASSERT_TRUE(disk().Corrupt(JoinPath("data/journal", entry.name), 4096 + 20, "????").ok());
    }
  }
  void ExpectRefused(std::string_view because) {
    cluster.node(hurt).Start();
    cluster.scheduler.RunFor(30 * kSecond);
    EXPECT_FALSE(cluster.node(hurt).ready());
    const absl::Status& failure = cluster.node(hurt).failure();
    EXPECT_TRUE(ReasonOf(failure) == Reason::DATA_LOSS ||
                ReasonOf(failure) == Reason::REPLICA_SUSPECT)
        << failure;
    EXPECT_NE(MessageOf(failure).find(because), std::string_view::npos) << failure;
    cluster.node(hurt).Crash();
  }
  void ExpectReplaced() {
    cluster.node(hurt).Start();
    ExpectBack();
  }
  void ExpectBack() {
    ASSERT_TRUE(cluster.AwaitReady(60 * kSecond));
    cluster.scheduler.RunFor(10 * kSecond);
    EXPECT_TRUE(IsThere("data/damaged/journal"));
    EXPECT_TRUE(IsThere("data/damaged/groups"));
    const NodeId node = cluster.node(hurt).id();
    const GroupId group = *cluster.node(hurt).broker().catalogue().FindGroup("t", PartitionId(0));
    cluster.OnReplica(hurt, group, [&](Partition* replica) {
      ASSERT_NE(replica, nullptr);
      EXPECT_EQ(replica->self(), (ReplicaId{node, ReplicaEpoch(2)}));
      EXPECT_EQ(replica->core().log().configuration().voters.size(), 3u);
      EXPECT_EQ(replica->bounds().high_watermark, Offset(20));
    });
    const auto all = cluster.ReadAll("t", 0);
    ASSERT_TRUE(all.ok()) << all.status();
    EXPECT_EQ(all->size(), 20u);
  }

  SimCluster cluster{31, 3, {.replace_damaged = true}};
  size_t hurt = 0;
};

TEST_F(DamagedDirectoryTest, WithoutItsMetadataTheBrokerComesBackUnderANewEpoch) {
  cluster.node(hurt).Stop();
  CutMetadata();
  ExpectReplaced();
}

TEST_F(DamagedDirectoryTest, WithoutItsIdentityTheBrokerComesBackUnderANewEpoch) {
  cluster.node(hurt).Stop();
  DamageIdentity();
  ExpectReplaced();
}

TEST_F(DamagedDirectoryTest, WithoutItsJournalTheBrokerComesBackUnderANewEpochAndThatOnce) {
  cluster.node(hurt).Stop();
  DamageJournal();
  ExpectReplaced();
  cluster.node(hurt).Stop();
  DamageJournal();
  ExpectRefused("holds an earlier damaged directory");
}

// Two of three are down: what is damaged may be the only copy of what was acknowledged last. It is
// waited for the other one, however long that takes.
TEST_F(DamagedDirectoryTest, WithoutAMajorityOfTheOthersItStaysAndLaterItIsReplaced) {
  const size_t down = (hurt + 1) % 3;
  cluster.node(hurt).Stop();
  cluster.node(down).Crash();
  CutMetadata();
  cluster.node(hurt).Start();
  cluster.scheduler.RunFor(60 * kSecond);
  EXPECT_FALSE(cluster.node(hurt).ready());
  const std::string& waits_for = cluster.node(hurt).waits_for();
  EXPECT_NE(waits_for.find("no controller"), std::string::npos) << waits_for;
  EXPECT_FALSE(IsThere("data/damaged"));
  EXPECT_TRUE(IsThere("data/identity"));
  cluster.node(down).Start();
  ExpectBack();
}

// What it took last may be in its memory alone.
TEST_F(DamagedDirectoryTest, ABrokerWhoseDiskFailedVouchesForNothing) {
  SimNode& node = cluster.node(hurt);
  node.disk().AddFault({.path_prefix = "data/journal"});
  ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  cluster.scheduler.RunFor(kSecond);
  ASSERT_FALSE(node.broker().health().ok());
  const storage::DirectoryIdentity& identity = node.broker().directory().identity();
  std::optional<absl::Status> answer;
  node.broker().peers()->CheckLoss(
      {NodeId(9), identity.cluster, identity.directory},
      [&](const absl::StatusOr<CheckLossReply>& reply) { answer = reply.status(); });
  ASSERT_TRUE(cluster.scheduler.RunUntil([&] { return answer.has_value(); }, kSecond));
  EXPECT_EQ(ReasonOf(*answer), Reason::DISK_FAILED) << *answer;
}

TEST_F(DamagedDirectoryTest, TheOnlyCopyOfAPartitionStays) {
  ASSERT_TRUE(cluster.CreateTopic("single", 3, 1).ok());
  cluster.scheduler.RunFor(kSecond);
  cluster.node(hurt).Stop();
  DamageJournal();
  ExpectRefused("no majority on other brokers holds everything");
  EXPECT_FALSE(IsThere("data/damaged"));
}

}  // namespace
}  // namespace varve::server
