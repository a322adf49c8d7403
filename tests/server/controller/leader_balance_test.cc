#include "server/controller/leader_balance.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/env/random.h"
#include "server/cluster/catalogue.h"
#include "server/controller/traffic_balance.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

constexpr NodeId kOld{1}, kNew{2};
constexpr GroupId kOne{70'001}, kTwo{70'002};

// Two partitions on two brokers, both led by the first.
class LeaderBalancerTest : public testing::Test {
 protected:
  LeaderBalancerTest() {
    for (const NodeId node : {kOld, kNew}) {
      BrokerInfo broker;
      broker.node = node;
      view.PutBroker(broker);
      view.SetLive(node, true);
    }
    for (const GroupId group : {kOne, kTwo}) view.NoteLeader(group, kOld, Term{1});
  }
  // `leaving`: a third replica of each partition has not gone yet.
  void PutTopic(bool leaving, Index revision) {
    auto topic = std::make_shared<TopicEntry>();
    topic->name = "orders";
    for (const GroupId group : {kOne, kTwo}) {
      PartitionPlacement& placement = topic->partitions.emplace_back();
      placement.group = group;
      for (const NodeId node : {kOld, kNew})
        placement.replicas.push_back({{node, ReplicaEpoch{1}}, ReplicaEpoch{1}});
      if (leaving) placement.leaving.push_back({{NodeId{3}, ReplicaEpoch{1}}, ReplicaEpoch{1}});
    }
    catalogue.BeginChange();
    catalogue.Put(topic);
    catalogue.EndChange(revision);
  }
  // The old broker leads all of them.
  void PutLargeTopic(uint64_t partitions) {
    auto topic = std::make_shared<TopicEntry>();
    topic->name = "large";
    for (uint64_t i = 0; i < partitions; ++i) {
      PartitionPlacement& placement = topic->partitions.emplace_back();
      placement.group = GroupId{100 + i};
      for (const NodeId node : {kOld, kNew})
        placement.replicas.push_back({{node, ReplicaEpoch{1}}, ReplicaEpoch{1}});
      view.NoteLeader(placement.group, kOld, Term{1});
    }
    catalogue.BeginChange();
    catalogue.Put(topic);
    catalogue.EndChange(Index{5});
  }
  size_t MovesWithin(Nanos time) {
    moves.clear();
    for (const MonoTime end = scheduler.Now() + time; scheduler.Now() < end;) {
      scheduler.RunFor(100 * kMillisecond);
      balancer.Review();
    }
    return moves.size();
  }

  SimScheduler scheduler{1};
  Catalogue catalogue;
  ClusterView view;
  std::vector<LeaderMove> moves;
  std::unique_ptr<Executor> shard = scheduler.NewExecutor("shard");
  LeaderBalancer balancer{catalogue, view, scheduler.clock(), *shard,
                          [this](GroupId group, NodeId to) {
                            moves.push_back({group, to});
                            view.NoteLeader(group, to, Term{2});
                          }};
};

TEST_F(LeaderBalancerTest, HandsOverWhenLeadersHaveStayedForAWhile) {
  PutTopic(false, Index{5});
  EXPECT_EQ(MovesWithin(2 * kSecond), 0u);
  EXPECT_EQ(MovesWithin(10 * kSecond), 1u);
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u);
}

class FailingBrokerTest : public LeaderBalancerTest {
 protected:
  static constexpr NodeId kThird{3};

  FailingBrokerTest() {
    view.PutBroker({.node = kThird});
    view.SetLive(kThird, true);
    PutTopic(false, Index{5});
  }
  void GiveAllTo(NodeId node) {
    for (const GroupId group : {kOne, kTwo}) {
      view.ForgetLeader(group, view.LeaderOf(group)->node);
      view.NoteLeader(group, node, Term{1});
    }
  }
  void Stall(const std::vector<NodeId>& nodes) {
    MovesWithin(6 * kSecond);
    for (const NodeId node : nodes) view.SetLive(node, false, scheduler.Now());
    GiveAllTo(kOld);
    MovesWithin(kSecond);
    for (const NodeId node : nodes) view.SetLive(node, true, scheduler.Now());
  }
  int SecondsUntilItLeadsAfter(const std::vector<NodeId>& stalled) {
    Stall(stalled);
    int seconds = 1;
    while (MovesWithin(kSecond) == 0 && seconds < 2000) ++seconds;
    return seconds;
  }
};

TEST_F(FailingBrokerTest, WaitsLongerEachTimeUntilItHasBeenWell) {
  for (const int wait : {4, 30, 60, 120, 240, 480, 960, 960})
    EXPECT_EQ(SecondsUntilItLeadsAfter({kNew}), wait);
  MovesWithin(FailureHistory::kMemory);
  EXPECT_EQ(SecondsUntilItLeadsAfter({kNew}), 4);
}

