// Whether a broker may stop, what its maintenance waits for, and doctor's notes about replication.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

#include "client/cli/cluster/replication_notes.h"
#include "client/cli/cluster/stop_check.h"

namespace varve::cli {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// A healthy cluster, which the tests then damage.
class StopCheckTest : public testing::Test {
 protected:
  StopCheckTest() { Form(3); }

  void Form(uint32_t brokers) {
    now_ = {};
    std::vector<uint32_t> voters;
    for (uint32_t node = 1; node <= brokers; ++node) {
      BrokerStatus& broker = now_.cluster.brokers.emplace_back();
      broker.node = node;
      broker.state = "serving";
      broker.directory_state = "ok";
      for (uint32_t peer = 1; peer <= brokers; ++peer)
        if (peer != node) broker.peers.push_back({.node = peer, .live = true});
      voters.push_back(node);
      now_.members.push_back({.node = node, .rack = ""});
    }
    now_.metadata = Replicated("", voters);
  }
  // The first of `nodes` leads.
  static PartitionReport Replicated(const std::string& topic, const std::vector<uint32_t>& nodes) {
    PartitionReport report{.topic = topic};
    for (const uint32_t node : nodes) {
      const bool leads = node == nodes.front();
      report.replicas.push_back({.node = node,
                                 .role = leads ? "leader" : "follower",
                                 .term = 4,
                                 .serving = leads,
                                 .configuration_change = "none"});
      report.replicas.front().replicas.push_back({.node = node,
                                                  .membership = "voter",
                                                  .state = leads ? "leader" : "replicate",
                                                  .live = true,
                                                  .in_sync = true});
    }
    return report;
  }
  PartitionReport& AddTopic(const std::string& name, const std::vector<uint32_t>& nodes,
                            int min_insync = 1) {
    TopicDescription& topic = now_.topics.emplace_back();
    topic.name = name;
    topic.replication_factor = static_cast<uint32_t>(nodes.size());
    topic.partitions.push_back({.replica_nodes = nodes});
    topic.named_settings.push_back({"min.insync.replicas", std::to_string(min_insync)});
    if (name[0] != '@') {
      for (const uint32_t node : nodes) ++Node(node).replicas;
      ++Node(nodes.front()).leaders;
    }
    return now_.survey.partitions.emplace_back(Replicated(name, nodes));
  }
  BrokerStatus& Node(uint32_t node) { return now_.cluster.brokers[node - 1]; }
  static ReplicaStatus& Seen(PartitionReport& report, size_t i) {
    return report.replicas[0].replicas[i];
  }
  void Silence(uint32_t node, bool heard) {
    Node(node).status = Status({.reason = "UNAVAILABLE", .message = "refused"});
    for (BrokerStatus& broker : now_.cluster.brokers)
      for (PeerStatus& peer : broker.peers)
        if (peer.node == node) peer.live = heard;
  }
  static std::vector<std::string> Named(const std::vector<StopFinding>& findings) {
    std::vector<std::string> names;
    names.reserve(findings.size());
    for (const StopFinding& finding : findings)
      names.push_back(finding.code + " " + finding.subject);
    return names;
  }
  std::vector<std::string> Obstacles(uint32_t node) {
    return Named(CheckStop(now_, node).obstacles);
  }
  std::vector<std::string> Notes(uint32_t node) { return Named(CheckStop(now_, node).notes); }

