// What the controller answers and does when the cluster changes between the slices of a plan.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"
#include "server/controller/slicer.h"
#include "tests/sim/scale/lone_controller.h"
#include "tests/support/server/admin_calls.h"

namespace varve::scalesim {
namespace {

// Four brokers with a balanced topic whose plan takes several slices.
class SlicedPlanTest : public testing::Test {
 protected:
  static constexpr uint32_t kPartitions = server::kWorkPerSlice;

  static server::BrokerInfo InfoOf(uint32_t node) {
    server::BrokerInfo info{.node = NodeId(node), .peer_address = StrCat("peer", node)};
    info.directory.bytes[0] = static_cast<uint8_t>(node);
    return info;
  }
  void SetLive(uint32_t node, bool live) { lone.view().SetLive(NodeId(node), live, lone.Now()); }
  void Join(uint32_t node) {
    SetLive(node, true);
    lone.Post([node](server::Controller& controller) {
      controller.Join({InfoOf(node)}, [](const auto& epoch) { EXPECT_TRUE(epoch.ok()); });
    });
  }
  void Create(const std::string& name, uint32_t partitions) {
    lone.Post([=](server::Controller& controller) {
      controller.Execute(std::make_shared<server::ControllerCall>(
                             server::CallWith(server::CreationOf(name, partitions, 2))),
                         [](const auto&) {});
    });
  }
  void ReportSpace(uint32_t node) {
    const server::LoadReport report{NodeId(node), lone.view().FindBroker(NodeId(node))->directory,
                                    1ULL << 40,   1ULL << 40,
                                    true,         true};
    lone.Post([report](server::Controller& controller) {
      controller.TakeReports({{}, report}, [](const auto& reply) { EXPECT_TRUE(reply.ok()); });
    });
  }
  void SetUp() override {
    for (const uint32_t node : {2, 3, 4}) Join(node);
    lone.RunFor(kSecond);
    for (const uint32_t node : {1, 2, 3, 4}) ReportSpace(node);
    Create("t", kPartitions);
    while (!lone.catalogue().Find("t") && lone.Now() < deadline) lone.RunFor(kMillisecond);
    const server::TopicRef topic = lone.catalogue().Find("t");
    ASSERT_NE(topic, nullptr);
    for (const server::PartitionPlacement& placement : topic->partitions)
      lone.view().NoteLeader(placement.group, std::ranges::min(placement.nodes()), Term(1));
    lone.RunFor(4 * kSecond);
  }
  // Returns after the first slice of any plan that the request needs.
  void Ask() {
    answer.reset();
    lone.Post([this](server::Controller& controller) {
      controller.Rebalance(server::RebalanceRequestOf({.dry_run = true}),
                           [this](auto reply) { answer = std::move(reply); });
    });
    lone.RunFor(kMillisecond);
  }
  bool Waiting() {
    lone.RunFor(2 * kMillisecond);
    return !answer && lone.Now() < deadline;
  }

  std::optional<absl::StatusOr<v1::RebalanceReply>> answer;
  LoneController lone{InfoOf(1), {.dead_after = kSecond}, {}};
  const MonoTime deadline = lone.Now() + 15 * kSecond;
};

TEST_F(SlicedPlanTest, ARequestWaitsForThePlanAndTheNextOneReusesIt) {
  Ask();
  ASSERT_FALSE(answer);
  lone.RunFor(kSecond);
  ASSERT_TRUE(answer && answer->ok());
  EXPECT_EQ((*answer)->planned_moves(), 0u);
  EXPECT_THAT((*answer)->obstacles(), testing::IsEmpty());
  Ask();
  EXPECT_TRUE(answer);
}

TEST_F(SlicedPlanTest, APlanThatMissedANewBrokerDoesNotShowBalance) {
  Ask();
  Join(5);
  lone.RunFor(kSecond);
  ASSERT_TRUE(answer && answer->ok());
  ASSERT_EQ((*answer)->brokers().size(), 5);
  EXPECT_GT((*answer)->planned_moves() + (*answer)->obstacles().size(), 0u);
}

TEST_F(SlicedPlanTest, ARequestIsAnsweredWhileTopicsKeepComing) {
  Ask();
  for (int i = 0; i < 100 && Waiting(); ++i) Create(StrCat("new", i), 4);
  EXPECT_TRUE(answer && answer->ok());
  EXPECT_GT(lone.catalogue().size(), 1u);
}

TEST_F(SlicedPlanTest, AControllerThatStopsFailsTheRequest) {
  Ask();
  lone.Replace();
  lone.RunFor(kSecond);
  EXPECT_TRUE(answer && !answer->ok());
}

TEST_F(SlicedPlanTest, ADeadBrokerThatReturnsDuringThePlanKeepsItsReplicas) {
  SetLive(4, false);
  lone.RunFor(2 * kSecond);
  Ask();
  ASSERT_FALSE(answer);
  SetLive(4, true);
  ReportSpace(4);
  lone.RunFor(5 * kSecond);
  EXPECT_THAT(lone.catalogue().MovingGroups(), testing::IsEmpty());
}

TEST_F(SlicedPlanTest, RepairsStartWhileTopicsAndRequestsKeepComing) {
  SetLive(4, false);
  lone.RunFor(2900 * kMillisecond);
  for (int i = 0; i < 100 && lone.catalogue().MovingGroups().empty(); ++i) {
    Create(StrCat("new", i), 1);
    Ask();
    lone.RunFor(15 * kMillisecond);
  }
  EXPECT_FALSE(lone.catalogue().MovingGroups().empty());
}

}  // namespace
}  // namespace varve::scalesim
