#include "server/controller/rebalance_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "common/env/random.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

std::vector<NodeId> NodeIds(const std::vector<uint32_t>& numbers) {
  return {numbers.begin(), numbers.end()};
}

// An assignment, and the plans that are applied to it.
class RebalancePlanTest : public testing::Test {
 protected:
  void AddBroker(const std::string& rack = "") {
    const NodeId node(static_cast<uint32_t>(brokers.records.size() + 1));
    brokers.records[node].info.rack = rack;
    brokers.records[node].metadata_epoch = ReplicaEpoch(1);
    brokers.live.insert(node);
    brokers.racks.Add(node, rack);
  }
  void AddBrokers(const std::vector<std::string>& racks) {
    for (const std::string& rack : racks) AddBroker(rack);
  }
  void Kill(uint32_t node) {
    brokers.live.erase(NodeId(node));
    dead.emplace(node);
  }
  TopicEntry& AddTopic(const std::vector<std::vector<uint32_t>>& assignment) {
    topics.push_back(std::make_shared<TopicEntry>());
    topics.back()->name = StrCat("t", topics.size());
    for (const std::vector<uint32_t>& nodes : assignment) {
      PartitionPlacement placement;
      placement.group = GroupId(++last_group);
      for (const NodeId node : NodeIds(nodes))
        placement.replicas.push_back({{node, ReplicaEpoch(1)}, ReplicaEpoch(1)});
      placement.last_epoch = ReplicaEpoch(1);
      placement.founders = placement.goal();
      topics.back()->partitions.push_back(placement);
    }
    return *topics.back();
  }
  // Gives the brokers, from 1, disks of these capacities. Each partition has `bytes` unless `sizes`
  // says otherwise.
  void SetDisks(std::vector<int64_t> each, int64_t bytes) {
    capacities = std::move(each);
    brokers.size_of = [this, bytes](GroupId group) {
      return sizes.contains(group) ? sizes[group] : bytes;
    };
  }
  // By node, from 1.
  std::vector<int64_t> Bytes() const {
    std::vector<int64_t> bytes(brokers.records.size());
    for (const auto& topic : topics)
      for (const PartitionPlacement& placement : topic->partitions)
        for (const NodeId node : placement.nodes())
          bytes[node.value() - 1] += brokers.size_of(placement.group);
    return bytes;
  }
  void LookAtDisks() {
    brokers.disks = {};
    const std::vector<int64_t> bytes = Bytes();
    for (uint32_t i = 0; i < capacities.size(); ++i)
      brokers.disks.Put(NodeId(i + 1),
                        {capacities[i], DiskLimit(capacities[i], capacities[i], kDefaultMaxDiskUse),
                         bytes[i], bytes[i]},
                        brokers.live.contains(NodeId(i + 1)));
  }
  std::vector<PlannedMove> Plan() { return WholePlan().moves; }
  RebalancePlan WholePlan() {
    LookAtDisks();
    Slicer at_once;
    return PlanRebalance(at_once, {topics.begin(), topics.end()}, brokers, dead,
                         [this](GroupId group) -> std::optional<NodeId> {
                           if (leaderless.contains(group)) return std::nullopt;
                           for (const auto& topic : topics)
                             for (const PartitionPlacement& placement : topic->partitions)
                               if (placement.group == group)
                                 return placement.replicas.front().replica.node;
                           return std::nullopt;
                         })
        .Take();
  }
  // Returns the number of replicas that are copied.
  size_t Apply(const std::vector<PlannedMove>& moves) {
    size_t copied = 0;
    for (const PlannedMove& move : moves) {
      for (const auto& topic : topics) {
        for (PartitionPlacement& placement : topic->partitions) {
          if (placement.group != move.group) continue;
          EXPECT_EQ(placement.nodes(), move.from);
          placement = WithReplicasOn(placement, move.to, brokers);
          copied += std::exchange(placement.leaving, {}).size();
        }
      }
    }
    return copied;
  }
  // By node, from 1.
  std::vector<int> Counts(const TopicEntry* only = nullptr) const {
    std::vector<int> counts(brokers.records.size());
    for (const auto& topic : topics)
      for (const PartitionPlacement& placement : topic->partitions)
        for (const NodeId node : placement.nodes())
          if (only == nullptr || only == topic.get()) ++counts[node.value() - 1];
    return counts;
  }
  void DrawCluster(Random& random) {
    const uint64_t racks = random.Below(5), count = 3 + random.Below(8);
    for (uint64_t i = 0; i < count; ++i) AddBroker(racks == 0 ? "" : StrCat(random.Below(racks)));
    std::vector<uint32_t> nodes(1 + random.Below(count));
    for (uint32_t i = 0; i < nodes.size(); ++i) nodes[i] = i + 1;
    for (uint64_t left = 1 + random.Below(6); left > 0; --left) {
      std::vector<std::vector<uint32_t>> assignment(1 + random.Below(12));
      const uint64_t replicas = 1 + random.Below(std::min<size_t>(nodes.size(), 5));
      for (std::vector<uint32_t>& chosen : assignment) {
        for (size_t k = nodes.size(); k > 1; --k) std::swap(nodes[k - 1], nodes[random.Below(k)]);
        chosen.assign(nodes.begin(), nodes.begin() + static_cast<ptrdiff_t>(replicas));
      }
      AddTopic(assignment);
    }
  }

