// The procedures of docs/operations on clusters of several sizes and histories, with two rules:
// whenever a client is stuck, a critical condition names its partition, and after a procedure every
// kind of client works and no condition is left.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "server/controller/lost_replicas.h"
#include "server/controller/survivor_wait.h"
#include "storage/format/segment_names.h"
#include "storage/tools/accept_loss.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/transaction_cluster.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server::recovery_procedures {
namespace {

using testing::Contains;
using testing::Not;

struct History {
  uint32_t seeds;  // the first brokers, and the only ones in bootstrap.nodes
  uint32_t brokers;
};

// A name that belongs to this partition of an internal topic.
std::string NameIn(uint32_t partition) {
  for (int i = 0;; ++i)
    if (PartitionForKey(StrCat("n", i), kQueuesPartitions) == partition) return StrCat("n", i);
}

class RecoveryTest : public TransactionClusterTest {
 protected:
  // Topic "rN" has N replicas and one partition for each broker.
  void Build(History history) {
    cluster_ = std::make_unique<SimCluster>(41, history.seeds);
    ASSERT_TRUE(cluster_->AwaitReady());
    while (cluster_->size() < history.brokers) cluster_->AddNode();
    Settle(2);
    ASSERT_TRUE(cluster_->CreateTopic("a", 1, std::min(history.brokers, 3u)).ok());
    for (uint32_t replicas = 1; replicas <= std::min(history.brokers, 3u); ++replicas) {
      const std::string topic = StrCat("r", replicas);
      ASSERT_TRUE(cluster_->CreateTopic(topic, history.brokers, replicas).ok());
      for (uint32_t i = 0; i < history.brokers; ++i)
        ASSERT_TRUE(cluster_->Append(topic, i, "old").ok());
    }
    UseInternalPartitions();
    Settle(1);
    before_ = Topics();
  }
  void Settle(int seconds) {
    ASSERT_TRUE(cluster_->AwaitReady());
    cluster_->scheduler.RunFor(seconds * kSecond);
  }
  size_t Leader() { return cluster_->Controller().value(); }
  std::vector<TopicRef> Topics() {
    return cluster_->node(Leader()).broker().catalogue().List("", SIZE_MAX);
  }
  void LoseDisk(size_t i) {
    cluster_->node(i).Crash();
    cluster_->node(i).Wipe();
    lost_.insert(cluster_->node(i).id());
  }
  void RunRecoverTool(size_t i, storage::LossScope scope) {
    SimFileSystem& disk = cluster_->node(i).disk();
    const auto report = storage::ExamineLoss(disk, "data", scope);
    ASSERT_FALSE(report.value().losses.empty());
    ASSERT_EQ(storage::AcceptLoss(disk, "data", *report, 1 << 20), absl::OkStatus());
    cluster_->node(i).LoseFolds();
    cluster_->node(i).Start();
  }
  absl::Status AcceptLoss(const std::string& topic, PartitionId partition) {
    auto request = MoveRequestOf(topic, partition);
    request.set_accept_loss(true);
    return AskAny(&Broker::service, kMovePartitionCall, request).status();
  }
  // As `varve partition recover --accept-loss`.
  void RecoverPartitions() {
    ExpectStuckPartitionsAreNamed();
    for (const Condition& condition : Doctor()) {
      if (condition.code != ConditionCode::kReplicasLost) continue;
      EXPECT_EQ(AcceptLoss(condition.topic, condition.partition), absl::OkStatus());
    }
  }

