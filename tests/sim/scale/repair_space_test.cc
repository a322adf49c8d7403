// Repairs on large disks that are beyond the limit for moves.
#include <gtest/gtest.h>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"
#include "tests/sim/scale/lone_controller.h"
#include "tests/support/server/admin_calls.h"

namespace varve::scalesim {
namespace {

// Four brokers with disks of 72 GiB. Ten partitions are on nodes 1 to 3, and node 4 has none.
class RepairSpaceTest : public testing::Test {
 protected:
  static constexpr uint64_t kOneMiB = 1 << 20;

  static server::BrokerInfo InfoOf(uint32_t node) {
    server::BrokerInfo info{.node = NodeId(node), .peer_address = StrCat("peer", node)};
    info.directory.bytes[0] = static_cast<uint8_t>(node);
    return info;
  }
  void Join(uint32_t node) {
    lone.view().SetLive(NodeId(node), true, lone.Now());
    lone.view().NoteRunningLevel(NodeId(node), server::kMaxFeatureLevel);
    lone.Post([node](server::Controller& controller) {
      controller.Join({InfoOf(node)}, [](const auto& epoch) { EXPECT_TRUE(epoch.ok()); });
    });
    lone.RunFor(kSecond);
  }
  void SetUp() override {
    for (const uint32_t node : {2, 3}) Join(node);
    lone.Post([](server::Controller& controller) {
      controller.Execute(std::make_shared<server::ControllerCall>(
                             server::CallWith(server::CreationOf("t", 10, 3))),
                         [](const auto&) {});
    });
    lone.RunFor(kSecond);
    ASSERT_NE(lone.catalogue().Find("t"), nullptr);
    for (const server::PartitionPlacement& placement : lone.catalogue().Find("t")->partitions)
      lone.view().NoteLeader(placement.group, NodeId(1), Term(1));
    Join(4);
  }
  void ReportSpace(uint64_t replica_mib, uint64_t free_mib) {
    for (const uint32_t node : {1, 2, 3, 4}) {
      server::LoadReport report{NodeId(node),
                                lone.view().FindBroker(NodeId(node))->directory,
                                kOneMiB * 72 * 1024,
                                free_mib * kOneMiB,
                                true,
                                true};
      for (const server::PartitionPlacement& placement : lone.catalogue().Find("t")->partitions)
        if (node != 4) report.replicas.push_back({placement.group, replica_mib * kOneMiB});
      lone.Post([report](server::Controller& controller) {
        controller.TakeReports({{}, report}, [](const auto& reply) { EXPECT_TRUE(reply.ok()); });
      });
    }
    lone.RunFor(10 * kSecond);
    EXPECT_EQ(lone.catalogue().CountReplicas(NodeId(4)), 0u) << "balancing keeps the limit";
  }
  uint64_t RebuiltReplicas() {
    lone.view().SetLive(NodeId(3), false, lone.Now());
    lone.RunFor(60 * kSecond);
    return lone.catalogue().CountReplicas(NodeId(4));
  }

  LoneController lone{InfoOf(1), {.dead_after = 5 * kSecond, .moves_per_broker = 10}, {}};
};

TEST_F(RepairSpaceTest, SmallRepairsPassTheLimitAndAreNotTakenBack) {
  ReportSpace(1, 3000);
  EXPECT_EQ(RebuiltReplicas(), 10u);
  EXPECT_EQ(lone.catalogue().Find("t")->partitions[0].OnNode(NodeId(3)), nullptr);
}

TEST_F(RepairSpaceTest, AllRepairsTogetherTakeATenthOfTheFreeSpace) {
  ReportSpace(200, 7000);
  EXPECT_EQ(RebuiltReplicas(), 3u);
}

TEST_F(RepairSpaceTest, RepairsStayClearOfThePointWhereWritesStop) {
  ReportSpace(1, 514);
  EXPECT_EQ(RebuiltReplicas(), 2u);
}

TEST_F(RepairSpaceTest, AnOperatorsLimitHasNoException) {
  ReportSpace(1, 7000);
  lone.Post([](server::Controller& controller) {
    controller.Rebalance(server::RebalanceRequestOf({.max_disk_use = 85}),
                         [](const auto& reply) { EXPECT_TRUE(reply.ok()); });
  });
  EXPECT_EQ(RebuiltReplicas(), 0u);
}

}  // namespace

}  // namespace varve::scalesim
