// Which brokers of a simulated cluster stop serving clients, and which do not.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/readiness.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class SuspensionTest : public testing::Test {
 protected:
  using Positions = std::vector<size_t>;
  static constexpr Nanos kLongEnough = Readiness::kPatience + 2 * kSecond;

  void Start(size_t brokers) {
    cluster_ = std::make_unique<SimCluster>(11, brokers);
    ASSERT_TRUE(cluster_->AwaitReady());
    cluster_->scheduler.RunFor(5 * kSecond);
  }
  void StartWithUser(size_t brokers) {
    SimNodeOptions options;
    options.security.admin_password = "secret";
    cluster_ = std::make_unique<SimCluster>(11, brokers, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    cluster_->scheduler.RunFor(5 * kSecond);
  }
  SimNode& node(size_t i) { return cluster_->node(i); }
  Positions Suspended() {
    Positions out;
    for (size_t i = 0; i < cluster_->size(); ++i)
      if (node(i).has_broker() && !node(i).broker().gate().CheckCurrent().ok()) out.push_back(i);
    return out;
  }
  Positions SuspendedAfter(Nanos time) {
    cluster_->scheduler.RunFor(time);
    return Suspended();
  }
  bool StaysCalmFor(Nanos time) {
    return !cluster_->scheduler.RunUntil([&] { return !Suspended().empty(); }, time);
  }
  Positions MetadataVoters() {
    Positions out;
    cluster_->OnReplica(0, kMetadataGroup, [&](Partition* metadata) {
      for (const ReplicaId& voter : metadata->core().log().configuration().voters)
        out.push_back(voter.node.value() - 1);
    });
    return out;
  }
  absl::Status ListTopicsAt(size_t i) {
    return cluster_->Ask(i, kListTopicsCall, v1::ListTopicsRequest{}).status();
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(SuspensionTest, AnIsolatedBrokerRefusesClientsSaysWhyAndResumes) {
  Start(3);
  const size_t victim = *cluster_->Controller();
  cluster_->Isolate(victim);
  EXPECT_TRUE(StaysCalmFor(Readiness::kPatience - kSecond));
  EXPECT_EQ(SuspendedAfter(3 * kSecond), Positions{victim});
  EXPECT_EQ(ReasonOf(ListTopicsAt(victim)), Reason::STARTING);
  const auto described = cluster_->Ask(victim, kDescribeBrokerCall, v1::DescribeBrokerRequest());
  ASSERT_TRUE(described.ok()) << described.status();
  EXPECT_THAT(ReadConditions(described->conditions()),
              testing::Contains(testing::AllOf(
                  testing::Field(&Condition::code, ConditionCode::kNotReady),
                  testing::Field(&Condition::cause, testing::HasSubstr("cut off")))));

  ASSERT_TRUE(cluster_->CreateTopic("later", 1, 1).ok());
  cluster_->network.Heal();
  ASSERT_TRUE(cluster_->scheduler.RunUntil([&] { return Suspended().empty(); }, kLongEnough));
  EXPECT_NE(node(victim).broker().catalogue().Find("later"), nullptr);
  EXPECT_TRUE(ListTopicsAt(victim).ok());
}

TEST_F(SuspensionTest, AnIsolatedLearnerIsSuspended) {
  for (const size_t brokers : {size_t{2}, size_t{6}}) {
    Start(brokers);
    const Positions voters = MetadataVoters();
    size_t learner = 0;
    while (std::ranges::count(voters, learner) > 0) ++learner;
    ASSERT_LT(learner, brokers);
    cluster_->Isolate(learner);
    EXPECT_EQ(SuspendedAfter(kLongEnough), Positions{learner}) << brokers;
  }
}

TEST_F(SuspensionTest, ABrokerThatNobodyHearsIsSuspended) {
  Start(3);
  for (size_t i = 0; i < 2; ++i) cluster_->network.Cut(node(2).id(), node(i).id());
  EXPECT_EQ(SuspendedAfter(kLongEnough), Positions{2});
}

TEST_F(SuspensionTest, ABrokerThatRestartsWhileCutOffNeverServes) {
  Start(3);
  node(2).Crash();
  cluster_->Isolate(2);
  node(2).Start();
  EXPECT_FALSE(cluster_->scheduler.RunUntil(
      [&] { return node(2).has_broker() && node(2).broker().serving(); }, kLongEnough));
  cluster_->network.Heal();
  EXPECT_EQ(SuspendedAfter(5 * kSecond), Positions{});
  EXPECT_TRUE(node(2).broker().serving());
}

TEST_F(SuspensionTest, AnOldRefusalDoesNotHideALaterCut) {
  Start(3);
  node(1).Stop();
  cluster_->scheduler.RunFor(2 * kSecond);
  cluster_->Isolate(2);
  node(1).Start();
  EXPECT_EQ(SuspendedAfter(kLongEnough + 3 * kSecond), Positions{2});
}

TEST_F(SuspensionTest, PartitionsServeWhileMostBrokersAreStopped) {
  Start(3);
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 1).ok());
  const size_t survivor = *cluster_->LeaderOf("t", 0);
  node((survivor + 1) % 3).Stop();
  node((survivor + 2) % 3).Crash();
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
  node(survivor).Crash();
  node(survivor).Start();
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
  EXPECT_TRUE(cluster_->Append("t", 0, "x").ok());
}