  ClusterSnapshot now_;
};

TEST_F(StopCheckTest, UnrelatedWarningsDoNotMatter) {
  AddTopic("t", {1, 2, 3}, 2);
  now_.cluster.conditions.push_back({.code = "certificate_expiring", .node = 2});
  for (const uint32_t node : {1, 2, 3}) {
    EXPECT_THAT(Obstacles(node), IsEmpty());
    EXPECT_THAT(Notes(node), IsEmpty());
  }
}

TEST_F(StopCheckTest, OnlyTheFirstMaintenanceMayStop) {
  now_.maintenance = {{1, 8}, {2, 7}};
  EXPECT_THAT(Obstacles(2), IsEmpty());
  EXPECT_THAT(CheckStop(now_, 1).obstacles.at(0).cause,
              HasSubstr("node 2 went into maintenance first"));
  EXPECT_THAT(Obstacles(3), ElementsAre("no_majority metadata"));
  now_.maintenance = {{1, 0}, {2, 7}};
  for (const uint32_t node : {1, 2})
    EXPECT_THAT(Obstacles(node), ElementsAre("no_majority metadata"));
}

TEST_F(StopCheckTest, MaintenancesConflictOnlyWhereTooFewReplicasWouldRemain) {
  Form(5);
  AddTopic("t", {1, 3, 4});
  now_.maintenance = {{1, 1}, {2, 2}, {5, 3}};
  EXPECT_THAT(Obstacles(2), IsEmpty());
  EXPECT_THAT(Obstacles(5), ElementsAre("no_majority metadata"));
  AddTopic("strict", {1, 2, 3, 4, 5}, 4);
  EXPECT_THAT(Obstacles(2), ElementsAre("below_min_insync strict/0"));
}

TEST_F(StopCheckTest, MaintenancesConflictWhereAMoveBringsThemTogether) {
  Form(5);
  Seen(AddTopic("t", {3, 1, 4, 2}), 3).membership = "learner";
  now_.topics[0].partitions[0].replica_nodes = {3, 1, 2};
  for (const auto& [first, second] : {std::pair(1u, 2u), std::pair(2u, 1u)}) {
    now_.maintenance = {{first, 1}, {second, 2}};
    EXPECT_THAT(Obstacles(first), IsEmpty());
    EXPECT_THAT(Obstacles(second), ElementsAre("no_majority t/0"));
  }
  now_.maintenance = {{4, 1}, {2, 2}};
  EXPECT_THAT(Obstacles(2), IsEmpty()) << "node 2 replaces node 4";
}

TEST_F(StopCheckTest, OnlyAVoterThatBothSidesConfirmCounts) {
  const std::vector<std::function<void(PartitionReport&)>> flaws = {
      [](PartitionReport& p) { Seen(p, 2).in_sync = false; },
      [](PartitionReport& p) { Seen(p, 2).state = "probe"; },
      [](PartitionReport& p) { Seen(p, 2).state = "install"; },
      [](PartitionReport& p) { Seen(p, 2).lag_bytes = uint64_t{1} << 30; },
      [](PartitionReport& p) { Seen(p, 2).membership = "learner"; },
      [](PartitionReport& p) { p.replicas[2].role = "suspect"; },
      [](PartitionReport& p) { p.replicas[2].epoch = 9; },
      [](PartitionReport& p) { p.replicas[2].term = 5; },
      [](PartitionReport& p) { p.replicas.pop_back(); }};
  for (size_t i = 0; i < flaws.size(); ++i) {
    Form(3);
    flaws[i](AddTopic("@queues", {1, 2, 3}));
    EXPECT_THAT(Obstacles(2), ElementsAre("no_majority @queues/0")) << i;
    EXPECT_THAT(Obstacles(3), IsEmpty()) << i;
  }
}

TEST_F(StopCheckTest, AnotherBrokerThatDoesNotServeProtectsTheMetadata) {
  const std::vector<std::function<void()>> flaws = {
      [this] { Silence(3, true); }, [this] { Node(3).state = "stopping"; },
      [this] { Node(3).directory_state = "full"; },
      [this] { now_.survey.unanswered.push_back(Node(3)); }};
  for (const auto& flaw : flaws) {
    Form(3);
    flaw();
    ASSERT_THAT(Obstacles(1), ElementsAre("no_majority metadata"));
    EXPECT_THAT(CheckStop(now_, 1).obstacles[0].cause, HasSubstr("node 3"));
  }
}

TEST_F(StopCheckTest, ASilentBrokerIsDownOnlyIfEnoughOthersSaySo) {
  Silence(3, true);
  EXPECT_THAT(Obstacles(3), ElementsAre("no_answer node 3"));
  Silence(3, false);
  EXPECT_THAT(Obstacles(3), IsEmpty());
  EXPECT_TRUE(CheckStop(now_, 3).down);
  Silence(2, false);
  EXPECT_THAT(Obstacles(3), ElementsAre("no_answer node 3"));
}

TEST_F(StopCheckTest, ASuspendedBrokerCanBeRestartedAndCanWitness) {
  Node(3).state = "starting";
  EXPECT_THAT(Obstacles(3), IsEmpty());
  Form(2);
  Node(1).state = "starting";
  Silence(2, false);
  EXPECT_TRUE(CheckStop(now_, 2).down);
  EXPECT_FALSE(CheckStop(now_, 1).down);
}

TEST_F(StopCheckTest, TheOnlyBrokerThatReachesBothEndsOfACutLinkMustStay) {
  const std::vector<std::function<void()>> cuts = {
      [this] { Node(1).conditions.push_back({.code = "link_relayed", .node = 2}); },
      [this] { Node(2).peers.front().live = false; }};
  for (const auto& cut : cuts) {
    Form(3);
    cut();
    EXPECT_THAT(Obstacles(3), ElementsAre("only_relay node 3"));
    EXPECT_THAT(Obstacles(1), IsEmpty());
    Form(5);
    cut();
    Silence(5, false);
    EXPECT_THAT(Obstacles(3), IsEmpty()) << "node 4 can relay";
    Node(4).conditions.push_back({.code = "link_relayed", .node = 1});
    EXPECT_THAT(Obstacles(3), ElementsAre("only_relay node 3", "only_relay node 3"));
  }
}

TEST_F(StopCheckTest, OnlyTheBrokersOwnPartitionsMatter) {
  Form(5);
  AddTopic("leaderless", {2, 3, 4}).replicas[0].role = "candidate";
  AddTopic("joint", {2, 3, 4}).replicas[0].configuration_change = "joint";
  Silence(5, false);
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Obstacles(3), ElementsAre("leaderless leaderless/0", "changing_voters joint/0"));
}