TEST_F(FailingBrokerTest, AnObserverThatMissesTheMajorityBlamesNobody) {
  for (int i = 0; i < 3; ++i) EXPECT_EQ(SecondsUntilItLeadsAfter({kNew, kThird}), 4);
}

TEST_F(FailingBrokerTest, IsNamedUntilMaintenanceEndsItsWait) {
  for (int i = 0; i < 2; ++i) Stall({kNew});
  std::vector<Condition> notes;
  balancer.AddConditions(&notes);
  ASSERT_EQ(notes.size(), 1u);
  EXPECT_EQ(notes[0].node, kNew);
  view.SetMaintenance(kNew, true);
  for (int i = 0; i < 2; ++i) Stall({kNew});
  view.SetMaintenance(kNew, false);
  EXPECT_EQ(MovesWithin(5 * kSecond), 1u);
}

TEST_F(FailingBrokerTest, LeadsOnlyWhereNoOtherCan) {
  for (int i = 0; i < 3; ++i) Stall({kNew});
  GiveAllTo(kNew);
  MovesWithin(5 * kSecond);
  EXPECT_EQ(moves, (std::vector<LeaderMove>{{kOne, kOld}, {kTwo, kOld}}));
  GiveAllTo(kOld);
  view.SetMaintenance(kOld, true);
  MovesWithin(15 * kSecond);
  EXPECT_EQ(moves, (std::vector<LeaderMove>{{kOne, kNew}, {kTwo, kNew}}));
}

TEST_F(LeaderBalancerTest, HandsOverTwoAtATime) {
  PutLargeTopic(100);
  size_t all = 0;
  for (int review = 0; review < 200; ++review) {
    const size_t now = MovesWithin(100 * kMillisecond);
    EXPECT_LE(now, 2u);
    all += now;
  }
  EXPECT_EQ(all, 50u);
}

TEST_F(LeaderBalancerTest, ALargeRoundTakesFortyReviews) {
  PutLargeTopic(4000);
  while (MovesWithin(100 * kMillisecond) == 0) ASSERT_LT(scheduler.Now(), MonoTime{10 * kSecond});
  EXPECT_EQ(MovesWithin(3900 * kMillisecond), 2000u - 50);
}

TEST_F(LeaderBalancerTest, ABrokerInMaintenanceGivesUpAllLeadersAndGetsThemBack) {
  PutLargeTopic(10);
  view.SetMaintenance(kOld, true);
  EXPECT_EQ(MovesWithin(10 * kSecond), 10u);
  view.SetMaintenance(kOld, false);
  catalogue.EndChange(Index{6});
  EXPECT_EQ(MovesWithin(kSecond), 5u);
  EXPECT_THAT(moves, testing::Each(testing::Field(&LeaderMove::to, kOld)));
}

TEST_F(LeaderBalancerTest, BusyPartitionsFollowTheirTrafficOnceItIsReliable) {
  PutLargeTopic(4);
  const TrafficRates rates = {
      {GroupId{100}, 3e6}, {GroupId{101}, 1e6}, {GroupId{102}, 1e6}, {GroupId{103}, 1e6}};
  balancer.SetTraffic(rates, /*reliable=*/false);
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u);
  balancer.SetTraffic(rates, /*reliable=*/true);
  ASSERT_EQ(MovesWithin(10 * kSecond), 1u);
  EXPECT_EQ(moves[0], (LeaderMove{GroupId{100}, kNew}));
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u) << "the uneven count is no reason to move";
}

std::vector<LeaderMove> TrafficMoves(
    const std::vector<std::pair<uint32_t, double>>& leaders_and_rates) {
  const std::vector nodes = {NodeId{1}, NodeId{2}, NodeId{3}};
  std::vector<BusyPartition> partitions;
  for (const auto& [leader, rate] : leaders_and_rates)
    partitions.push_back({{GroupId{partitions.size()}, NodeId{leader}, nodes}, rate});
  Slicer at_once;
  return BalanceTraffic(at_once, partitions, {{nodes[0], 0}, {nodes[1], 0}, {nodes[2], 0}}).Take();
}

TEST(BalanceTrafficTest, SmallDifferencesAndADominantPartitionMoveNothing) {
  EXPECT_THAT(TrafficMoves({{1, 100}, {1, 12}, {2, 100}, {3, 88}}), testing::IsEmpty());
  EXPECT_THAT(TrafficMoves({{1, 1000}, {2, 10}, {3, 10}}), testing::IsEmpty());
  EXPECT_THAT(TrafficMoves({{1, 101}, {1, 100}, {2, 99}, {3, 98}}), testing::IsEmpty());
}