  Brokers brokers;
  std::set<NodeId> dead;
  std::set<GroupId> leaderless;  // other partitions are led by their first replica
  std::vector<std::shared_ptr<TopicEntry>> topics;
  uint64_t last_group = 0;
  std::vector<int64_t> capacities;
  std::map<GroupId, int64_t> sizes;
};

TEST_F(RebalancePlanTest, ANewBrokerGetsItsShareOfEachTopicWithTheFewestMoves) {
  AddBrokers({"", "", "", ""});
  const TopicEntry& first = AddTopic({8, {1, 2, 3}});
  const TopicEntry& second = AddTopic({4, {3, 1, 2}});
  EXPECT_EQ(Apply(Plan()), 9u);
  EXPECT_THAT(Counts(&first), testing::Each(6));
  EXPECT_THAT(Counts(&second), testing::Each(3));
  EXPECT_THAT(Plan(), testing::IsEmpty());
}

TEST_F(RebalancePlanTest, NewBrokersGetFollowersOfDifferentPartitions) {
  AddBrokers(std::vector<std::string>(12));
  std::vector<std::vector<uint32_t>> assignment(60);
  for (uint32_t i = 0; i < 60; ++i)
    assignment[i] = {i % 10 + 1, (i + 1) % 10 + 1, (i + 2) % 10 + 1};
  AddTopic(assignment);
  const std::vector<PlannedMove> moves = Plan();
  for (const PlannedMove& move : moves) EXPECT_EQ(move.to.front(), move.from.front());
  EXPECT_EQ(moves.size(), 30u);
  EXPECT_EQ(Apply(moves), 30u);
}

TEST_F(RebalancePlanTest, PinnedLeaderlessAndMovingPartitionsStay) {
  AddBrokers({"", "", "", ""});
  TopicEntry& topic = AddTopic({4, {1, 2}});
  topic.partitions[0].pinned = true;
  leaderless.insert(topic.partitions[1].group);
  topic.partitions[2].leaving.push_back({{NodeId(3), ReplicaEpoch(1)}, ReplicaEpoch(1)});
  const std::vector<PlannedMove> moves = Plan();
  ASSERT_EQ(moves.size(), 1u);
  EXPECT_EQ(moves[0].group, topic.partitions[3].group);
  EXPECT_THAT(moves[0].to, testing::UnorderedElementsAre(NodeId(3), NodeId(4)));
}

TEST_F(RebalancePlanTest, ASilentBrokerKeepsItsReplicasUntilItIsDead) {
  AddBrokers({"a", "b", "c", "a", "b", "c"});
  TopicEntry& topic = AddTopic({{1, 2, 3}, {4, 5, 6}, {1, 2, 3}, {4, 5, 6}});
  topic.partitions[2].pinned = true;
  brokers.live.erase(NodeId(3));
  EXPECT_THAT(Plan(), testing::IsEmpty());
  Kill(3);
  const std::vector<PlannedMove> moves = Plan();
  ASSERT_EQ(moves.size(), 1u);
  EXPECT_EQ(moves[0].to, NodeIds({1, 2, 6}));
  EXPECT_EQ(moves[0].reason, MoveReason::kDeadBroker);
}

TEST_F(RebalancePlanTest, AMoveToABrokerThatDiedGoesBackToItsSource) {
  AddBrokers({"", "", "", "", ""});
  PartitionPlacement& placement = AddTopic({{1, 2, 4}}).partitions[0];
  placement = Reassigned(placement, NodeIds({1, 2, 5}), brokers);
  Kill(5);
  const std::vector<PlannedMove> moves = Plan();
  ASSERT_EQ(moves.size(), 1u);
  EXPECT_EQ(moves[0].to, NodeIds({1, 2, 4}));
  EXPECT_EQ(Reassigned(placement, moves[0].to, brokers).goal(), placement.founders);
}