TEST_F(StopCheckTest, FullDisksBlockOnlyTheStopThatWouldEndWritesOrReads) {
  PartitionReport& report = AddTopic("t", {1, 2, 3}, 2);
  Node(3).directory_state = "full";
  EXPECT_THAT(Obstacles(2), ElementsAre("no_majority metadata", "no_majority t/0"));
  EXPECT_THAT(Obstacles(3), IsEmpty());
  for (const uint32_t full : {2, 1}) {
    Node(full).directory_state = "full";
    for (const uint32_t node : {1, 2, 3}) EXPECT_THAT(Obstacles(node), IsEmpty()) << node;
  }
  Seen(report, 2).in_sync = false;
  EXPECT_THAT(Obstacles(2), ElementsAre("no_majority t/0"));
  EXPECT_THAT(Obstacles(3), IsEmpty());
}

TEST_F(StopCheckTest, APartitionThatCannotElectALeaderBlocksNoStop) {
  Form(5);
  PartitionReport& report = AddTopic("t", {1, 4, 5});
  report.replicas[0].role = "candidate";
  report.replicas.resize(1);
  Silence(4, false);
  Silence(5, true);
  EXPECT_THAT(Obstacles(1), testing::Contains("leaderless t/0")) << "node 5 may vote";
  Silence(5, false);
  EXPECT_THAT(Obstacles(1), ElementsAre("no_majority metadata"));
  EXPECT_THAT(Notes(1), ElementsAre("already_unavailable t/0"));

  Form(3);
  AddTopic("lost", {2, 1}).replicas = {{.node = 1, .role = "candidate"}};
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Notes(1), ElementsAre("already_unavailable lost/0"));
}

TEST_F(StopCheckTest, TheLastRunningBrokerCanStop) {
  now_.metadata.replicas[0].role = "candidate";
  Silence(2, false);
  EXPECT_THAT(Obstacles(1), ElementsAre("leaderless metadata"));
  Silence(3, false);
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Notes(1), ElementsAre("already_unavailable metadata"));
  Node(1).state = "starting";
  Node(1).replicas = 7;
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Notes(1), ElementsAre("already_unavailable node 1"));
}

TEST_F(StopCheckTest, TwoOfFiveBrokersCannotElectAControllerUnlessOnlyThreeVote) {
  Form(5);
  now_.metadata.replicas[0].role = "candidate";
  for (const uint32_t node : {4, 5}) Silence(node, false);
  EXPECT_THAT(Obstacles(1), ElementsAre("leaderless metadata"));
  Silence(3, false);
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Notes(1), ElementsAre("already_unavailable metadata"));

  const auto place = [this](std::string_view racks) {
    for (size_t i = 0; i < racks.size(); ++i) now_.members[i].rack = racks.substr(i, 1);
  };
  place("abccc");
  EXPECT_THAT(Obstacles(1), ElementsAre("leaderless metadata"));
  for (const char* racks : {"abbcc", "aabbb"}) {
    place(racks);
    EXPECT_THAT(Obstacles(1), IsEmpty()) << racks;
  }
  now_.members[4].leaving = true;
  EXPECT_THAT(Obstacles(1), ElementsAre("leaderless metadata"));
}

TEST_F(StopCheckTest, ABriefOutageOfTheOthersDoesNotLetTheLastBrokerStop) {
  now_.metadata.replicas[0].role = "candidate";
  Silence(2, false);
  Silence(3, false);
  PeerStatus& stalled = *std::ranges::find(Node(1).peers, 2u, &PeerStatus::node);
  stalled.heard = true;
  for (const char* state : {"serving", "starting"}) {
    Node(1).state = state;
    stalled.silent_ms = 10'000;
    EXPECT_THAT(Obstacles(1), testing::Not(IsEmpty())) << state;
    stalled.silent_ms = 30'000;
    EXPECT_THAT(Obstacles(1), IsEmpty()) << state;
  }
}

TEST_F(StopCheckTest, WritesThatFailAlreadyBlockNoStop) {
  Form(5);
  PartitionReport& report = AddTopic("t", {1, 2, 3, 4, 5}, 4);
  Seen(report, 3).in_sync = Seen(report, 4).in_sync = false;
  EXPECT_THAT(Obstacles(5), IsEmpty());
  EXPECT_THAT(Notes(5), ElementsAre("already_unavailable t/0"));
  EXPECT_THAT(Obstacles(1), ElementsAre("no_majority t/0"));
}