TEST(BalanceTrafficTest, ABrokerMakesRoomForALargePartition) {
  EXPECT_THAT(
      TrafficMoves({{1, 65}, {1, 65}, {2, 45}, {2, 20}, {2, 20}, {3, 45}, {3, 20}, {3, 20}}),
      testing::Contains(testing::Field(&LeaderMove::group, testing::Le(GroupId{1}))));
}

// Another controller has spread the leaders meanwhile, in a way of its own.
// The topic is so large that a round pauses after reading its leaders.
class SlicedRoundTest : public LeaderBalancerTest {
 protected:
  static constexpr uint64_t kHalf = kWorkPerSlice / 3;

  void SetUp() override { PutLargeTopic(2 * kHalf); }
  void StartRound() {
    for (int i = 0; i < 50 && !balancer.computing(); ++i) MovesWithin(100 * kMillisecond);
    ASSERT_TRUE(balancer.computing());
  }
};

TEST_F(SlicedRoundTest, ALeaderThatChangesBetweenSlicesCausesAnotherRound) {
  for (uint64_t i = 0; i < kHalf; ++i) view.NoteLeader(GroupId{100 + i}, kNew, Term{2});
  StartRound();
  view.NoteLeader(GroupId{100}, kOld, Term{3});
  balancer.Review();
  EXPECT_GT(MovesWithin(4 * kSecond), 0u);
}

TEST_F(SlicedRoundTest, ABrokerThatFailsBetweenSlicesGetsNoLeader) {
  StartRound();
  view.SetLive(kNew, false);
  balancer.Review();
  EXPECT_EQ(MovesWithin(4 * kSecond), 0u);
}

TEST_F(LeaderBalancerTest, ARoundDoesNotGoOnAfterABreak) {
  PutLargeTopic(20);
  while (MovesWithin(100 * kMillisecond) == 0) ASSERT_LT(scheduler.Now(), MonoTime{10 * kSecond});
  for (uint64_t i = 0; i < 20; ++i)
    view.NoteLeader(GroupId{100 + i}, i % 2 == 0 ? kOld : kNew, Term{3});
  scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u);
}

// The end of a move changes no leader.
TEST_F(LeaderBalancerTest, LooksAgainWhenReplicasHaveMoved) {
  PutTopic(true, Index{5});
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u) << "a moving partition keeps its leader";
  PutTopic(false, Index{6});
  EXPECT_EQ(MovesWithin(10 * kSecond), 1u);
}

TEST_F(LeaderBalancerTest, WaitsForQuietOnlyBrieflyWhileReplicasMove) {
  const auto moves_amid_changes = [this](uint64_t term) {
    size_t all = 0;
    for (uint64_t i = 0; i < 10; ++i) {
      view.NoteLeader(GroupId{99}, i % 2 == 0 ? kOld : kNew, Term{term + i});
      all += MovesWithin(kSecond);
    }
    return all;
  };
  PutLargeTopic(20);
  EXPECT_EQ(moves_amid_changes(1), 0u);
  auto topic = std::make_shared<TopicEntry>(*catalogue.Find("large"));
  topic->partitions[0].leaving.push_back({{NodeId{3}, ReplicaEpoch{1}}, ReplicaEpoch{1}});
  catalogue.Put(topic);
  EXPECT_EQ(moves_amid_changes(11), 10u) << "the moving partition counts for its leader";
}

// The controller's own replica missed a leader for a while, which went on leading.
TEST_F(LeaderBalancerTest, LooksAgainWhenALeaderIsNoLongerInDoubt) {
  PutTopic(false, Index{5});
  view.DoubtLeader(kTwo, kOld, true);
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u);
  view.NoteLeader(kTwo, kOld, Term{1});
  EXPECT_EQ(MovesWithin(10 * kSecond), 1u);
}

TEST_F(LeaderBalancerTest, LooksAgainAtAnEvenTopicWhenALeaderOrABrokerChanges) {
  PutTopic(false, Index{5});
  view.SetLive(kNew, false);
  EXPECT_EQ(MovesWithin(10 * kSecond), 0u);
  view.SetLive(kNew, true);
  ASSERT_EQ(MovesWithin(10 * kSecond), 1u);
  view.NoteLeader(moves[0].group, kOld, Term{3});
  EXPECT_GE(MovesWithin(10 * kSecond), 1u);
}