TEST_F(SuspensionTest, AFirewallThatRejectsSuspendsABrokerOfAClusterWithUsers) {
  for (const size_t brokers : {size_t{2}, size_t{3}}) {
    StartWithUser(brokers);
    const size_t victim = brokers - 1;
    for (size_t i = 0; i < victim; ++i) {
      cluster_->network.Reject(node(victim).id(), node(i).id());
      cluster_->network.Reject(node(i).id(), node(victim).id());
    }
    EXPECT_EQ(SuspendedAfter(kLongEnough), Positions{victim}) << brokers;
    cluster_->network.Heal();
    EXPECT_EQ(SuspendedAfter(5 * kSecond), Positions{}) << brokers;
  }
}

TEST_F(SuspensionTest, MostBrokersServeWhileTheHostsOfMostVotersAreDead) {
  Start(7);
  const Positions voters = MetadataVoters();
  ASSERT_EQ(voters.size(), 5u);
  for (size_t i = 0; i < 3; ++i) {
    cluster_->Isolate(voters[i]);
    node(voters[i]).Crash();
  }
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
}

TEST_F(SuspensionTest, TheSecondOfTwoBrokersServesWhileTheFirstReboots) {
  Start(2);
  node(0).Stop();
  cluster_->scheduler.RunFor(kSecond);
  cluster_->Isolate(0);
  EXPECT_TRUE(StaysCalmFor(2 * kLongEnough));
}

TEST_F(SuspensionTest, ARelayedLinkAFreezeAndARollingRestartSuspendNobody) {
  Start(3);
  const size_t controller = *cluster_->Controller();
  const size_t other = (controller + 1) % 3;
  cluster_->network.Isolate(node(controller).id(), {node(other).id()});
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
  cluster_->network.Heal();

  node(other).Freeze();
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
  node(other).Thaw();
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_TRUE(StaysCalmFor(6 * kSecond));
    node(i).Stop();
    ASSERT_TRUE(cluster_->CreateTopic(StrCat("t", i), 1, 1).ok());
    node(i).Start();
  }
  EXPECT_TRUE(StaysCalmFor(kLongEnough));
}

TEST_F(SuspensionTest, ABrokerWithoutTheNewerMetadataGivesUpItsLeaderships) {
  Start(3);
  ASSERT_TRUE(cluster_->CreateTopic("t", 3, 3).ok());
  const size_t victim = (*cluster_->Controller() + 1) % 3;
  const auto leads = [&] {
    return node(victim).broker().cluster_view().LeaderCounts().contains(node(victim).id());
  };
  ASSERT_TRUE(cluster_->scheduler.RunUntil(leads, 60 * kSecond));
  cluster_->OnReplica(victim, kMetadataGroup, [](Partition* metadata) { metadata->MakeSuspect(); });
  ASSERT_TRUE(cluster_->CreateTopic("later", 1, 3).ok());
  EXPECT_EQ(SuspendedAfter(kLongEnough), Positions{victim});
  EXPECT_FALSE(leads());
  for (uint32_t partition = 0; partition < 3; ++partition)
    EXPECT_TRUE(cluster_->Append("t", partition, "x").ok());
}

}  // namespace
}  // namespace varve::server