  std::vector<Condition> Doctor() {
    std::vector<Condition> all;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->node(i).has_broker()) continue;
      const auto reply = cluster_->Ask(i, kDescribeBrokerCall, v1::DescribeBrokerRequest());
      std::ranges::copy(ReadConditions(reply->conditions()), std::back_inserter(all));
    }
    // The histories have such topics on purpose.
    std::erase_if(all,
                  [](const Condition& each) { return each.code == ConditionCode::kTwoReplicas; });
    return all;
  }
  void AwaitHealthy() {
    for (int i = 0; i < 30 && !Doctor().empty(); ++i) Settle(1);
    for (const Condition& left : Doctor())
      FAIL() << InfoOf(left.code).name << " " << left.topic << "/" << left.partition << ": "
             << left.cause;
  }
  void ExpectStuckPartitionsAreNamed() {
    std::set<GroupId> named;
    for (const Condition& condition : Doctor())
      if (InfoOf(condition.code).severity == Severity::kCritical) named.insert(condition.group);
    for (const TopicRef& topic : before_) {
      for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
        if (named.contains(topic->partitions[i].group)) continue;
        if (!cluster_->LeaderOf(topic->name, i)) Settle(1);  // a transfer of the leadership
        EXPECT_TRUE(cluster_->LeaderOf(topic->name, i)) << topic->name << "/" << i;
      }
    }
  }

  void UseInternalPartitions() {
    SimQueueClient client(*cluster_, Leader());
    for (uint32_t i = 0; i < kQueuesPartitions; ++i) {
      ASSERT_NO_FATAL_FAILURE(client.Declare(NameIn(i)));
      ASSERT_EQ(client.Publish("", NameIn(i)), PublishOutcome::Kind::kStored);
      ASSERT_EQ(Open(NameIn(i)).status(), absl::OkStatus());
      CommitOffsetsRequest commit;
      commit.group = NameIn(i);
      commit.offsets.push_back({"a", {}, PartitionId(0), Offset(0), "", 0});
      ASSERT_EQ(AskAny(&Broker::groups, &GroupService::CommitOffsets, commit).status(),
                absl::OkStatus());
    }
  }
  // A partition has its old data exactly if one of its disks has survived.
  void ExpectRecovered() {
    ASSERT_NO_FATAL_FAILURE(AwaitHealthy());
    ASSERT_NO_FATAL_FAILURE(UseInternalPartitions());
    SimQueueClient client(*cluster_, Leader());
    for (const TopicRef& topic : before_) {
      for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
        SCOPED_TRACE(StrCat(topic->name, "/", i));
        const std::vector<NodeId> nodes = topic->partitions[i].nodes();
        const bool kept = std::any_of(nodes.begin(), nodes.end(),
                                      [&](NodeId node) { return !lost_.contains(node); });
        if (topic->name == kQueuesTopic) {
          const auto queue = client.Call(&QueueChannel::DescribeQueue, NameIn(i));
          EXPECT_EQ(queue.value().info.statistics().ready(), kept ? 2u : 1u);
        } else if (topic->name.starts_with('r')) {
          ASSERT_EQ(cluster_->Append(topic->name, i, "new").status(), absl::OkStatus());
          EXPECT_EQ(cluster_->ReadAll(topic->name, i).value().front(), kept ? "old" : "new");
        }
      }
    }
  }
  void Decommission(size_t i) {
    const auto request = DutyRequestOf({cluster_->node(i).id(), true});
    ASSERT_EQ(AskAny(&Broker::service, kSetBrokerDutyCall, request).status(), absl::OkStatus());
  }
  void ContinueFromLastBroker() {
    const size_t last = cluster_->size() - 1;
    for (size_t i = 0; i < last; ++i) LoseDisk(i);
    cluster_->node(last).Crash();
    RunRecoverTool(last, storage::LossScope::kOnlySurvivor);
    Settle(kSurvivorPatience / kSecond);
  }

  std::vector<TopicRef> before_;
  std::set<NodeId> lost_;
};

class RecoveryOfAnyClusterTest : public RecoveryTest, public testing::WithParamInterface<History> {
 protected:
  void SetUp() override { Build(GetParam()); }
};

INSTANTIATE_TEST_SUITE_P(Histories, RecoveryOfAnyClusterTest,
                         testing::Values(History{2, 2}, History{1, 3}, History{3, 5}));

// The first of two brokers is the only voter of the metadata, so its loss is that of the majority.
TEST_P(RecoveryOfAnyClusterTest, ABrokerIsReplacedUnderItsNodeId) {
  const size_t victim = cluster_->size() == 2 ? 1 : 0;
  LoseDisk(victim);
  Settle(5);
  ExpectStuckPartitionsAreNamed();
  cluster_->node(victim).Start();
  Settle(3);
  ASSERT_EQ(cluster_->node(0).broker().directory().identity().cluster,
            cluster_->node(1).broker().directory().identity().cluster);
  RecoverPartitions();
  ExpectRecovered();
}

TEST_P(RecoveryOfAnyClusterTest, ADeadBrokerIsDecommissioned) {
  LoseDisk(1);
  Settle(5);  // Two brokers that seem to get a third grow their topics to three replicas.
  cluster_->AddNode();
  Settle(4);
  Decommission(1);
  Settle(3);
  RecoverPartitions();
  ExpectRecovered();
}

TEST_P(RecoveryOfAnyClusterTest, TheOnlySurvivorRefillsTheOthers) {
  ContinueFromLastBroker();
  for (size_t i = 0; i + 1 < cluster_->size(); ++i) cluster_->node(i).Start();
  Settle(1);
  ExpectRecovered();
}

TEST_F(RecoveryTest, TheOnlySurvivorRefillsBrokersWithNewNodeIds) {
  Build({4, 4});
  ContinueFromLastBroker();
  for (int i = 0; i < 2; ++i) cluster_->AddNode();
  Settle(1);
  for (size_t i = 0; i < 3; ++i) Decommission(i);
  ExpectRecovered();
}