TEST_F(RebalancePlanTest, ALostRackIsCoveredByTheOthersUntilItReturns) {
  AddBrokers({"a", "b", "c", "a", "b"});
  const TopicEntry& topic = AddTopic({{1, 2, 3}, {4, 5, 3}});
  EXPECT_THAT(Plan(), testing::IsEmpty()) << "racks come before even counts";
  Kill(3);
  EXPECT_EQ(Apply(Plan()), 2u);
  EXPECT_TRUE(brokers.racks.FindCrowded(topic.partitions[0].nodes()));
  dead.clear();
  brokers.live.insert(NodeId(3));
  EXPECT_EQ(Plan().at(0).reason, MoveReason::kRack);
  EXPECT_EQ(Apply(Plan()), 2u);
  EXPECT_THAT(Counts(), testing::ElementsAre(1, 1, 2, 1, 1));
}

TEST_F(RebalancePlanTest, CountsAreNotEvenedOutWhileABrokerLeaves) {
  AddBrokers({"", "", ""});
  AddTopic({4, {1}});
  brokers.records[NodeId(3)].duty = BrokerDuty::kLeaving;
  EXPECT_THAT(Plan(), testing::IsEmpty());
  brokers.records[NodeId(3)].duty = BrokerDuty::kLeft;
  EXPECT_EQ(Apply(Plan()), 2u);
  EXPECT_THAT(Counts(), testing::ElementsAre(2, 2, 0));
}

TEST_F(RebalancePlanTest, AnyAssignmentComesToRestEvenAndSpreadOverRacks) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    brokers = {};
    topics.clear();
    DrawCluster(*SeededRandom(seed));
    for (int plans = 0; Apply(Plan()) > 0; ++plans) ASSERT_LT(plans, 4);
    std::vector<std::vector<int>> all_counts = {Counts()};
    for (const auto& topic : topics) {
      all_counts.push_back(Counts(topic.get()));
      for (const PartitionPlacement& placement : topic->partitions) {
        const std::vector<NodeId> nodes = placement.nodes();
        ASSERT_EQ(std::set(nodes.begin(), nodes.end()).size(), placement.founders.size());
        ASSERT_FALSE(brokers.racks.FindCrowded(nodes));
      }
    }
    // Brokers of one rack can always take each other's replicas, and so can those without racks.
    for (const std::vector<int>& counts : all_counts) {
      for (const auto& [a, first] : brokers.records) {
        for (const auto& [b, second] : brokers.records) {
          if (first.info.rack != second.info.rack) continue;
          ASSERT_LE(counts[a.value() - 1] - counts[b.value() - 1], 1);
        }
      }
    }
  }
}

TEST_F(RebalancePlanTest, ARebuildStopsAtTheLimitAndNamesWhatWaits) {
  AddBrokers({"", "", "", ""});
  AddTopic({{1, 2, 3}, {2, 3, 4}, {3, 4, 1}, {4, 1, 2}});
  SetDisks({1000, 1000, 2000, 1000}, 250);
  Kill(4);
  const RebalancePlan plan = WholePlan();
  EXPECT_EQ(Apply(plan.moves), 1u);
  EXPECT_THAT(Bytes(), testing::ElementsAre(750, 750, 1000, 500));
  EXPECT_EQ(plan.lacking_space.size(), 2u);
}

TEST_F(RebalancePlanTest, ARebuildWithoutASpareBrokerDoesNotWaitForSpace) {
  AddBrokers({"", "", ""});
  AddTopic({4, {1, 2, 3}});
  SetDisks({1000, 1000, 1000}, 240);
  Kill(3);
  EXPECT_THAT(WholePlan().lacking_space, testing::IsEmpty());
}

TEST_F(RebalancePlanTest, DisksOfDifferentSizesFillAlikeAlthoughTheCountsDiffer) {
  AddBrokers({"", "", ""});
  for (uint32_t node = 1; node <= 3; ++node) AddTopic({20, {node}});
  for (int plans = 0; Apply(Plan()) > 0; ++plans) ASSERT_LT(plans, 4);
  SetDisks({1000, 1000, 4000}, 30);
  const std::vector<PlannedMove> moves = Plan();
  for (const PlannedMove& move : moves) EXPECT_EQ(move.reason, MoveReason::kDisk);
  EXPECT_EQ(Apply(moves), 18u);
  EXPECT_THAT(Bytes(), testing::ElementsAre(330, 330, 1140));
  EXPECT_THAT(Plan(), testing::IsEmpty());
}

