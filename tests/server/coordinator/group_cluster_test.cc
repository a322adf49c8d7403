// Groups on three brokers: coordinators that die, are cut off, or come to lead.
#include <gtest/gtest.h>

#include "common/base/error_detail.h"
#include "common/base/strings.h"
#include "server/api/broker_metrics.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/group_calls.h"
#include "tests/support/server/group_cluster.h"

namespace varve::server {
namespace {

class GroupClusterTest : public GroupCluster {
 protected:
  // What the metrics of the node are made of.
  std::vector<GroupSight> Look(size_t node) {
    auto seen = std::make_shared<std::pair<size_t, std::vector<GroupSight>>>();
    const size_t coordinators = cluster.node(node).broker().group_survey().Look(
        [seen](uint32_t, const std::vector<GroupSight>& groups) {
          ++seen->first;
          seen->second.insert(seen->second.end(), groups.begin(), groups.end());
        });
    EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return seen->first == coordinators; }, kSecond));
    return seen->second;
  }
  uint64_t CountedCommits(size_t node) {
    uint64_t sum = 0;
    for (const auto& [name, cells] : cluster.node(node).broker().metrics().groups.Rows())
      sum += cells->commits.value();
    return sum;
  }
};

TEST_F(GroupClusterTest, WhoDoesNotCoordinateSaysWhoDoes) {
  ServiceMember member("a", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  const size_t coordinator = Coordinator();
  cluster.scheduler.RunFor(kSecond);
  const auto refused = AskNode((coordinator + 1) % 3, &GroupService::FetchOffsets, FetchOf(0));
  EXPECT_EQ(ReasonOf(refused.status()), Reason::NOT_LEADER) << refused.status();
  EXPECT_EQ(ErrorDetail("leader_address", refused.status()),
            SimNode::ClientAddress(cluster.node(coordinator).id()));
}

TEST_F(GroupClusterTest, WhenTheCoordinatorDiesMembersKeepWhatTheyHave) {
  ServiceMember a("a", 1, {"orders"}), b("b", 2, {"orders"});
  for (int i = 0; i < 3; ++i) {
    ASSERT_TRUE(Beat(a).ok());
    ASSERT_TRUE(Beat(b).ok());
  }
  ASSERT_EQ(a.assigned.size(), 2u);
  ASSERT_EQ(b.assigned.size(), 2u);
  for (int round = 0; round < 3; ++round) {
    const auto of_a = a.assigned, of_b = b.assigned;
    const GroupEpoch epoch = a.request.epoch;
    const uint32_t partition = a.assigned.begin()->second;
    ASSERT_TRUE(Commit(a.CommitOf("orders", partition, 10 + round)).ok());
    const size_t victim = Coordinator();
    cluster.node(victim).Crash(true);
    ASSERT_TRUE(Beat(a).ok());
    ASSERT_TRUE(Beat(b).ok());
    EXPECT_EQ(a.request.epoch, epoch);
    EXPECT_EQ(a.assigned, of_a);
    EXPECT_EQ(b.assigned, of_b);
    EXPECT_EQ(Committed(partition), Offset(10 + round));
    cluster.node(victim).Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(kSecond);
  }
}

// It does not know yet that another one took over: what it says must not be believed to be new.
TEST_F(GroupClusterTest, ACoordinatorThatWasCutOffAnswersNothingOld) {
  ServiceMember a("a", 1, {"orders"});
  ASSERT_TRUE(Beat(a).ok());
  ASSERT_TRUE(Commit(a.CommitOf("orders", 0, 1)).ok());
  const size_t former = Coordinator();
  cluster.Isolate(former);
  cut_off_ = former;
  EXPECT_FALSE(AskNode(former, &GroupService::FetchOffsets, FetchOf(0)).ok());
  ASSERT_TRUE(Commit(a.CommitOf("orders", 0, 2)).ok());
  EXPECT_FALSE(AskNode(former, &GroupService::FetchOffsets, FetchOf(0)).ok());
  cluster.network.Heal();
  cut_off_.reset();
  cluster.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(Committed(0), Offset(2));
}

// Wherever the partitions are led.
TEST_F(GroupClusterTest, LagAndResetsLookIntoThePartitionsOfAllBrokers) {
  CommitOffsetsRequest commit;
  commit.group = "g";
  for (uint32_t p = 0; p < 4; ++p) {
    for (uint32_t n = 0; n <= p; ++n) ASSERT_TRUE(cluster.Append("orders", p, "x").ok());
    commit.offsets.push_back({"orders", {}, PartitionId(p), Offset(0), "", 0});
  }
  ASSERT_TRUE(Commit(commit).ok());
  std::set<size_t> leaders;
  for (uint32_t p = 0; p < 4; ++p) leaders.insert(*cluster.LeaderOf("orders", p));
  EXPECT_GT(leaders.size(), 1u);
  const auto described = Ask(&GroupService::DescribeGroup, DescribeGroupRequest{"g", {}});
  ASSERT_TRUE(described.ok()) << described.status();
  for (uint32_t p = 0; p < 4; ++p)
    EXPECT_EQ(described->partitions.at(p).lag_records, std::optional<int64_t>(p + 1));
  const auto reset =
      Ask(&GroupService::ResetOffsets, GroupResetOf("g", "orders", {}, "position { end: true }"));
  ASSERT_TRUE(reset.ok()) << reset.status();
  for (uint32_t p = 0; p < 4; ++p) EXPECT_EQ(Committed(p), Offset(p + 1));
}

TEST_F(GroupClusterTest, TheCoordinatorAloneSeesTheGroupAndItsLagOnAllBrokers) {
  EXPECT_TRUE(Look(0).empty()) << "there are no groups";
  for (uint32_t p = 0; p < 4; ++p) ASSERT_TRUE(cluster.Append("orders", p, "x").ok());
  cluster.scheduler.RunFor(5 * kSecond);
  for (uint32_t p = 0; p < 4; ++p) ASSERT_TRUE(cluster.Append("orders", p, "x").ok());
  ServiceMember member("a", 1, {"orders"});
  ASSERT_TRUE(Beat(member).ok());
  for (uint32_t p = 0; p < 3; ++p) ASSERT_TRUE(Commit(member.CommitOf("orders", p, 2)).ok());
  const size_t former = Coordinator();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(Look(i).size(), i == former ? 1u : 0u);
  const GroupSight seen = Look(former).at(0);
  EXPECT_EQ(seen.name, "g");
  EXPECT_EQ(seen.members, 1u);
  ASSERT_TRUE(seen.lag.has_value());
  EXPECT_EQ(seen.lag->records, 2) << "nobody has committed partition 3";
  EXPECT_EQ(seen.lag->time / kSecond, 5);
  EXPECT_EQ(CountedCommits(former), 3u);

  // Others take over what the broker led, and it forgets the group.
  cluster.Isolate(former);
  cut_off_ = former;
  ASSERT_TRUE(Commit(member.CommitOf("orders", 3, 2)).ok());
  const size_t next = Coordinator();
  const std::vector<GroupSight> after = Look(next);
  ASSERT_EQ(after.size(), 1u);
  ASSERT_TRUE(after[0].lag.has_value());
  EXPECT_EQ(after[0].lag->records, 0);
  EXPECT_EQ(CountedCommits(next), 1u);
  cluster.scheduler.RunFor(3 * kSecond);  // by then it knows
  EXPECT_TRUE(Look(former).empty());
  EXPECT_TRUE(cluster.node(former).broker().metrics().groups.Rows().empty());
}

// Every replica folds the same.
TEST_F(GroupClusterTest, ReplicasAgreeOnTheGroups) {
  for (int n = 0; n < 20; ++n) {
    CommitOffsetsRequest commit;
    commit.group = StrCat("g", n);
    commit.offsets.push_back({"orders", {}, PartitionId(n % 4u), Offset(n), "", 0});
    ASSERT_TRUE(Commit(commit).ok());
  }
  cluster.scheduler.RunFor(2 * kSecond);
  for (uint32_t p = 0; p < kGroupsPartitions; ++p) {
    std::set<uint64_t> hashes;
    for (size_t i = 0; i < 3; ++i) {
      const auto hash = cluster.node(i).broker().state_store().HashFold(kFirstGroupsPartition + p);
      ASSERT_TRUE(hash.ok()) << hash.status();
      hashes.insert(*hash);
    }
    EXPECT_EQ(hashes.size(), 1u) << "partition " << p;
  }
}

// Once every replica has its fold on disk, what is old goes; who gets the log then folds the same.
TEST_F(GroupClusterTest, ACompactedLogGivesTheSameGroups) {
  CommitOffsetsRequest commit;
  commit.group = "g";
  commit.offsets.push_back({"orders", {}, PartitionId(0), Offset(0), std::string(3000, 'm'), 0});
  ASSERT_TRUE(Commit(commit).ok());
  cluster.scheduler.RunFor(kSecond);
  LogPolicy small;
  small.segment_bytes = 64 << 10;
  small.compacts = small.retains_all = small.is_folded = true;
  for (size_t i = 0; i < 3; ++i)
    cluster.OnReplica(i, group, [&](Partition* replica) { replica->SetPolicy(small); });
  for (uint32_t n = 1; n <= 150; ++n) {
    commit.offsets[0].partition = PartitionId(n % 4);
    commit.offsets[0].offset = Offset(n);
    ASSERT_TRUE(Commit(commit).ok());
    if (n % 30 == 0) cluster.scheduler.RunFor(6 * kSecond);  // folds are written now and then
  }
  cluster.scheduler.RunFor(60 * kSecond);
  const auto asked = cluster.Ask(0, kCompactTopicCall, kCompactionOf(std::string(kGroupsTopic)));
  EXPECT_TRUE(asked.ok()) << asked.status() << ": it can be asked for, as for topics of users";
  for (size_t i = 0; i < 3; ++i) {
    cluster.OnReplica(i, group, [&](Partition* replica) {
      EXPECT_GT(replica->log().compacted_through(), Index{50}) << "node " << i;
      EXPECT_LT(replica->size_bytes(), uint64_t{300'000}) << "of 450,000";
    });
  }
  const size_t wiped = (Coordinator() + 1) % 3;
  cluster.node(wiped).Crash();
  cluster.node(wiped).Wipe();
  cluster.node(wiped).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  const auto content = [&](size_t i) {
    return cluster.node(i).broker().state_store().HashFold(group,
                                                           storage::StateStore::Hashed::kContent);
  };
  const uint64_t wanted = *content(Coordinator());
  EXPECT_TRUE(cluster.scheduler.RunUntil(
      [&] {
        const auto hash = content(wiped);
        return hash.ok() && *hash == wanted;
      },
      120 * kSecond));
  for (uint32_t p = 0; p < 4; ++p) EXPECT_EQ(Committed(p), Offset(p < 3 ? 148 + p : 147));
}

TEST(GroupReplicationTest, TheirTopicGetsMoreReplicasAsTheClusterGrows) {
  SimCluster cluster(9, 1);
  ASSERT_TRUE(cluster.AwaitReady());
  ASSERT_TRUE(cluster.CreateTopic("orders", 1, 1).ok());
  ServiceMember member("a", 1, {"orders"});
  const auto beat = [&] {
    return member.Beat([&](const HeartbeatRequest& request) {
      return AskGroups(cluster.scheduler, cluster.node(0).broker().groups(),
                       &GroupService::Heartbeat, request);
    });
  };
  ASSERT_TRUE(beat().ok());
  cluster.AddNode();
  cluster.AddNode();
  ASSERT_TRUE(cluster.AwaitReady());
  const auto replicas = [&]() -> size_t {
    size_t fewest = SIZE_MAX;
    for (const auto& placement :
         cluster.node(0).broker().catalogue().Find(kGroupsTopic)->partitions)
      fewest = std::min(fewest, placement.leaving.empty() ? placement.replicas.size() : 0);
    return fewest;
  };
  EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return replicas() == 3; }, 60 * kSecond));
}

}  // namespace
}  // namespace varve::server