TEST_F(RecoveryTest, TwoOfFiveDisksAreLostAndThePowerFailsDuringTheRecovery) {
  Build({5, 5});
  for (size_t i = 0; i < 2; ++i) LoseDisk(i);
  Settle(4);
  for (size_t i = 0; i < 2; ++i) cluster_->node(i).Start();
  Settle(3);
  RecoverPartitions();
  for (size_t i = 0; i < 5; ++i) cluster_->node(i).Crash(/*power_loss=*/true);
  for (size_t i = 0; i < 5; ++i) cluster_->node(i).Start();
  Settle(4);
  ExpectRecovered();
}

// Seven brokers keep their controller. Nodes 1 and 2 survive of the five replicas of "t", and the
// parameter is the one that has missed a record.
class LaggingSurvivorTest : public RecoveryTest, public testing::WithParamInterface<size_t> {
 protected:
  void LoseMajority(std::vector<TopicSetting> settings) {
    cluster_ = std::make_unique<SimCluster>(41, 5);
    Settle(3);
    while (cluster_->size() < 7) cluster_->AddNode();
    Settle(3);
    auto request = CreationOf("t", 0, 0, settings);
    ControllerCall call = CallWith(request);
    AddAssignment({NodeId(1), NodeId(2), NodeId(5), NodeId(6), NodeId(7)}, &call);
    ASSERT_EQ(AskAny(&Broker::service, &BrokerService::CallController, call).status(),
              absl::OkStatus());
    ASSERT_TRUE(cluster_->Append("t", 0, "early").ok());
    Settle(1);
    cluster_->node(GetParam()).Stop();
    ASSERT_TRUE(cluster_->Append("t", 0, "late").ok());
    Settle(1);
    for (size_t i = 4; i < 7; ++i) LoseDisk(i);
    Settle(4);
    cluster_->node(GetParam()).Start();
    for (size_t i = 4; i < 7; ++i) cluster_->node(i).Start();
  }
  void ExpectBothRecords() {
    ASSERT_NO_FATAL_FAILURE(AwaitHealthy());
    EXPECT_THAT(cluster_->ReadAll("t", 0).value(), testing::ElementsAre("early", "late"));
  }
};

INSTANTIATE_TEST_SUITE_P(Survivors, LaggingSurvivorTest, testing::Values(0, 1));

TEST_P(LaggingSurvivorTest, TheDryRunShowsBothEndsAndTheRecoveryKeepsTheNewestLog) {
  ASSERT_NO_FATAL_FAILURE(LoseMajority({}));
  Settle(3);
  for (const std::string& end : {StrCat("node ", GetParam() + 1, " ends at offset 1 "),
                                 StrCat("node ", 2 - GetParam(), " ends at offset 2 ")})
    EXPECT_THAT(Doctor(), Contains(testing::Field(&Condition::cause, testing::HasSubstr(end))));
  RecoverPartitions();
  ExpectBothRecords();
}

TEST_P(LaggingSurvivorTest, AnUncleanElectionKeepsTheNewestLog) {
  ASSERT_NO_FATAL_FAILURE(LoseMajority({{"unclean.leader.election.enable", "true"}}));
  Settle(1);
  ExpectBothRecords();
}

TEST(SurvivorRankTest, TheTermCountsBeforeTheLengthAndAnUnknownEndIsAwaited) {
  const ReplicaEpoch epoch(1);
  LostReplicas lost{.survivors = {{{NodeId(1), epoch}}, {{NodeId(2), epoch}}}};
  const auto best = [&](std::optional<ReplicaEnd> second) {
    const std::optional first = ReplicaEnd{epoch, Term(2), Index(50)};
    RankSurvivors([&](NodeId node) { return node == NodeId(1) ? first : second; }, &lost);
    return lost.survivors.front().replica.node.value();
  };
  EXPECT_EQ(best(ReplicaEnd{epoch, Term(3), Index(20)}), 2u);
  EXPECT_EQ(best(ReplicaEnd{epoch, Term(2), Index(50), {}, false, /*damaged=*/true}), 1u);
  EXPECT_EQ(best(ReplicaEnd{epoch, Term(3), Index(60), {}, /*suspect=*/true}), 1u);
  EXPECT_EQ(best(ReplicaEnd{ReplicaEpoch(2), Term(3), Index(60)}), 1u);
  EXPECT_EQ(AwaitedSurvivor(lost), std::nullopt);
  best(std::nullopt);
  EXPECT_EQ(AwaitedSurvivor(lost), NodeId(2));
}