TEST_F(RebalancePlanTest, ADiskBeyondItsLimitIsRelievedEvenNearTheMean) {
  AddBrokers({"", "", ""});
  AddTopic({{1}, {2}, {3}}).partitions[0].pinned = true;
  const TopicEntry& small = AddTopic({{1}, {2}, {3}});
  SetDisks({1000, 1000, 1000}, 760);
  sizes = {{GroupId(1), 830}};
  for (const PartitionPlacement& placement : small.partitions) sizes[placement.group] = 25;
  EXPECT_EQ(Apply(Plan()), 1u);
  EXPECT_THAT(Bytes(), testing::ElementsAre(830, 810, 785));
}

TEST_F(RebalancePlanTest, ABrokerInMaintenanceIsNeitherRebuiltNorFilled) {
  AddBrokers({"", "", "", ""});
  AddTopic({4, {1, 2, 3}});
  brokers.records[NodeId(4)].maintenance = true;
  EXPECT_THAT(Plan(), testing::IsEmpty());
  std::swap(brokers.records[NodeId(3)].maintenance, brokers.records[NodeId(4)].maintenance);
  Kill(3);
  EXPECT_THAT(Plan(), testing::IsEmpty());
}

TEST_F(RebalancePlanTest, AnySizesComeToRestAndNoMovePassesTheLimit) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    brokers = {};
    topics.clear();
    const auto random = SeededRandom(seed);
    DrawCluster(*random);
    SetDisks(std::vector<int64_t>(brokers.records.size()), 0);
    for (int64_t& capacity : capacities) capacity = 1000 * (1 + random->Below(4));
    for (const auto& topic : topics)
      for (const PartitionPlacement& placement : topic->partitions)
        sizes[placement.group] = static_cast<int64_t>(400 / (1 + random->Below(20)));
    for (int plans = 0;; ++plans) {
      ASSERT_LT(plans, 12);
      const std::vector<int64_t> before = Bytes();
      if (Apply(Plan()) == 0) break;
      for (size_t i = 0; i < before.size(); ++i)
        ASSERT_LE(Bytes()[i], std::max(before[i], capacities[i] * 85 / 100));
    }
  }
}

TEST_F(RebalancePlanTest, EveryChoiceOfABrokerAvoidsAFullDisk) {
  AddBrokers({"", "", ""});
  PartitionPlacement& placement = AddTopic({{3}, {1}}).partitions[0];
  SetDisks({1000, 1000, 1000}, 860);
  sizes[placement.group] = 500;
  LookAtDisks();
  EXPECT_EQ(brokers.LeastLoaded(NodeIds({3}), 850), NodeId(2));
  EXPECT_EQ(brokers.LeastLoaded(NodeIds({3}), 851), std::nullopt);
  TopicSpread spread({{NodeId(1)}, {NodeId(2)}, {NodeId(3)}}, brokers.disks, {});
  EXPECT_THAT(spread.Next(2), testing::UnorderedElementsAre(NodeId(2), NodeId(3)));
  EXPECT_THAT(spread.Next(2), testing::UnorderedElementsAre(NodeId(2), NodeId(3)));
  EXPECT_EQ(spread.Next(3).size(), 3u);

  // Broker 3 comes back with a small empty disk, and then leaves.
  const auto renewed = [&] {
    LookAtDisks();
    return RenewedPlacement(
        placement, {}, [](ReplicaId) { return true; }, &brokers);
  };
  brokers.records[NodeId(3)].metadata_epoch = ReplicaEpoch(2);
  capacities = {1000, 1000, 400};
  EXPECT_EQ(renewed().next.value().nodes(), NodeIds({2}));
  capacities = {1000, 400, 400};
  EXPECT_TRUE(renewed().lacks_space);
  brokers.records[NodeId(3)].duty = BrokerDuty::kLeaving;
  EXPECT_TRUE(renewed().lacks_space);
  EXPECT_FALSE(renewed().next.has_value());
}

TEST(DiskLimitTest, ASmallDiskKeepsTheHeadroomOfQueuesUnlessAnOperatorSaysOtherwise) {
  EXPECT_EQ(DiskLimit(100'000'000, 100'000'000, {}), 73'000'000);
  EXPECT_EQ(DiskLimit(100'000'000, 100'000'000, 90), 90'000'000);
}

