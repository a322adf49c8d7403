// The events of a simulated cluster name the true reasons.
#include <gtest/gtest.h>

#include "server/cluster/event_history.h"
#include "tests/support/recorded_events.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

class EventReasonsTest : public ::testing::Test {
 protected:
  using Reasons = std::set<std::string>;

  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    ASSERT_TRUE(cluster.CreateTopic("t", 3, 3).ok());
    Pass(30);
    leader = cluster.LeaderOf("t", 0).value();
  }
  static SimNodeOptions Observed(EventSink& sink) {
    SimNodeOptions options;
    options.event_log = &sink;
    return options;
  }
  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      for (size_t n = 0; n < cluster.size(); ++n)
        if (cluster.node(n).ready()) cluster.node(n).broker().NoteConditions();
      cluster.scheduler.RunFor(kSecond);
    }
  }
  Reasons Why(std::string_view name, std::string_view topic = "t") {
    Reasons found;
    for (const Event& event : events.Named(name))
      if (event.subject.name == topic) found.insert(event.reason);
    return found;
  }
  void Limit(const std::string& setting, const std::string& value) {
    auto request = AlterationOf("old", {{setting, value}});
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kAlterTopicCall, request).ok());
    Pass(5);
  }

  RecordedEvents events;
  SimCluster cluster{1, 3, Observed(events)};
  size_t leader = 0;
};

TEST_F(EventReasonsTest, AnIdleClusterMakesNone) {
  EXPECT_EQ(Why("leader_elected"), Reasons{"the log is new"});
  std::vector<uint64_t> cursors(3);
  for (size_t n = 0; n < 3; ++n) cursors[n] = cluster.node(n).broker().events().Read({}).cursor;
  Pass(400);
  for (size_t n = 0; n < 3; ++n) {
    const EventPage page = cluster.node(n).broker().events().Read({.after = cursors[n]});
    EXPECT_TRUE(page.events.empty()) << page.events[0].kind->name;
  }
}

TEST_F(EventReasonsTest, ABrokerIsCutOffAndReturns) {
  cluster.Isolate(*cluster.Controller());
  Pass(30);
  const std::string silent = "the previous leader's broker stopped answering";
  EXPECT_EQ(Why("leader_elected"), (Reasons{"the log is new", silent}));
  EXPECT_EQ(events.Named("controller_elected").back().reason, silent);
  EXPECT_EQ(Why("leader_resigned"),
            Reasons{"a majority of the replicas stopped answering or storing entries"});
  EXPECT_EQ(events.Named("broker_silent").size(), 4u);
  EXPECT_EQ(Why("broker_suspended", ""), Reasons{"it cannot reach a majority of the cluster"});
  EXPECT_FALSE(Why("condition_began").empty());
  cluster.network.Heal();
  Pass(60);
  EXPECT_EQ(events.Named("broker_returned").size(), 4u);
  EXPECT_EQ(events.Named("broker_resumed").size(), 1u);
  EXPECT_TRUE(Why("leader_resigned").contains("the controller balances the leaders"));
  EXPECT_FALSE(Why("condition_ended").empty());
}

TEST_F(EventReasonsTest, ABrokerStops) {
  cluster.node(leader).Stop();
  Pass(2);
  EXPECT_EQ(Why("leader_resigned"), Reasons{"the broker is stopping"});
  EXPECT_EQ(Why("leader_elected"), (Reasons{"the log is new", "the previous leader handed over"}));
}

TEST_F(EventReasonsTest, ACleanStopCausesNoWarningUntilTheBrokerIsOverdue) {
  const size_t warnings = events.Named("condition_began").size();
  cluster.node(leader).Stop();
  Pass(170);
  EXPECT_EQ(Why("broker_silent", ""), Reasons{"it announced a clean stop"});
  EXPECT_FALSE(Why("planned_condition_began").empty());
  EXPECT_EQ(events.Named("condition_began").size(), warnings);
  Pass(20);
  EXPECT_TRUE(Why("condition_began", "").contains("a broker of the cluster does not respond"));
  EXPECT_FALSE(Why("condition_began").empty());
}

TEST_F(EventReasonsTest, AnOperatorTransfersALeader) {
  const auto request = TransferRequestOf("t", PartitionId{0}, cluster.node((leader + 1) % 3).id());
  ASSERT_TRUE(cluster.Ask(leader, kTransferLeaderCall, request).ok());
  Pass(1);
  EXPECT_EQ(Why("leader_resigned"), Reasons{"an operator requested a transfer"});
}

TEST_F(EventReasonsTest, ABrokerEntersMaintenance) {
  auto request = DutyRequestOf({.node = cluster.node(leader).id(), .maintenance = true});
  ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kSetBrokerDutyCall, request).ok());
  Pass(30);
  EXPECT_EQ(Why("leader_resigned"), Reasons{"the broker is in maintenance"});
  const size_t warnings = events.Named("condition_began").size();
  cluster.node(leader).Stop();
  Pass(200);
  EXPECT_FALSE(Why("planned_condition_began").empty());
  EXPECT_EQ(events.Named("condition_began").size(), warnings);
  request.set_maintenance(false);
  ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kSetBrokerDutyCall, request).ok());
  Pass(10);
  EXPECT_FALSE(Why("condition_began").empty()) << "the broker's absence is no longer planned";
}

TEST_F(EventReasonsTest, AWipedBrokerGetsNewReplicas) {
  cluster.node(leader).Crash();
  cluster.node(leader).Wipe();
  Pass(5);
  cluster.node(leader).Start();
  Pass(60);
  EXPECT_EQ(Why("replica_removed"), Reasons{"a new replica on the same broker replaces it"});
  EXPECT_EQ(Why("replica_added").size(), 1u);
  EXPECT_EQ(Why("replica_promoted").size(), 1u);
}

TEST_F(EventReasonsTest, RetentionNamesItsLimitAndTheOffsets) {
  cluster.MakeSegments("old", 30);
  Limit("retention.bytes", "65536");
  EXPECT_EQ(Why("retention_deleted", "old"), Reasons{"the partition exceeds retention.bytes"});
  Limit("retention.ms", "1000");
  const std::vector<Event> deleted = events.Named("retention_deleted");
  ASSERT_GE(deleted.size(), 2u);
  EXPECT_EQ(deleted.back().reason, "they are older than retention.ms");
  EXPECT_EQ(deleted.front().details.at(0).value, "0");
  EXPECT_EQ(deleted.back().details.at(1).value, "29");
}

}  // namespace
}  // namespace varve::server
