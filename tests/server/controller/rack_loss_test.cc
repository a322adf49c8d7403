// What the loss of a rack stops, and what the conditions say of it beforehand.
#include <string_view>

#include "server/cluster/catalogue.h"
#include "server/cluster/rack_conditions.h"
#include "server/controller/entity_values.h"
#include "tests/server/controller/operated_cluster.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class RackLossTest : public OperatedClusterTest {
 protected:
  // The cluster forms without racks, as an existing one did. Each letter is one broker's rack.
  void StartIn(std::string_view racks) {
    Start(racks.size());
    for (size_t i = 0; i < racks.size(); ++i) {
      cluster_->node(i).MoveToRack(std::string(1, racks[i]));
      Restart(i);
    }
  }

  // Each letter is one broker's machine, ? is one without a name, and a space is an unknown one.
  std::vector<std::string> OnMachines(std::string_view machines,
                                      const std::vector<uint32_t>& voters,
                                      GroupId group = kMetadataGroup) {
    Broker& broker = cluster_->node(ControllerIndex()).broker();
    ClusterView view;
    for (BrokerInfo each : broker.cluster_view().brokers()) {
      if (const char name = machines.at(each.node.value() - 1); name != ' ') each.machine = name;
      if (each.machine == "?") each.machine = "0f8fad5b-d9cb-469f-a165-70867728950e";
      view.PutBroker(each);
    }
    Configuration members;
    for (const uint32_t node : voters) members.voters.push_back({NodeId(node), ReplicaEpoch(1)});
    std::vector<Condition> found;
    AddRackConditions(group, members, broker.catalogue(), view, &found);
    std::vector<std::string> causes;
    for (const Condition& condition : found)
      if (condition.code == ConditionCode::kEssentialMachine) causes.push_back(condition.cause);
    return causes;
  }
};

TEST_F(RackLossTest, AnExistingClusterComesToOutlastItsLargeRack) {
  StartIn("aaabc");
  ASSERT_TRUE(cluster_->CreateTopic("t", 3, 3).ok());
  EXPECT_THAT(Causes(ConditionCode::kEssentialRack), IsEmpty());
  for (size_t i = 0; i < 3; ++i) cluster_->Isolate(i);
  Pass(30);
  for (size_t i = 0; i < 3; ++i) cluster_->node(i).Crash();
  for (uint32_t i = 0; i < 3; ++i)
    EXPECT_EQ(cluster_->Append("t", i, "x").status(), absl::OkStatus());
  EXPECT_EQ(cluster_->CreateTopic("later", 1, 1).status(), absl::OkStatus());
}

TEST_F(RackLossTest, AMajorityInOneRackIsAWarning) {
  StartIn("aaabc");
  ASSERT_TRUE(cluster_->CreateTopic("five", 2, 5).ok());
  ASSERT_TRUE(cluster_->CreateTopic("four", 1, 4).ok());
  ASSERT_TRUE(cluster_->CreateTopic("one", 1, 1).ok());
  EXPECT_THAT(Causes(ConditionCode::kEssentialRack),
              testing::UnorderedElementsAre(HasSubstr("rack \"a\" holds 3 of 5 replicas"),
                                            HasSubstr("rack \"a\" holds 2 of 4 replicas")));

  Configuration crowded;
  for (const uint32_t node : {1u, 2u, 4u})
    crowded.voters.push_back({NodeId(node), ReplicaEpoch(1)});
  Broker& broker = cluster_->node(ControllerIndex()).broker();
  for (const GroupId group : {kMetadataGroup, broker.catalogue().FindGroup("one", {}).value()}) {
    std::vector<Condition> found;
    AddRackConditions(group, crowded, broker.catalogue(), broker.cluster_view(), &found);
    EXPECT_THAT(found.at(0).cause, HasSubstr("rack \"a\" holds 2 of 3"));
  }
}

TEST_F(RackLossTest, MinInsyncReplicasCounts) {
  StartIn("aabbc");
  ASSERT_TRUE(cluster_->CreateTopic("t", 1, 5).ok());
  EXPECT_THAT(Causes(ConditionCode::kEssentialRack), IsEmpty());
  auto alter = AlterationOf("t", {{"min.insync.replicas", "4"}});
  ASSERT_TRUE(Ask(kAlterTopicCall, alter).ok());
  EXPECT_THAT(Causes(ConditionCode::kEssentialRack), ElementsAre(HasSubstr("a write needs 4")));
}

TEST_F(RackLossTest, WithTwoRacksANoteSaysWhatEachLossStops) {
  StartIn("aab");
  ASSERT_TRUE(cluster_->CreateTopic("t", 2, 3).ok());
  EXPECT_THAT(Causes(ConditionCode::kEssentialRack), IsEmpty());
  EXPECT_THAT(Causes(ConditionCode::kTwoRacks),
              ElementsAre("the loss of rack \"a\" would stop the whole cluster; the loss of rack "
                          "\"b\" would stop 0 of 2 partitions"));
}

TEST_F(RackLossTest, AMajorityOnOneNamedMachineIsAWarning) {
  Start(3);
  ASSERT_TRUE(cluster_->CreateTopic("t", 2, 3).ok());
  EXPECT_THAT(OnMachines("aba", {1, 2, 3}),
              ElementsAre("nodes 1, 3 run together, and the loss of machine \"a\" would stop the "
                          "whole cluster"));
  EXPECT_THAT(OnMachines("aaa", {1, 2, 3}), ElementsAre(HasSubstr("nodes 1, 2, 3 run together")));
  EXPECT_THAT(OnMachines("??a", {1, 2, 3}), ElementsAre(HasSubstr("nodes 1, 2 run together")));
  for (const char* quiet : {"abc", "???", "?? ", "   "})
    EXPECT_THAT(OnMachines(quiet, {1, 2, 3}), IsEmpty()) << quiet;
}

TEST_F(RackLossTest, ASharedMachineMattersOnlyIfSomethingDependsOnIt) {
  Start(4);
  ASSERT_TRUE(cluster_->CreateTopic("one", 4, 1).ok());
  const GroupId moving =
      cluster_->node(ControllerIndex()).broker().catalogue().FindGroup("one", {}).value();
  EXPECT_THAT(OnMachines("aabc", {1, 3, 4}), IsEmpty());
  EXPECT_THAT(OnMachines("aabc", {1, 2, 4}, moving),
              ElementsAre(HasSubstr("machine \"a\" holds 2 of 3 replicas")));
  ASSERT_TRUE(cluster_->CreateTopic("four", 1, 4).ok());
  EXPECT_THAT(OnMachines("aabc", {1, 3, 4}), ElementsAre(HasSubstr("3 of 5 partitions")));
}

TEST(BrokerMachineTest, TheStoredValueOfLevel12IsRead) {
  const auto record = ReadBrokerValue(NodeId(2),
                                      "\x0a\x10"
                                      "0123456789abcdef\x48\x0c\x82\x01\x06node-7");
  ASSERT_TRUE(record.ok()) << record.status();
  EXPECT_EQ(record->info.machine, "node-7");
}

}  // namespace

}  // namespace varve::server