TEST_F(RecoveryTest, OnlyAPartitionThatIsLostForGoodIsGivenUp) {
  Start(3, {});
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 1).ok());
  ASSERT_TRUE(cluster_->Append("t", 0, "old").ok());
  EXPECT_EQ(ReasonOf(AcceptLoss("t", PartitionId(0))), Reason::INVALID_REQUEST);
  const size_t only = cluster_->LeaderOf("t", 0).value();
  for (int round = 0; round < 2; ++round) {
    const auto term = [&] {
      return cluster_->node(only).broker().cluster_view().LeaderOf(kFirstTopicGroup).value().term;
    };
    const Term before = term();
    LoseDisk(only);
    Settle(5);
    EXPECT_EQ(ReasonOf(AcceptLoss("t", PartitionId(0))), Reason::INVALID_REQUEST)
        << "it may return";
    cluster_->node(only).Start();
    Settle(5);
    EXPECT_FALSE(cluster_->LeaderOf("t", 0)) << "nobody has accepted the loss";
    EXPECT_EQ(AcceptLoss("t", PartitionId(0)), absl::OkStatus());
    ASSERT_NO_FATAL_FAILURE(AwaitHealthy());
    EXPECT_GT(term(), before) << "Kafka clients ignore an older leader epoch";
  }
}

TEST_F(RecoveryTest, AcceptingTheDamageOfASoleReplicaLeavesOtherBrokersAlone) {
  Start(3, {"a"});
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 1).ok());
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(cluster_->Append("t", 0, std::string(5000, 'x')).ok());
  Settle(12);
  const size_t only = cluster_->LeaderOf("t", 0).value();
  SimNode& node = cluster_->node(only);
  const GroupId group = node.broker().catalogue().FindGroup("t", PartitionId(0)).value();
  node.Stop();
  const std::string directory = "data/groups/" + storage::GroupDirectoryName(group);
  const auto files = node.disk().List(directory);
  for (const DirectoryEntry& file : files.value()) {
    if (!file.name.ends_with(".log")) continue;
    ASSERT_TRUE(node.disk().TruncateDurable(JoinPath(directory, file.name), 7000).ok());
  }
  ASSERT_NO_FATAL_FAILURE(RunRecoverTool(only, storage::LossScope::kSoleVoters));
  Settle(3);
  AwaitHealthy();
  for (const char* topic : {"a", "t"}) EXPECT_TRUE(cluster_->Append(topic, 0, "new").ok());
}

TEST_F(RecoveryTest, ATransactionWhoseCoordinatorWasLostIsReported) {
  Build({4, 4});
  const Catalogue& catalogue = cluster_->node(3).broker().catalogue();
  uint32_t lost = 0;
  while (catalogue.Find(kTransactionsTopic)->partitions.at(lost).MayBeOn(NodeId(4))) ++lost;
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 4).ok());
  const ProducerPair pair = Open(NameIn(lost)).value();
  ASSERT_EQ(Send(NameIn(lost), pair, "t", "open"), absl::OkStatus());
  Settle(1);
  ContinueFromLastBroker();
  ASSERT_TRUE(cluster_->Append("t", 0, "later").ok());
  EXPECT_TRUE(Committed("t").empty());
  const auto hangs = Contains(testing::Field(&Condition::code, ConditionCode::kTransactionHanging));
  EXPECT_THAT(Doctor(), Not(hangs));
  cluster_->node(3).StepWall(17 * 60'000LL);
  EXPECT_THAT(Doctor(), hangs);
  const AbortInPartitionRequest abort{"t", PartitionId(0), pair};
  ASSERT_TRUE(AskAny(&Broker::transactions, &TransactionService::AbortInPartition, abort).ok());
  EXPECT_THAT(Committed("t"), testing::ElementsAre("later"));
  EXPECT_THAT(Doctor(), Not(hangs));
}

TEST_F(RecoveryTest, AnAbsentBrokerHoldsBackTheLogOfAQueueOnlyWhileMostOfItIsLive) {
  Start(3, {});
  SimQueueClient client(*cluster_, 0);
  client.Declare(NameIn(0));
  Settle(2);
  cluster_->node(2).Crash();
  for (int i = 0; i < 36; ++i)
    ASSERT_EQ(client.Publish("", NameIn(0), std::string(1 << 20, 'x')),
              PublishOutcome::Kind::kStored);
  Settle(10);
  cluster_->OnReplica(0, kFirstQueuesPartition, [](Partition* replica) {
    EXPECT_GT(replica->log().Segments().size(), 1u);
    EXPECT_EQ(replica->core().compaction_floor(), Index{}) << "the broker would copy the backlog";
  });
  ASSERT_EQ(client.Call(&QueueChannel::PurgeQueue, NameIn(0)).value(), 36u);
  Settle(30);
  for (size_t i = 0; i < 2; ++i)
    cluster_->OnReplica(i, kFirstQueuesPartition, [](Partition* replica) {
      EXPECT_LT(replica->log().size_bytes(), 5u << 20);
    });
  cluster_->node(2).Start();
  Settle(3);
  AwaitHealthy();
}

}  // namespace
}  // namespace varve::server::recovery_procedures
