// The metadata loses its majority, and an operator recovers the cluster from its survivors
// (docs/operations/disaster-recovery.md, "A lost majority").
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/loss_forecast.h"
#include "server/controller/survivor_wait.h"
#include "storage/tools/accept_loss.h"
#include "storage/tools/recover_command.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::majority_lost {
namespace {

using storage::LossScope;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

constexpr uint64_t kJournalBytes = 1 << 20;

// Nodes 1 and 2 of five survive. The partitions of "t" are placed so that a majority, a minority
// on either survivor, or nothing remains.
class MajorityLostTest : public ::testing::Test {
 protected:
  enum : uint32_t { kMajority, kOnFirst, kOnSecond, kNowhere, kPartitions };

  void Build() {
    cluster = std::make_unique<SimCluster>(31, 5);
    Settle(3);
    ControllerCall call = CallWith(CreationOf("t"));
    for (const auto& nodes : {Nodes(3, 1, 2), Nodes(3, 4, 1), Nodes(3, 4, 2), Nodes(3, 4, 5)})
      AddAssignment(nodes, &call);
    ASSERT_EQ(AskController(&BrokerService::CallController, call).status(), absl::OkStatus());
    for (uint32_t i = 0; i < kPartitions; ++i) ASSERT_TRUE(cluster->Append("t", i, "old").ok());
    Settle(1);
  }
  static std::vector<NodeId> Nodes(uint32_t a, uint32_t b, uint32_t c) {
    return {NodeId(a), NodeId(b), NodeId(c)};
  }
  SimNode& node(uint32_t id) { return cluster->node(id - 1); }
  void Settle(int seconds) {
    ASSERT_TRUE(cluster->AwaitReady());
    cluster->scheduler.RunFor(seconds * kSecond);
  }
  template <class Answer, class Request>
  absl::StatusOr<Answer> AskController(void (BrokerService::*method)(RequestContext, Request,
                                                                     Reply<Answer>),
                                       Request request) {
    return cluster->Ask(cluster->Controller().value(), method, std::move(request));
  }
  void Crash(std::initializer_list<uint32_t> ids) {
    for (const uint32_t id : ids) node(id).Crash();
  }
  void Recover(uint32_t id, LossScope scope = LossScope::kLostMajority) {
    const auto report = storage::ExamineLoss(node(id).disk(), "data", scope);
    ASSERT_EQ(storage::AcceptLoss(node(id).disk(), "data", report.value(), kJournalBytes),
              absl::OkStatus());
    node(id).LoseFolds();
    node(id).Start();
  }
  absl::Status Undo(uint32_t id) {
    node(id).Crash();
    node(id).LoseFolds();
    return storage::UndoRecovery(node(id).disk(), "data", IsBookkeeping, kJournalBytes);
  }
  // Returns the partitions that `varve partition recover` lists.
  std::vector<uint32_t> Stopped() {
    std::vector<uint32_t> stopped;
    const auto reply = AskController(kDescribeBrokerCall, v1::DescribeBrokerRequest());
    for (const Condition& condition : ReadConditions(reply.value().conditions()))
      if (condition.code == ConditionCode::kReplicasLost)
        stopped.push_back(condition.partition.value());
    return stopped;
  }
  void AcceptPartitionLosses() {
    for (const uint32_t partition : Stopped()) {
      auto request = MoveRequestOf("t", PartitionId(partition));
      request.set_accept_loss(true);
      EXPECT_EQ(AskController(kMovePartitionCall, request).status(), absl::OkStatus());
    }
    Settle(2);
  }
  std::vector<std::string> AppendAndRead(uint32_t partition) {
    EXPECT_EQ(cluster->Append("t", partition, "new").status(), absl::OkStatus()) << partition;
    return cluster->ReadAll("t", partition).value_or(std::vector<std::string>{});
  }
  void ExpectAllSurvivingRecords() {
    EXPECT_THAT(Stopped(), ElementsAre(kOnFirst, kOnSecond, kNowhere));
    EXPECT_THAT(AppendAndRead(kMajority), ElementsAre("old", "new"));
    AcceptPartitionLosses();
    EXPECT_THAT(AppendAndRead(kOnFirst), ElementsAre("old", "new"));
    EXPECT_THAT(AppendAndRead(kOnSecond), ElementsAre("old", "new"));
    EXPECT_THAT(AppendAndRead(kNowhere), ElementsAre("new"));
    for (const uint32_t id : {1u, 2u}) EXPECT_EQ(node(id).exit_cause(), absl::OkStatus());
  }
  void ExpectRefused(uint32_t id, const std::string& cause) {
    cluster->scheduler.RunUntil([&] { return !node(id).exit_cause().ok(); }, 10 * kSecond);
    EXPECT_EQ(ReasonOf(node(id).exit_cause()), Reason::FOREIGN_DIRECTORY);
    EXPECT_THAT(std::string(MessageOf(node(id).exit_cause())), HasSubstr(cause));
    node(id).Crash();
  }