TEST_F(StopCheckTest, HiddenTopicsAreObstacles) {
  AddTopic("secret", {1, 2, 3});
  now_.topics.clear();
  now_.survey.partitions.clear();
  EXPECT_THAT(Obstacles(1), ElementsAre("hidden_replicas node 1"));
}

TEST_F(StopCheckTest, MinInsyncReplicasCountsAboveTheMajority) {
  Form(5);
  Seen(AddTopic("t", {1, 2, 3, 4, 5}, 4), 4).in_sync = false;
  EXPECT_THAT(Obstacles(1), ElementsAre("below_min_insync t/0"));
  EXPECT_THAT(Obstacles(5), IsEmpty());
}

TEST_F(StopCheckTest, WhatCanNeverOutlastTheStopIsANote) {
  AddTopic("one", {1});
  AddTopic("two", {2, 1});
  PartitionReport& strict = AddTopic("strict", {1, 2, 3}, 3);
  EXPECT_THAT(Obstacles(1), IsEmpty());
  EXPECT_THAT(Notes(1), ElementsAre("few_replicas one/0", "few_replicas two/0",
                                    "all_replicas_required strict/0"));
  Seen(strict, 2).in_sync = false;
  EXPECT_THAT(Obstacles(1), ElementsAre("no_majority strict/0"));
  for (const uint32_t brokers : {1, 2}) {
    Form(brokers);
    AddTopic("@groups", {1});
    EXPECT_THAT(Obstacles(1), IsEmpty());
    EXPECT_THAT(Notes(1), ElementsAre("few_replicas metadata", "few_replicas @groups/0"));
  }
}

TEST_F(StopCheckTest, TooFewReplicasForTheMomentAreAnObstacle) {
  now_.metadata = Replicated("", {1});
  AddTopic("@groups", {1});
  AddTopic("assigned", {1});
  now_.topics.back().partitions[0].replica_nodes = {1, 2, 3};
  AddTopic("promised", {1});
  now_.cluster.conditions.push_back({.code = "below_default_replication", .topic = "promised"});
  EXPECT_THAT(Obstacles(1), ElementsAre("no_majority metadata", "no_majority @groups/0",
                                        "no_majority assigned/0", "no_majority promised/0"));
}

TEST_F(StopCheckTest, MaintenanceWaitsOnlyForLeadershipsThatCanMove) {
  AddTopic("alone", {2});
  AddTopic("resting", {2, 3});
  AddTopic("movable", {2, 1, 3});
  Seen(AddTopic("behind", {1, 2, 3}), 1).in_sync = false;
  const MaintenanceWork work = CheckMaintenance(now_, 2, {2, 3});
  EXPECT_TRUE(work.known);
  EXPECT_EQ(work.movable, 1);
  EXPECT_EQ(work.staying, 2);
  EXPECT_EQ(work.unsynced, 1);
  Node(2).leaders += 5;
  EXPECT_EQ(CheckMaintenance(now_, 2, {2, 3}).movable, 6) << "hidden topics count";
  Silence(2, true);
  EXPECT_FALSE(CheckMaintenance(now_, 2, {2}).known);
}

TEST_F(StopCheckTest, DoctorNotesFragileTopicsThatNoConditionReports) {
  AddTopic("reported", {1});
  now_.cluster.conditions.push_back({.code = "single_replica", .topic = "reported"});
  AddTopic("safe", {1, 2, 3}, 2);
  EXPECT_THAT(ReplicationNotes(now_.cluster, now_.topics), IsEmpty());
  for (int i = 0; i < 100; ++i) AddTopic("t" + std::to_string(i), {1});
  AddTopic("strict", {1, 2, 3}, 3);
  EXPECT_THAT(ReplicationNotes(now_.cluster, now_.topics),
              ElementsAre(HasSubstr("\"t4\" and 95 more have one replica"),
                          HasSubstr("topic \"strict\" has a min.insync.replicas")));
  now_.cluster.brokers.pop_back();
  EXPECT_THAT(ReplicationNotes(now_.cluster, now_.topics), IsEmpty());
}

TEST_F(StopCheckTest, DoctorSaysWhenItCannotSeeTheMachines) {
  now_.cluster.controller_node = 1;
  now_.cluster.feature_level = 11;
  EXPECT_THAT(UnknownMachinesNote(now_.cluster).value_or(""), HasSubstr("cannot tell"));
  now_.cluster.feature_level = 12;
  EXPECT_FALSE(UnknownMachinesNote(now_.cluster));
  now_.cluster.feature_level = 11;
  now_.cluster.brokers.resize(1);
  EXPECT_FALSE(UnknownMachinesNote(now_.cluster));
}

}  // namespace
}  // namespace varve::cli
