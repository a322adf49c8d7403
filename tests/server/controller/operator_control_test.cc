// Disk limits, maintenance, the control of rebalancing and regained replicas, with whole brokers in
// one thread.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/catalogue.h"
#include "tests/support/server/admin_calls.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

using testing::Contains;
using testing::Each;
using ::testing::Field;
using testing::IsEmpty;
using testing::Not;
using ::testing::Property;

class OperatorControlTest : public testing::Test {
 protected:
  static constexpr uint64_t kPartitionBytes = 1'000'000;

  void Start(size_t brokers) {
    SimNodeOptions options;
    options.rebalance = {.dead_after = 10 * kSecond};
    cluster_ = std::make_unique<SimCluster>(11, brokers, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    Run(3);
  }
  void Run(int seconds) { cluster_->scheduler.RunFor(seconds * kSecond); }
  Broker& Leader() { return cluster_->node(cluster_->Controller().value()).broker(); }
  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                             const Request& request) {
    return cluster_->Ask(cluster_->Controller().value(), method, request);
  }
  v1::RebalanceReply Rebalance(const RebalanceArguments& request = {.dry_run = true}) {
    const auto reply = Ask(kRebalanceCall, RebalanceRequestOf(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply.value_or(v1::RebalanceReply{});
  }
  absl::Status SetMaintenance(size_t i, bool on) {
    return Ask(kSetBrokerDutyCall,
               DutyRequestOf({.node = cluster_->node(i).id(), .maintenance = on}))
        .status();
  }
  absl::Status SetReplication(const std::string& topic, uint32_t replicas) {
    auto alter = AlterationOf(topic, {}, replicas);
    return Ask(kAlterTopicCall, alter).status();
  }
  std::set<ConditionCode> Conditions() {
    std::set<ConditionCode> codes;
    const auto reply = Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest());
    for (const Condition& condition : ReadConditions(reply.value().conditions()))
      codes.insert(condition.code);
    return codes;
  }
  void Fill(uint32_t partitions, uint32_t replicas) {
    ASSERT_TRUE(cluster_->CreateTopic("t", partitions, replicas).ok());
    std::string value(kPartitionBytes / 20, 0);
    const auto random = SeededRandom(1);
    for (char& byte : value) byte = static_cast<char>(random->Next());
    for (uint32_t i = 0; i < 20 * partitions; ++i)
      ASSERT_TRUE(cluster_->Append("t", i % partitions, value).ok());
    Run(3);
  }
  // Leaves the broker so many bytes below the default limit, which is 73 % of a small disk.
  void LeaveRoom(size_t i, uint64_t bytes) {
    SimFileSystem& disk = cluster_->node(i).disk();
    disk.SetCapacity((disk.used_bytes() + bytes) * 100 / 73);
  }
  std::vector<std::vector<NodeId>> Assignment() {
    std::vector<std::vector<NodeId>> nodes;
    for (const PartitionPlacement& placement : Leader().catalogue().Find("t")->partitions)
      nodes.push_back(placement.nodes());
    return nodes;
  }
  uint64_t ReplicasOn(size_t i) {
    return Leader().catalogue().CountReplicas(cluster_->node(i).id());
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_F(OperatorControlTest, ARebuildThatDoesNotFitWaitsAndSaysSo) {
  Start(4);
  Fill(4, 3);
  for (size_t i = 0; i < 4; ++i) LeaveRoom(i, kPartitionBytes / 2);
  cluster_->node(3).Crash();
  Run(25);
  EXPECT_EQ(ReplicasOn(3), 3u);
  EXPECT_THAT(Conditions(), Contains(ConditionCode::kRepairWaiting));
  EXPECT_EQ(Rebalance().waiting_repairs(), 3u);

  for (size_t i = 0; i < 3; ++i) LeaveRoom(i, 2 * kPartitionBytes);
  Run(15);
  EXPECT_EQ(ReplicasOn(3), 0u);
  EXPECT_THAT(Conditions(), Not(Contains(ConditionCode::kRepairWaiting)));
}

TEST_F(OperatorControlTest, ThePlanSaysWhatHoldsItUpAndFollowsAGrownDisk) {
  const auto held_by = [](const char* text) { return Contains(testing::HasSubstr(text)); };
  Start(3);
  Fill(4, 3);
  EXPECT_THAT(Rebalance().obstacles(), IsEmpty());
  ASSERT_TRUE(Ask(kPinCall, PinRequestOf("t")).ok());
  cluster_->AddNode();
  Run(5);
  EXPECT_THAT(Rebalance().obstacles(), held_by("3 partitions should move, but a pin"));
  ASSERT_TRUE(SetMaintenance(3, true).ok());
  ASSERT_TRUE(Ask(kPinCall, PinRequestOf("t", true)).ok());
  EXPECT_THAT(Rebalance().obstacles(), held_by("node 4 is in maintenance"));

  // One replica fits, but would make this disk much fuller than the others.
  Rebalance({.max_disk_use = 99});
  SimFileSystem& disk = cluster_->node(3).disk();
  disk.SetCapacity(disk.used_bytes() + 10 * kPartitionBytes);
  ASSERT_TRUE(SetMaintenance(3, false).ok());
  Run(8);
  EXPECT_THAT(Rebalance().obstacles(), held_by("unevenly full"));
  disk.SetCapacity(uint64_t{1} << 32);
  Run(10);
  EXPECT_EQ(ReplicasOn(3), 3u);
  EXPECT_THAT(Rebalance().obstacles(), IsEmpty());
}

TEST_F(OperatorControlTest, APauseIsANote) {
  Start(1);
  Rebalance({.action = v1::REBALANCE_ACTION_PAUSE});
  EXPECT_THAT(ReadConditions(Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest())->notes()),
              Contains(Field(&Condition::code, ConditionCode::kRebalancePaused)));
  EXPECT_THAT(Conditions(), IsEmpty());
}

TEST_F(OperatorControlTest, TheRateAndThePauseHoldForATargetThatIsNotSeenAsLive) {
  Start(3);
  Fill(2, 3);
  Rebalance({.rate = 10'000});
  cluster_->AddNode();
  Run(8);
  ASSERT_EQ(Rebalance().active_moves(), 1u);
  const std::pair copy(*Leader().catalogue().MovingGroups().begin(), NodeId(4));
  cluster_->node(3).Crash();
  Run(2);
  EXPECT_EQ(Leader().partitions().throttle().RateOf(copy), 10'000.0);
  EXPECT_THAT(Rebalance({.action = v1::REBALANCE_ACTION_PAUSE}).obstacles(),
              Contains("1 partition began to move, but node 4 is down"));
  EXPECT_EQ(Leader().partitions().throttle().RateOf(copy), 0.0);
}

TEST_F(OperatorControlTest, APausedMoveGoesOnWhenTheReplicaThatItReplacesLosesItsDisk) {
  Start(3);
  Fill(4, 3);
  Rebalance({.rate = 10'000});
  cluster_->AddNode();
  Run(8);
  Rebalance({.action = v1::REBALANCE_ACTION_PAUSE});
  const std::set<GroupId> paused = Leader().catalogue().MovingGroups();
  const auto left_by = [&](GroupId group) {
    return Leader().catalogue().FindPlacement(group)->placement().leaving.at(0).replica.node;
  };
  const auto group = std::ranges::find_if(paused, [&](GroupId each) {
    return Leader().catalogue().FindPlacement(each)->topic->name == "t";
  });
  ASSERT_NE(group, paused.end());
  SimNode& replaced = cluster_->node(left_by(*group).value() - 1);
  const auto target = Assignment();
  replaced.Crash();
  Run(2);
  replaced.Wipe();
  replaced.Start();
  Run(30);
  EXPECT_THAT(Leader().catalogue().MovingGroups(), Not(Contains(*group)));
  EXPECT_EQ(Assignment(), target);
  EXPECT_TRUE(Rebalance().paused());
}

TEST_F(OperatorControlTest, NoRequestFillsADiskUntilTheLimitIsRaised) {
  Start(3);
  Fill(1, 1);
  for (size_t i = 0; i < 3; ++i) LeaveRoom(i, kPartitionBytes * 9 / 10);
  Run(2);
  const NodeId holder = Assignment()[0][0], other(holder.value() % 3 + 1);
  EXPECT_EQ(ReasonOf(SetReplication("t", 3)), Reason::INVALID_REPLICATION);
  const auto move = MoveRequestOf("t", PartitionId(0), {other});
  EXPECT_EQ(ReasonOf(Ask(kMovePartitionCall, move).status()), Reason::INVALID_REPLICATION);
  ASSERT_TRUE(Ask(kSetBrokerDutyCall, DutyRequestOf({holder, true})).ok());
  Run(10);
  EXPECT_EQ(Assignment()[0][0], holder);
  EXPECT_THAT(Conditions(), Contains(ConditionCode::kRepairWaiting));

  EXPECT_EQ(Rebalance({.max_disk_use = 95}).max_disk_use(), 95u);
  Run(10);
  EXPECT_NE(Assignment()[0][0], holder);
}

TEST_F(OperatorControlTest, AFullDiskWithoutReplicasIsNotTakenForAMissingReport) {
  Start(3);
  Fill(1, 1);
  size_t index = 0;
  while (cluster_->node(index).id() == Assignment()[0][0] || index == cluster_->Controller())
    ++index;
  SimNode& full = cluster_->node(index);
  full.disk().SetCapacity(full.disk().used_bytes() / 2);
  Run(5);
  const auto move = MoveRequestOf("t", PartitionId(0), {full.id()});
  const absl::Status status = Ask(kMovePartitionCall, move).status();
  EXPECT_EQ(ReasonOf(status), Reason::INVALID_REPLICATION) << status;
}

TEST_F(OperatorControlTest, AMissingDiskReportIsNotTakenForAFullDisk) {
  Start(3);
  Fill(1, 1);
  const NodeId holder = Assignment()[0][0];
  SimNode& controller = cluster_->node(cluster_->Controller().value());
  size_t index = 0;
  while (cluster_->node(index).id() == holder || &cluster_->node(index) == &controller) ++index;
  SimNode& late = cluster_->node(index);
  late.Freeze();
  Run(10);
  cluster_->calls().Leave(SimNode::PeerAddress(controller.id()));
  late.Thaw();
  Run(10);

  const auto move = MoveRequestOf("t", PartitionId(0), {late.id()});
  for (const absl::Status& status :
       {SetReplication("t", 3), Ask(kMovePartitionCall, move).status()}) {
    EXPECT_TRUE(InfoOf(ReasonOf(status)).retryable) << status;
    EXPECT_THAT(MessageOf(status), testing::HasSubstr(StrCat(late.id(), " has not reported")));
  }
  cluster_->calls().Serve(SimNode::PeerAddress(controller.id()), controller.broker().peers());
  Run(10);
  EXPECT_EQ(SetReplication("t", 3), absl::OkStatus());
}

TEST_F(OperatorControlTest, APauseAndARateHoldUnderTheNextControllerAndACancelUndoesTheMoves) {
  Start(3);
  Fill(4, 3);
  const auto before = Assignment();
  Rebalance({.rate = 60'000});
  cluster_->AddNode();
  Run(20);
  const v1::RebalanceReply slow = Rebalance();
  EXPECT_EQ(slow.active_moves(), 3u);
  EXPECT_NEAR(slow.copied_bytes() + slow.remaining_bytes(), 3 * kPartitionBytes, 100'000);
  EXPECT_NEAR(slow.copied_bytes(), 16 * 60'000, 400'000);
  EXPECT_NEAR(slow.remaining_seconds(), static_cast<double>(slow.remaining_bytes()) / 60'000, 20);

  Rebalance({.action = v1::REBALANCE_ACTION_PAUSE});
  SimNode& controller = cluster_->node(cluster_->Controller().value());
  controller.Stop();
  controller.Start();
  Run(10);
  const v1::RebalanceReply paused = Rebalance();
  EXPECT_TRUE(paused.paused());
  EXPECT_THAT(paused.moves(), Each(Property(&v1::ReplicaMove::reason, "balance")));
  Run(8);
  EXPECT_LE(paused.remaining_bytes(), Rebalance().remaining_bytes() + kPartitionBytes / 5);

  const size_t leader = cluster_->LeaderOf("t", paused.moves().at(0).partition()).value();
  EXPECT_THAT(ReadConditions(
                  cluster_->Ask(leader, kDescribeBrokerCall, v1::DescribeBrokerRequest())->notes()),
              Contains(Field(&Condition::cause, testing::HasSubstr("its move is paused"))));

  Rebalance({.action = v1::REBALANCE_ACTION_CANCEL});
  Run(10);
  EXPECT_EQ(Assignment(), before);
  EXPECT_EQ(Rebalance().active_moves(), 0u);
  EXPECT_EQ(cluster_->node(3).broker().directory().groups(), std::vector{kMetadataGroup});

  Rebalance({.action = v1::REBALANCE_ACTION_RESUME, .rate = 0});
  Run(10);
  EXPECT_EQ(ReplicasOn(3), 3u);
  EXPECT_EQ(Rebalance().active_moves(), 0u);
}

TEST_F(OperatorControlTest, ACopyIsGivenUpWhenItsSpaceIsTaken) {
  Start(3);
  Fill(2, 3);
  const auto before = Assignment();
  Rebalance({.rate = 10'000});
  cluster_->AddNode();
  Run(8);
  ASSERT_EQ(Rebalance().active_moves(), 1u);
  SimFileSystem& disk = cluster_->node(3).disk();
  disk.SetCapacity(disk.used_bytes() + kPartitionBytes);
  Run(10);
  EXPECT_EQ(Assignment(), before);
}

TEST_F(OperatorControlTest, ABrokerInMaintenanceLeadsNothingAndIsNotRebuilt) {
  Start(4);
  ASSERT_TRUE(cluster_->CreateTopic("t", 8, 3).ok());
  const size_t chosen = cluster_->Controller().value();
  const NodeId node = cluster_->node(chosen).id();
  ASSERT_TRUE(SetMaintenance(chosen, true).ok());
  Run(10);
  EXPECT_NE(cluster_->Controller(), chosen);
  EXPECT_EQ(Leader().cluster_view().LeaderCounts()[node], 0u);
  EXPECT_EQ(Conditions(), std::set{ConditionCode::kInMaintenance});
  cluster_->node(chosen).Stop();
  Run(30);
  EXPECT_EQ(ReplicasOn(chosen), 6u);
  cluster_->node(chosen).Start();
  Run(10);
  EXPECT_EQ(Leader().cluster_view().LeaderCounts()[node], 0u);

  ASSERT_TRUE(SetMaintenance(chosen, false).ok());
  Run(10);
  EXPECT_EQ(Leader().cluster_view().LeaderCounts()[node], 2u);
  EXPECT_THAT(Conditions(), IsEmpty());
}

TEST_F(OperatorControlTest, MaintenanceTakesTheLeadersOfPartitionsThatAreMovingAway) {
  Start(4);
  Fill(4, 3);
  Rebalance({.action = v1::REBALANCE_ACTION_RESUME, .rate = 1024});
  const size_t chosen = (cluster_->Controller().value() + 1) % 4;
  const NodeId node = cluster_->node(chosen).id();
  ASSERT_TRUE(Ask(kSetBrokerDutyCall, DutyRequestOf({node, true})).ok());
  Run(3);
  ASSERT_EQ(Leader().cluster_view().LeaderCounts()[node], 1u);
  ASSERT_TRUE(SetMaintenance(chosen, true).ok());
  Run(10);
  EXPECT_THAT(Leader().catalogue().MovingGroups(), Not(IsEmpty()));
  EXPECT_EQ(Leader().cluster_view().LeaderCounts()[node], 0u);
}

TEST_F(OperatorControlTest, ACancelledRemovalTakesItsMovesBack) {
  Start(4);
  Fill(4, 3);
  Rebalance({.action = v1::REBALANCE_ACTION_PAUSE, .rate = 1024});
  const auto before = Assignment();
  const NodeId node = cluster_->node((cluster_->Controller().value() + 1) % 4).id();
  ASSERT_TRUE(Ask(kSetBrokerDutyCall, DutyRequestOf({node, true})).ok());
  Run(3);
  ASSERT_NE(Assignment(), before);
  ASSERT_TRUE(Ask(kSetBrokerDutyCall, DutyRequestOf({node, false})).ok());
  Run(10);
  EXPECT_EQ(Assignment(), before);
  EXPECT_THAT(Leader().catalogue().MovingGroups(), IsEmpty());
}

TEST_F(OperatorControlTest, ASmallerReplacementDiskIsNotOverfilled) {
  Start(3);
  Fill(8, 3);
  const size_t chosen = (cluster_->Controller().value() + 1) % 3;
  SimFileSystem* disk = &cluster_->node(chosen).disk();
  const uint64_t capacity = disk->used_bytes() - kPartitionBytes;
  cluster_->node(chosen).Crash();
  Run(2);
  cluster_->node(chosen).Wipe();
  disk = &cluster_->node(chosen).disk();
  disk->SetCapacity(capacity);
  cluster_->node(chosen).Start();
  Run(20);
  EXPECT_LE(disk->used_bytes(), capacity - 5 * kPartitionBytes);
  EXPECT_THAT(Conditions(), Contains(ConditionCode::kRepairWaiting));
}

TEST_F(OperatorControlTest, ADefaultTopicRegainsItsReplicasAndAChosenOneDoesNot) {
  Start(1);
  ASSERT_TRUE(cluster_->CreateTopic("t", 3, 0).ok());
  for (const char* name : {"forced", "chosen"}) ASSERT_TRUE(cluster_->CreateTopic(name, 1, 1).ok());
  ASSERT_TRUE(cluster_->Ask(0, kAlterTopicCall, AlterationOf("chosen", {}, 1)).ok());
  EXPECT_THAT(Conditions(), IsEmpty());
  cluster_->AddNode();
  cluster_->AddNode();
  ASSERT_TRUE(cluster_->AwaitReady());
  ASSERT_TRUE(
      cluster_->scheduler.RunUntil([&] { return cluster_->Controller().has_value(); }, kSecond));
  for (int i = 0; !Conditions().empty(); ++i) {
    ASSERT_LT(i, 300);
    cluster_->scheduler.RunFor(100 * kMillisecond);
  }
  EXPECT_THAT(Assignment(), Each(testing::SizeIs(3)));
  EXPECT_EQ(Leader().catalogue().Find("forced")->replication_factor, 3u);
  EXPECT_EQ(Leader().catalogue().Find("chosen")->replication_factor, 1u);
}

TEST_F(OperatorControlTest, ADefaultTopicWaitsForAThirdBrokerThatHasSpace) {
  Start(1);
  Fill(2, 0);
  cluster_->AddNode();
  Run(15);
  EXPECT_THAT(Assignment(), Each(testing::SizeIs(1)));
  EXPECT_THAT(Conditions(), Not(Contains(ConditionCode::kBelowDefaultReplication)));
  LeaveRoom(1, kPartitionBytes / 2);
  Run(3);
  cluster_->AddNode();
  Run(15);
  EXPECT_THAT(Conditions(), Contains(ConditionCode::kRepairWaiting));
  LeaveRoom(1, 3 * kPartitionBytes);
  Run(15);
  EXPECT_THAT(Assignment(), Each(testing::SizeIs(3)));
  EXPECT_THAT(Conditions(), Not(Contains(ConditionCode::kRepairWaiting)));
}

TEST_F(OperatorControlTest, TheLeadersOfBusyPartitionsEndOnDifferentBrokers) {
  Start(3);
  ASSERT_TRUE(cluster_->CreateTopic("t", 9, 3).ok());
  Run(5);
  std::vector<uint32_t> busy;
  for (uint32_t p = 0; p < 9; ++p)
    if (cluster_->LeaderOf("t", p) == size_t{1}) busy.push_back(p);
  ASSERT_EQ(busy.size(), 3u);
  std::string value(80'000, 0);
  const auto random = SeededRandom(1);
  for (char& byte : value) byte = static_cast<char>(random->Next());
  for (int second = 0; second < 25; ++second) {
    for (const uint32_t p : busy) ASSERT_TRUE(cluster_->Append("t", p, value).ok());
    Run(1);
  }
  std::set<size_t> leaders;
  for (const uint32_t p : busy) leaders.insert(cluster_->LeaderOf("t", p).value());
  EXPECT_EQ(leaders.size(), 3u);
  EXPECT_THAT(Rebalance().brokers(), Each(Property(&v1::BrokerBalance::leaders, 3u)));
}

}  // namespace
}  // namespace varve::server
