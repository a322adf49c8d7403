// A node id has one live data directory (docs/operations/scale-and-replace.md, "A retired data
// directory").
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::broker_registration {
namespace {

// The parameter is the feature level. Below level 10, the metadata lists no retired directories.
class RetiredDirectoryTest : public testing::Test {
 protected:
  void SetUp() override {
    Settle();
    ASSERT_TRUE(cluster.CreateTopic("t", 3, 3).ok());
  }
  void Settle() {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(4 * kSecond);
  }
  SimVolume Boot(SimVolume volume) {
    third.Crash();
    SimVolume former = third.SwapVolume(std::move(volume));
    third.Start();
    return former;
  }
  // Returns the disk that the node had.
  SimVolume BootEmpty() {
    SimVolume former = Boot({});
    Settle();
    return former;
  }
  DirectoryId Registered() {
    return cluster.node(0).broker().cluster_view().FindBroker(third.id()).value().directory;
  }
  void ExpectExitWithoutDisturbance(SimVolume volume, SimVolume* former) {
    const DirectoryId registered = Registered();
    third.Crash();
    cluster.scheduler.RunFor(3 * kSecond);
    *former = Boot(std::move(volume));
    bool was_live = false;
    cluster.scheduler.RunUntil(
        [&] {
          was_live |= cluster.node(0).broker().cluster_view().IsLive(third.id());
          return !third.exit_cause().ok();
        },
        20 * kSecond);
    EXPECT_EQ(ReasonOf(third.exit_cause()), Reason::FOREIGN_DIRECTORY);
    EXPECT_FALSE(third.ready());
    EXPECT_FALSE(was_live);
    EXPECT_EQ(Registered(), registered);
  }

  SimCluster cluster{53, 3};
  SimNode& third = cluster.node(2);
};

TEST_F(RetiredDirectoryTest, EveryFormerDirectoryExitsAndThePresentOneStillServes) {
  SimVolume first = BootEmpty();
  SimVolume second = BootEmpty();
  SimVolume present, unused;
  ExpectExitWithoutDisturbance(std::move(first), &present);
  ExpectExitWithoutDisturbance(std::move(second), &unused);
  Boot(std::move(present));
  Settle();
  EXPECT_EQ(third.exit_cause(), absl::OkStatus());
  cluster.node(1).Crash();
  for (uint32_t i = 0; i < 3; ++i) EXPECT_TRUE(cluster.Append("t", i, "x").ok());
}

TEST_F(RetiredDirectoryTest, ABrokerThatMissedAReplacementAcceptsIt) {
  for (int i = 0; i < 2; ++i) cluster.AddNode();
  Settle();
  cluster.node(1).Crash();
  BootEmpty();
  cluster.node(1).Start();
  Settle();
  EXPECT_EQ(third.exit_cause(), absl::OkStatus());
  EXPECT_TRUE(cluster.node(1).broker().cluster_view().IsLive(third.id()));
}

using ListedDirectoryTest = RetiredDirectoryTest;
TEST_F(ListedDirectoryTest, ItExitsEvenWithoutAController) {
  SimVolume first = BootEmpty();
  cluster.node(1).Crash();
  SimVolume present;
  ExpectExitWithoutDisturbance(std::move(first), &present);
}

TEST_F(ListedDirectoryTest, ItCannotTakeThePlaceOfADecommissionedSuccessor) {
  SimVolume first = BootEmpty();
  cluster.AddNode();
  Settle();
  const auto leave = DutyRequestOf({third.id(), true});
  ASSERT_TRUE(cluster.Ask(cluster.Controller().value(), kSetBrokerDutyCall, leave).ok());
  const ClusterView& view = cluster.node(0).broker().cluster_view();
  ASSERT_TRUE(
      cluster.scheduler.RunUntil([&] { return !view.FindBroker(third.id()); }, 60 * kSecond));
  Boot(std::move(first));
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(ReasonOf(third.exit_cause()), Reason::FOREIGN_DIRECTORY);
  EXPECT_FALSE(view.FindBroker(third.id()));
}

}  // namespace
}  // namespace varve::server::broker_registration