TEST(DiskLimitTest, ALargeDiskWithOtherFilesTakesReplicasUnlessAnOperatorSaysOtherwise) {
  constexpr int64_t kGiB = int64_t{1} << 30;
  EXPECT_EQ(DiskLimit(1000 * kGiB, 1000 * kGiB, {}), 850 * kGiB);
  EXPECT_EQ(DiskLimit(1000 * kGiB, 100 * kGiB, {}), 50 * kGiB);
  EXPECT_LT(DiskLimit(1000 * kGiB, 9 * kGiB, {}), 0);
  EXPECT_LT(DiskLimit(1000 * kGiB, 100 * kGiB, 85), 0);
}

// These records have no field `pinned`, like those of the first release.
TEST_F(RebalancePlanTest, AnOlderRecordIsPinnedOnlyIfAnOperatorMustHaveMovedIt) {
  AddBrokers({"", "", "", "", ""});
  const PartitionPlacement created = AddTopic({{1, 2, 3}}).partitions[0];
  const auto pinned_on = [&](const std::vector<uint32_t>& nodes) {
    PartitionPlacement moved = WithReplicasOn(created, NodeIds(nodes), brokers);
    moved.pinned.reset();
    return IsPinned(moved, brokers);
  };
  EXPECT_FALSE(pinned_on({1, 2, 3}));
  EXPECT_FALSE(pinned_on({1, 2, 3, 4})) << "a higher replication factor";
  EXPECT_FALSE(pinned_on({1, 2})) << "a lower one";
  EXPECT_TRUE(pinned_on({1, 2, 4}));
  EXPECT_TRUE(pinned_on({2, 1, 3})) << "another preferred leader";
  brokers.records[NodeId(3)].duty = BrokerDuty::kLeft;
  EXPECT_FALSE(pinned_on({1, 2, 4})) << "a decommissioning";
  EXPECT_TRUE(pinned_on({5, 2, 4}));
  brokers.records[NodeId(3)].duty = BrokerDuty::kActive;
  brokers.records[NodeId(3)].metadata_epoch = ReplicaEpoch(2);
  EXPECT_FALSE(pinned_on({1, 2, 4})) << "a new broker has the id of the one that left";
}

TEST_F(RebalancePlanTest, ChangesOfTheReplicationFactorKeepRacksApart) {
  AddBrokers({"a", "a", "b", "b", "c"});
  EXPECT_EQ(KeptNodes(NodeIds({1, 2, 3}), 2, brokers.racks), NodeIds({1, 3}));
  EXPECT_EQ(KeptNodes(NodeIds({5, 3, 1}), 2, brokers.racks), NodeIds({5, 3}));
  brokers.replicas[NodeId(5)] = 100;
  EXPECT_EQ(brokers.LeastLoaded(NodeIds({1, 3})), NodeId(5));
}

TEST_F(RebalancePlanTest, SlicesReadABoundedNumberOfPartitionsAndGiveTheSamePlan) {
  AddBrokers({"a", "b", "c", "a", "b", "d"});
  AddTopic(std::vector(2 * kWorkPerSlice, std::vector<uint32_t>{1, 2, 3}));
  Kill(3);
  const std::vector<TopicRef> all(topics.begin(), topics.end());
  size_t reads = 0;
  const auto leader_of = [&reads](GroupId) {
    ++reads;
    return std::optional(NodeId(1));
  };
  SimScheduler scheduler(1);
  const auto shard = scheduler.NewExecutor("shard");
  Slicer slicer(*shard, scheduler.clock()), at_once;
  const Async<RebalancePlan> plan = PlanRebalance(slicer, all, brokers, dead, leader_of);
  size_t slices_after_reading = 0;
  do {
    if (reads == 0) ++slices_after_reading;
    EXPECT_LE(std::exchange(reads, 0), kWorkPerSlice);
  } while (scheduler.RunOne());
  ASSERT_FALSE(plan.running());
  EXPECT_GE(slices_after_reading, 8u) << "two for each of four passes over the partitions";
  const std::vector<PlannedMove> moves = plan.Take().moves;
  EXPECT_EQ(moves.size(), 2 * kWorkPerSlice);
  EXPECT_TRUE(std::ranges::equal(moves,
                                 PlanRebalance(at_once, all, brokers, dead, leader_of).Take().moves,
                                 {}, &PlannedMove::to, &PlannedMove::to));
}

}  // namespace
}  // namespace varve::server
