// The order of maintenances, and operators' requests that arrive together.
#include <map>

#include "tests/server/controller/operated_cluster.h"

namespace varve::server {
namespace {

using testing::ElementsAre;

class MaintenanceOrderTest : public OperatedClusterTest {
 protected:
  static DutyArguments Maintenance(uint32_t node, bool on) {
    return {.node = NodeId(node), .maintenance = on};
  }
  // Returns how many of the requests succeeded.
  size_t AskAtOnce(const std::vector<DutyArguments>& requests) {
    size_t answered = 0, succeeded = 0;
    BrokerService& service = cluster_->node(ControllerIndex()).broker().service();
    for (const DutyArguments& request : requests) {
      (service.*kSetBrokerDutyCall)(cluster_->Context(), DutyRequestOf(request),
                                    [&](const auto& reply) {
                                      ++answered;
                                      succeeded += reply.ok() ? 1 : 0;
                                    });
    }
    EXPECT_TRUE(
        cluster_->scheduler.RunUntil([&] { return answered == requests.size(); }, 20 * kSecond));
    Pass(4);
    return succeeded;
  }
  // The nodes in maintenance, the first one first.
  std::vector<uint32_t> Order() {
    const auto reply = Ask(kGetClusterCall, ClusterFromController());
    std::map<uint64_t, uint32_t> by_order;
    for (const v1::Broker& broker : reply.value().brokers())
      if (broker.maintenance_order() != 0) by_order[broker.maintenance_order()] = broker.node();
    std::vector<uint32_t> nodes;
    nodes.reserve(by_order.size());
    for (const auto& [order, node] : by_order) nodes.push_back(node);
    return nodes;
  }
};

TEST_F(MaintenanceOrderTest, OutlastsRepetitionsAndControllers) {
  Start(3);
  ASSERT_EQ(AskAtOnce({Maintenance(3, true), Maintenance(2, true)}), 2u);
  EXPECT_THAT(Order(), ElementsAre(3, 2));
  ASSERT_EQ(AskAtOnce({Maintenance(3, true)}), 1u);
  EXPECT_EQ(Reasons("maintenance_started").size(), 2u);
  for (size_t i = 0; i < 3; ++i) {
    cluster_->node(i).MoveToRack(StrCat("rack", i));  // This rewrites the broker's record.
    Restart(i);
    EXPECT_THAT(Order(), ElementsAre(3, 2));
  }
  ASSERT_EQ(AskAtOnce({Maintenance(3, false), Maintenance(3, true)}), 2u);
  EXPECT_THAT(Order(), ElementsAre(2, 3));
}

TEST_F(MaintenanceOrderTest, OnlyAControllerWithAMajorityAnswers) {
  Start(3);
  const size_t controller = ControllerIndex();
  const auto request = ClusterFromController();
  EXPECT_EQ(ReasonOf(cluster_->Ask((controller + 1) % 3, kGetClusterCall, request).status()),
            Reason::NOT_LEADER);
  cluster_->Isolate(controller);
  EXPECT_FALSE(cluster_->Ask(controller, kGetClusterCall, request).ok());
}

TEST_F(MaintenanceOrderTest, OfTwoDecommissionsAtOnceOnlyThePossibleOneIsRecorded) {
  Start(4);
  ASSERT_TRUE(cluster_->CreateTopic("t", 4, 3).ok());
  EXPECT_EQ(AskAtOnce({{.node = NodeId(3), .leave = true}, {.node = NodeId(4), .leave = true}}),
            1u);
  EXPECT_EQ(Reasons("decommission_started").size(), 1u);
  Pass(20);
  EXPECT_EQ(Reasons("broker_left").size(), 1u);
}

}  // namespace

}  // namespace varve::server