  std::unique_ptr<SimCluster> cluster;
};

TEST_F(MajorityLostTest, TheDryRunNamesThePartitionsThatLoseAnything) {
  Build();
  node(1).Crash();
  std::ostringstream out, err;
  const auto run = [&](const std::vector<std::string>& arguments) {
    return storage::RunRecover(node(1).disk(), arguments, out, err, {ForecastLoss});
  };
  EXPECT_EQ(run({"data", "--lost-brokers", "3,4,5"}), 10) << err.str();
  EXPECT_THAT(out.str(), Not(HasSubstr("t/0")));
  EXPECT_THAT(out.str(), HasSubstr("t/2: the replicas on nodes 3, 4 are lost; the partition can "
                                   "continue with what node 2 holds"));
  EXPECT_THAT(out.str(), HasSubstr("t/3: the replicas on nodes 3, 4, 5 are lost; the partition "
                                   "can only start again empty"));
  EXPECT_THAT(out.str(), HasSubstr("nothing was changed"));
  for (const char* wrong : {"--lost-brokers=1,3", "--lost-brokers=3,x", "--lost-brokers"})
    EXPECT_EQ(run({"data", wrong, "--accept-loss"}), 2) << wrong;
}

TEST_F(MajorityLostTest, ASurvivorThatStartsLateKeepsItsReplicas) {
  Build();
  Crash({1, 2, 3, 4, 5});
  Recover(1);
  Settle(40);
  node(2).Start();
  Settle(3);
  // The survivor has stored that it is part of the recovery.
  const uint64_t number = node(1).broker().directory().recovery_number();
  node(2).Crash(/*power_loss=*/true);
  node(2).Start();
  EXPECT_EQ(node(2).broker().directory().recovery_number(), number);
  Settle(3);
  ExpectAllSurvivingRecords();
}

TEST_F(MajorityLostTest, ASurvivorThatKeepsRunningRefutesOnlySurvivor) {
  Build();
  Crash({1, 3, 4, 5});
  Recover(1, LossScope::kOnlySurvivor);
  Settle(2 * kSurvivorPatience / kSecond);
  ExpectAllSurvivingRecords();
}

TEST_F(MajorityLostTest, AMajorityKeepsWhatOnlyTheSecondSurvivorHolds) {
  Build();
  node(1).Crash();
  ASSERT_TRUE(cluster->Append("t", kMajority, "missed").ok());
  Crash({2, 3, 4, 5});
  const auto end = [&](uint32_t id) {
    const auto report = storage::ExamineLoss(node(id).disk(), "data", LossScope::kLostMajority);
    return std::pair(report.value().metadata_end.last_term, report->metadata_end.last_index);
  };
  const uint32_t newest = end(1) >= end(2) ? 1 : 2;
  Recover(newest);
  node(3 - newest).Start();
  Settle(3);
  EXPECT_THAT(AppendAndRead(kMajority), ElementsAre("old", "missed", "new"));
}

TEST_F(MajorityLostTest, TheOnlySurvivorGoesOnAloneAndTheLostAreRefused) {
  Build();
  Crash({1, 2, 3, 4, 5});
  Recover(1, LossScope::kOnlySurvivor);
  Settle(kSurvivorPatience / kSecond);
  EXPECT_THAT(AppendAndRead(kOnFirst), ElementsAre("old", "new"));
  EXPECT_THAT(AppendAndRead(kNowhere), ElementsAre("new"));
  // Together they are a majority of the metadata that they know.
  for (const uint32_t id : {3u, 4u, 5u}) node(id).Start();
  for (const uint32_t id : {3u, 4u, 5u}) ExpectRefused(id, "recovered without this broker");
  node(3).Wipe();
  node(3).Start();
  Settle(3);
  EXPECT_EQ(node(3).broker().directory().recovery_number(),
            node(1).broker().directory().recovery_number());
  EXPECT_THAT(AppendAndRead(kOnFirst), ElementsAre("old", "new", "new"));
}

TEST_F(MajorityLostTest, ALostBrokerIsAdmittedUntilAReplicaOfItsIsGivenUp) {
  Build();
  Crash({1, 3, 4, 5});
  Recover(1);
  Settle(3);
  node(3).Start();
  Settle(3);
  EXPECT_THAT(Stopped(), ElementsAre(kNowhere));
  AcceptPartitionLosses();
  EXPECT_THAT(AppendAndRead(kNowhere), ElementsAre("old", "new"));
  node(4).Start();
  ExpectRefused(4, "has given up its replica of t/3");
}

TEST_F(MajorityLostTest, ABrokerThatAnEarlierRecoveryHasJustRefilledIsASurvivor) {
  Build();
  Crash({3, 4});
  Settle(4);
  for (const uint32_t id : {3u, 4u}) {
    node(id).Wipe();
    node(id).Start();
  }
  Settle(4);
  auto request = MoveRequestOf("t", PartitionId(kOnFirst));
  request.set_accept_loss(true);
  ASSERT_EQ(AskController(kMovePartitionCall, request).status(), absl::OkStatus());
  SimNode& controller = cluster->node(cluster->Controller().value());
  ASSERT_TRUE(cluster->scheduler.RunUntil(
      [&] { return !controller.broker().catalogue().Find("t")->partitions[kOnFirst].moving(); },
      10 * kSecond));
  Crash({1, 2, 3, 4, 5});
  Recover(controller.id().value());
  for (const uint32_t id : {3u, 4u}) node(id).Start();
  Settle(3);
  for (const uint32_t id : {3u, 4u}) EXPECT_EQ(node(id).exit_cause(), absl::OkStatus());
  EXPECT_THAT(AppendAndRead(kOnFirst), ElementsAre("old", "new"));
}

TEST_F(MajorityLostTest, BrokersThatWereOnlyCutOffStopAndKeepWhatTheyAcknowledged) {
  Build();
  Crash({1, 2});
  Settle(3);
  ASSERT_TRUE(cluster->CreateTopic("theirs", 1, 3).ok());
  Settle(1);
  Recover(1);
  for (const uint32_t id : {3u, 4u, 5u})
    ExpectRefused(id, "metadata that the recovered cluster lacks");
  // The mistake can be taken back.
  ASSERT_EQ(Undo(1), absl::OkStatus());
  for (uint32_t id = 1; id <= 5; ++id) node(id).Start();
  Settle(3);
  EXPECT_NE(node(1).broker().catalogue().Find("theirs"), nullptr);
  for (uint32_t i = 0; i < kPartitions; ++i)
    EXPECT_THAT(AppendAndRead(i), ElementsAre("old", "new"));
}

TEST_F(MajorityLostTest, ARecoveryOnOlderMetadataCanBeMovedToTheNewerSurvivor) {
  Build();
  node(1).Crash();
  Settle(3);
  ASSERT_TRUE(cluster->CreateTopic("later", 1, 4).ok());
  Settle(1);
  Crash({2, 3, 4, 5});
  Recover(1);
  Settle(1);
  node(2).Start();
  ExpectRefused(2, "metadata that the recovered cluster lacks");
  ASSERT_EQ(Undo(1), absl::OkStatus());
  Recover(2);
  node(1).Start();
  Settle(3);
  EXPECT_NE(node(1).broker().catalogue().Find("later"), nullptr);
  EXPECT_THAT(AppendAndRead(kMajority), ElementsAre("old", "new"));
}

TEST_F(MajorityLostTest, OfTwoRecoveriesOnePrevailsAndTheOtherCanBeUndone) {
  Build();
  Crash({1, 2, 3, 4, 5});
  Recover(1);
  Recover(2);
  ExpectRefused(1, "--undo");
  ASSERT_EQ(Undo(1), absl::OkStatus());
  EXPECT_EQ(ReasonOf(Undo(1)), Reason::INVALID_REQUEST);
  node(1).Start();
  Settle(3);
  ExpectAllSurvivingRecords();
  EXPECT_EQ(ReasonOf(Undo(2)), Reason::INVALID_REQUEST) << "node 1 has joined it";
}

TEST_F(MajorityLostTest, ARecoveryThatHasCreatedATopicCannotBeUndone) {
  Build();
  Crash({1, 2, 3, 4, 5});
  Recover(1);
  Settle(1);
  ASSERT_TRUE(cluster->CreateTopic("later", 1, 1).ok());
  EXPECT_EQ(ReasonOf(Undo(1)), Reason::INVALID_REQUEST);
}

TEST_F(MajorityLostTest, TheCommandMayBeRepeated) {
  Build();
  Crash({1, 3, 4, 5});
  for (int i = 0; i < 3; ++i) {
    node(1).Crash();
    Recover(1);
    Settle(i * 3);
  }
  ExpectAllSurvivingRecords();
}

}  // namespace
}  // namespace varve::server::majority_lost