// Broker 1 may relieve itself with either of its partitions; with the first one, broker 2 would
// have to hand over through broker 3.
TEST(BalanceTopicTest, MovesNoLeaderInVain) {
  const std::vector<LedPartition> partitions = {
      {GroupId{0}, NodeId{1}, {NodeId{1}, NodeId{4}}},
      {GroupId{1}, NodeId{1}, {NodeId{1}, NodeId{5}}},
      {GroupId{2}, NodeId{2}, {NodeId{2}, NodeId{4}}},
      {GroupId{3}, NodeId{2}, {NodeId{2}, NodeId{3}}},
      {GroupId{4}, NodeId{3}, {NodeId{3}, NodeId{5}}},
  };
  const std::set<NodeId> live = {NodeId{1}, NodeId{2}, NodeId{3}, NodeId{4}, NodeId{5}};
  EXPECT_THAT(
      BalanceTopic(partitions, live),
      testing::ElementsAre(LeaderMove{GroupId{1}, NodeId{5}}, LeaderMove{GroupId{2}, NodeId{4}}));
}

// Its partitions have the groups 0, 1 and so on.
struct DrawnTopic {
  std::vector<LedPartition> partitions;
  std::set<NodeId> live;
};

DrawnTopic DrawTopic(Random& random) {
  DrawnTopic topic;
  std::vector<NodeId> brokers;
  for (uint64_t left = 2 + random.Below(5); left > 0; --left) {
    brokers.emplace_back(static_cast<uint32_t>(left));
    if (!random.OneIn(5)) topic.live.insert(brokers.back());
  }
  const uint64_t count = 1 + random.Below(12);
  for (uint64_t i = 0; i < count; ++i) {
    for (size_t k = brokers.size(); k > 1; --k) std::swap(brokers[k - 1], brokers[random.Below(k)]);
    const size_t replicas = 1 + random.Below(std::min<size_t>(brokers.size(), 5));
    const std::vector<NodeId> nodes(brokers.begin(), brokers.begin() + replicas);
    // Lopsided, as after restarts.
    const NodeId leader =
        random.OneIn(3) ? nodes[0] : *std::min_element(nodes.begin(), nodes.end());
    topic.partitions.push_back({GroupId{i}, leader, nodes});
  }
  return topic;
}

// How many leaders have to move until the sum of the squares of their counts is as small as it can
// be: by looking at all ways to lead the partitions, those with equal counts at once.
size_t FewestMoves(const DrawnTopic& topic) {
  using Counts = std::vector<size_t>;  // by node
  std::map<Counts, size_t> moves = {{Counts(7), 0}};
  for (const LedPartition& partition : topic.partitions) {
    if (!topic.live.contains(partition.leader)) continue;
    std::map<Counts, size_t> next;
    for (const auto& [counts, before] : moves) {
      for (const NodeId node : partition.nodes) {
        if (!topic.live.contains(node)) continue;
        Counts led = counts;
        ++led[node.value()];
        const size_t sum = before + (node == partition.leader ? 0 : 1);
        size_t& fewest = next.try_emplace(std::move(led), sum).first->second;
        fewest = std::min(fewest, sum);
      }
    }
    moves = std::move(next);
  }
  std::pair<size_t, size_t> best = {SIZE_MAX, 0};  // squares and moves
  for (const auto& [counts, sum] : moves) {
    size_t squares = 0;
    for (const size_t led : counts) squares += led * led;
    best = std::min(best, {squares, sum});
  }
  return best.second;
}

// Half of the hand-overs fail, or are left for another round. No circles: each of the others leaves
// one less to do.
void BalanceInRounds(Random& random) {
  DrawnTopic topic = DrawTopic(random);
  size_t left = FewestMoves(topic);
  while (true) {
    const std::vector<LeaderMove> moves = BalanceTopic(topic.partitions, topic.live);
    ASSERT_EQ(moves.size(), left);
    if (moves.empty()) break;
    for (const LeaderMove& move : moves) {
      LedPartition& partition = topic.partitions[move.group.value()];
      ASSERT_THAT(partition.nodes, testing::Contains(move.to));
      ASSERT_TRUE(topic.live.contains(move.to));
      if (random.OneIn(2)) continue;
      partition.leader = move.to;
      --left;
    }
  }
  EXPECT_EQ(FewestMoves(topic), 0u);
}

TEST(BalanceTopicTest, ReachesTheMostEvenSpreadWithTheFewestMoves) {
  const char* given = std::getenv("VARVE_SEED");
  const uint64_t first = given == nullptr ? 1 : std::strtoull(given, nullptr, 10);
  for (uint64_t seed = first; seed < first + 200; ++seed) {
    SCOPED_TRACE("VARVE_SEED=" + std::to_string(seed));
    BalanceInRounds(*SeededRandom(seed));
    if (testing::Test::HasFailure()) return;
  }
}

}  // namespace
}  // namespace varve::server
