#include "server/cluster/planned_restarts.h"

#include <gtest/gtest.h>

#include "server/cluster/cluster_view.h"

namespace varve::server {
namespace {

class PlannedRestartsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (uint32_t id = 1; id <= 3; ++id) {
      BrokerInfo broker;
      broker.node = NodeId{id};
      view.PutBroker(broker);
      view.SetLive(broker.node, true, now);
    }
  }
  void Restart(bool announced, Nanos downtime = 10 * kSecond) {
    now = now + 10 * kSecond;
    if (announced) view.NotePhase(peer, ProcessPhase::kStopping, now);
    view.SetLive(peer, false, now);
    now = now + downtime;
    view.SetLive(peer, true, now);
    view.NotePhase(peer, ProcessPhase::kStarting, now);
    view.NotePhase(peer, ProcessPhase::kRunning, now);
  }
  bool Waits() const { return view.LeadershipHolds(now).contains(peer); }

  const NodeId peer{2};
  MonoTime now = MonoTime{} + kSecond;
  ClusterView view;
};

TEST_F(PlannedRestartsTest, ACleanRestartNeitherCountsAsAFailureNorErasesOne) {
  Restart(/*announced=*/false);
  Restart(/*announced=*/true);
  Restart(/*announced=*/true);
  EXPECT_FALSE(Waits());
  Restart(/*announced=*/false);
  EXPECT_TRUE(Waits());
}

TEST_F(PlannedRestartsTest, ALateReturnCountsAsAFailure) {
  Restart(/*announced=*/false);
  Restart(/*announced=*/true, PlannedRestarts::kGrace);
  EXPECT_TRUE(Waits());
  EXPECT_EQ(view.RestartStageOf(peer, now), RestartStage::kNone);
}

TEST_F(PlannedRestartsTest, ACrashAfterTheReturnIsNotExcused) {
  Restart(/*announced=*/true);
  EXPECT_EQ(view.RestartStageOf(peer, now), RestartStage::kReturned);
  view.SetLive(peer, false, now);
  EXPECT_EQ(view.RestartStageOf(peer, now), RestartStage::kNone);
}

TEST_F(PlannedRestartsTest, AStopOrStartThatHangsDoesNotExtendTheTime) {
  view.NotePhase(peer, ProcessPhase::kStopping, now);
  view.NotePhase(peer, ProcessPhase::kStopping, now + kSecond);
  view.NotePhase(peer, ProcessPhase::kStarting, now + 2 * kSecond);
  EXPECT_EQ(view.RestartStageOf(peer, now + 3 * kSecond), RestartStage::kAway);
  EXPECT_EQ(view.RestartStageOf(peer, now + PlannedRestarts::kGrace), RestartStage::kNone);
}

}  // namespace
}  // namespace varve::server
