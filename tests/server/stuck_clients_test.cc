// Under a fault that stays, every client either works, or a condition names the fault.
#include <gtest/gtest.h>

#include <set>

#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server::stuck_clients {
namespace {

class StuckClientsTest : public TransactionClusterTest {
 protected:
  void SetUp() override {
    Start(3, {"a", "filler"});
    ASSERT_TRUE(cluster_->CreateTopic("single", 3, 1).ok());
    SimQueueClient(*cluster_, 0).Declare("jobs");
    ASSERT_EQ(StuckClients(), "");
    cluster_->scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(Reported().empty());
  }
  std::string StuckClients() {
    std::string stuck;
    if (!cluster_->Append("a", 0, "x").ok()) stuck += " producer";
    for (uint32_t i = 0; i < 3; ++i)
      if (!cluster_->Append("single", i, "x").ok()) stuck += " unreplicated producer";
    if (!CommitOffset(0, std::nullopt).ok()) stuck += " group";
    if (SimQueueClient(*cluster_, 0).Publish("", "jobs") != PublishOutcome::Kind::kStored)
      stuck += " publisher";
    return stuck;
  }
  std::set<ConditionCode> Reported() {
    std::set<ConditionCode> codes;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->node(i).has_broker()) continue;
      const auto reply = cluster_->Ask(i, kDescribeBrokerCall, v1::DescribeBrokerRequest());
      for (const Condition& condition : ReadConditions(reply.value().conditions()))
        codes.insert(condition.code);
    }
    return codes;
  }
  void ExpectStuckBecauseOf(ConditionCode cause) {
    cluster_->scheduler.RunFor(5 * kSecond);
    const std::string stuck = StuckClients();
    ASSERT_NE(stuck, "") << "the fault stops nobody";
    EXPECT_TRUE(Reported().contains(cause)) << "stuck:" << stuck;
  }
};

TEST_F(StuckClientsTest, TwoBrokersAreDown) {
  for (size_t i = 1; i < 3; ++i) cluster_->node(i).Crash();
  ExpectStuckBecauseOf(ConditionCode::kLeaderless);
}

TEST_F(StuckClientsTest, TheClientsBrokerIsCutOff) {
  cluster_->Isolate(0);
  ExpectStuckBecauseOf(ConditionCode::kBrokerUnreachable);
}

TEST_F(StuckClientsTest, OnlyHeartbeatsPassBetweenBrokers) {
  for (const NodeId from : cluster_->Ids())
    for (const NodeId to : cluster_->Ids())
      if (from != to) cluster_->network.CutLane(from, to, raft::Lane::kBulk);
  ExpectStuckBecauseOf(ConditionCode::kLeaderless);
}

TEST_F(StuckClientsTest, ADiskHasFailed) {
  cluster_->node(1).disk().AddFault(
      {.kind = SimFault::Kind::kSyncError, .path_prefix = "data/journal"});
  ExpectStuckBecauseOf(ConditionCode::kDiskFailed);
}

TEST_F(StuckClientsTest, AllDisksAreFull) {
  FillDisks();
  ExpectStuckBecauseOf(ConditionCode::kDiskFull);
}

TEST_F(StuckClientsTest, ABrokerHasReturnedWithoutItsData) {
  cluster_->node(1).Crash();
  cluster_->node(1).Wipe();
  cluster_->node(1).Start();
  ExpectStuckBecauseOf(ConditionCode::kReplicasLost);
}

}  // namespace
}  // namespace varve::server::stuck_clients
