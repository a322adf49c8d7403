// What brokers say is wrong: each condition in a simulated cluster, with cause and age; and the
// description of replicas that goes with it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/partition/log/client_errors.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_broker.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

struct ConditionsTest : ::testing::Test {
  v1::DescribeBrokerReply Describe(size_t i, uint32_t most = 0) {
    v1::DescribeBrokerRequest request;
    request.set_max_conditions(most);
    const auto reply = cluster.Ask(i, kDescribeBrokerCall, request);
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply.value_or(v1::DescribeBrokerReply{});
  }
  // Of the topic "t", as node i says it.
  std::vector<Condition> Find(size_t i, ConditionCode code) {
    std::vector<Condition> out;
    for (Condition& condition : ReadConditions(Describe(i).conditions()))
      if (condition.code == code && condition.group != kMetadataGroup)
        out.push_back(std::move(condition));
    return out;
  }
  std::vector<v1::PartitionStatus> Partitions(size_t i, const ReplicaSelection& selection = {}) {
    const auto reply = cluster.Ask(i, kDescribePartitionsCall, ReplicaLookUpOf(selection));
    EXPECT_TRUE(reply.ok()) << reply.status();
    if (!reply.ok()) return {};
    return {reply->partitions().begin(), reply->partitions().end()};
  }
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(5 * kSecond);
  }

  SimCluster cluster{21, 3};
};

std::string Causes(const v1::DescribeBrokerReply& reply) {
  std::string out;
  for (const Condition& condition : ReadConditions(reply.conditions()))
    out += StrCat(InfoOf(condition.code).name, ": ", condition.cause, "\n");
  return out;
}

TEST_F(ConditionsTest, AHealthyClusterSaysNothing) {
  ASSERT_TRUE(cluster.CreateTopic("t", 3, 3).ok());
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  cluster.scheduler.RunFor(3 * kSecond);
  uint64_t leaders = 0;
  for (size_t i = 0; i < 3; ++i) {
    const v1::DescribeBrokerReply reply = Describe(i);
    EXPECT_TRUE(reply.conditions().empty()) << i << ": " << Causes(reply);
    EXPECT_EQ(reply.state(), "serving");
    EXPECT_EQ(NodeId(reply.node()), cluster.node(i).id());
    EXPECT_EQ(reply.replicas(), 3u);
    EXPECT_GT(reply.data_bytes(), 0u);
    EXPECT_EQ(NodeId(reply.controller_node()), cluster.node(*cluster.Controller()).id());
    EXPECT_EQ(reply.address(), SimNode::ClientAddress(cluster.node(i).id()));
    ASSERT_EQ(reply.peers_size(), 2);
    for (const v1::PeerBroker& peer : reply.peers()) {
      EXPECT_TRUE(peer.live() && peer.heard());
      EXPECT_LT(peer.silent_ms(), 1000u);
      EXPECT_EQ(peer.address(), SimNode::ClientAddress(NodeId(peer.node())));
    }
    leaders += reply.leaders();
  }
  EXPECT_EQ(leaders, 3u);
}

TEST_F(ConditionsTest, TheLeaderDescribesItsReplicas) {
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  for (int i = 0; i < 7; ++i) ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  cluster.scheduler.RunFor(3 * kSecond);
  const size_t leader = *cluster.LeaderOf("t", 0);
  const auto partitions = Partitions(leader);
  ASSERT_EQ(partitions.size(), 1u);
  const v1::PartitionStatus& at = partitions[0];
  EXPECT_EQ(at.topic(), "t");
  EXPECT_EQ(at.role(), "leader");
  EXPECT_TRUE(at.serving());
  EXPECT_EQ(at.high_watermark(), 7);
  EXPECT_EQ(at.log_end(), 7);
  EXPECT_FALSE(at.under_replicated());
  EXPECT_EQ(at.configuration_change(), "none");
  ASSERT_EQ(at.replicas_size(), 3);
  for (const v1::ReplicaStatus& replica : at.replicas()) {
    EXPECT_EQ(replica.membership(), "voter");
    EXPECT_TRUE(replica.in_sync() && replica.live());
    EXPECT_EQ(replica.match_index(), at.last_index());
    EXPECT_EQ(replica.lag_entries(), 0u);
  }
  const auto follower = Partitions((leader + 1) % 3);
  ASSERT_EQ(follower.size(), 1u);
  EXPECT_EQ(follower[0].role(), "follower");
  EXPECT_TRUE(follower[0].replicas().empty());
  EXPECT_EQ(NodeId(follower[0].leader_node()), cluster.node(leader).id());
  const auto metadata = Partitions(*cluster.Controller(), {.metadata = true});
  ASSERT_EQ(metadata.size(), 1u);
  EXPECT_EQ(GroupId(metadata[0].group_id()), kMetadataGroup);
  EXPECT_EQ(metadata[0].replicas_size(), 3);
}

TEST_F(ConditionsTest, PartitionsComePageByPage) {
  for (const char* name : {"a", "b", "c"}) ASSERT_TRUE(cluster.CreateTopic(name, 3, 3).ok());
  std::vector<std::string> seen;
  auto request = ReplicaLookUpOf({.page_size = 2});
  int pages = 0;
  do {
    const auto reply = cluster.Ask(0, kDescribePartitionsCall, request);
    ASSERT_TRUE(reply.ok()) << reply.status();
    ASSERT_LE(reply->partitions_size(), 2);
    for (const v1::PartitionStatus& at : reply->partitions())
      seen.push_back(StrCat(at.topic(), at.partition()));
    request.set_page_token(reply->next_page_token());
    ++pages;
  } while (!request.page_token().empty() && pages < 20);
  EXPECT_EQ(pages, 5);
  EXPECT_EQ(seen, (std::vector<std::string>{"a0", "a1", "a2", "b0", "b1", "b2", "c0", "c1", "c2"}));
  EXPECT_EQ(Partitions(0, {.topic = "b"}).size(), 3u);
  EXPECT_TRUE(Partitions(0, {.topic = "b", .page_token = "c/0"}).empty());
  for (const char* bad : {"x", "/", "a/", "a/x", "a/1x", "a/99999999999"}) {
    const auto reply =
        cluster.Ask(0, kDescribePartitionsCall, ReplicaLookUpOf({.page_token = bad}));
    EXPECT_EQ(ReasonOf(reply.status()), Reason::INVALID_REQUEST) << bad;
  }
  const auto unknown =
      cluster.Ask(0, kDescribePartitionsCall, ReplicaLookUpOf({.topic = "nobody"}));
  EXPECT_EQ(ReasonOf(unknown.status()), Reason::UNKNOWN_TOPIC);
}

TEST_F(ConditionsTest, ADeadBrokerIsUnreachableAndItsPartitionsUnderReplicated) {
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  const size_t leader = *cluster.LeaderOf("t", 0);
  const size_t dead = (leader + 1) % 3;
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(dead).Crash();
  cluster.scheduler.RunFor(10 * kSecond);
  const auto under = Find(leader, ConditionCode::kUnderReplicated);
  ASSERT_EQ(under.size(), 1u) << Causes(Describe(leader));
  EXPECT_EQ(under[0].topic, "t");
  EXPECT_NE(under[0].cause.find(StrCat("2 of 3 replicas in sync; not: node ",
                                       cluster.node(dead).id(), " (its broker is unresponsive)")),
            std::string::npos)
      << under[0].cause;
  const auto unreachable = Find(leader, ConditionCode::kBrokerUnreachable);
  ASSERT_EQ(unreachable.size(), 1u);
  EXPECT_EQ(unreachable[0].node, cluster.node(dead).id());
  for (const Condition& condition : {under[0], unreachable[0]}) {
    EXPECT_GT(condition.age, 7 * kSecond);
    EXPECT_LT(condition.age, 11 * kSecond);
  }
  EXPECT_TRUE(Partitions(leader)[0].under_replicated());
  // Only the leader says how its followers are.
  EXPECT_TRUE(Find(3 - leader - dead, ConditionCode::kUnderReplicated).empty());
  cluster.node(dead).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  for (size_t i = 0; i < 3; ++i)
    EXPECT_TRUE(Describe(i).conditions().empty()) << Causes(Describe(i));
}

TEST_F(ConditionsTest, WithoutAMajorityAPartitionIsLeaderless) {
  ASSERT_TRUE(cluster.CreateTopic("t", 2, 3).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(1).Crash();
  cluster.node(2).Crash();
  cluster.scheduler.RunFor(20 * kSecond);
  const v1::DescribeBrokerReply reply = Describe(0);
  const auto leaderless = Find(0, ConditionCode::kLeaderless);
  ASSERT_EQ(leaderless.size(), 2u) << Causes(reply);
  for (const Condition& condition : leaderless) {
    EXPECT_EQ(condition.topic, "t");
    EXPECT_GT(condition.age, 10 * kSecond);
    EXPECT_LT(condition.age, 21 * kSecond);
    EXPECT_NE(condition.cause.find("no majority"), std::string::npos) << condition.cause;
  }
  // The worst first, of those the oldest, and no more than were asked for.
  const auto conditions = ReadConditions(reply.conditions());
  EXPECT_TRUE(std::is_sorted(conditions.begin(), conditions.end(),
                             [](const Condition& a, const Condition& b) {
                               return std::pair(InfoOf(a.code).severity, -a.age) <
                                      std::pair(InfoOf(b.code).severity, -b.age);
                             }));
  const v1::DescribeBrokerReply bounded = Describe(0, 1);
  EXPECT_EQ(bounded.conditions_size(), 1);
  EXPECT_EQ(bounded.conditions_total(), reply.conditions_total());
  EXPECT_GT(bounded.conditions_total(), 3u);
}

TEST_F(ConditionsTest, ABrokerThatIsCutOffIsNoWitnessAndItsLimitKeepsTheCause) {
  ASSERT_TRUE(cluster.CreateTopic("t", 6, 3).ok());
  ASSERT_TRUE(cluster.CreateTopic("single", 3, 1).ok());
  cluster.scheduler.RunFor(3 * kSecond);
  EXPECT_GT(Describe(0).served_groups_size(), 1);
  cluster.Isolate(0);
  cluster.scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(Describe(0).served_groups_size(), 1) << "its single replica";
  cluster.scheduler.RunFor(15 * kSecond);
  EXPECT_TRUE(Describe(0).served_groups().empty());
  EXPECT_EQ(Describe(1).served_groups_size() + Describe(2).served_groups_size(), 6 + 2 + 1);
  EXPECT_THAT(Causes(Describe(0, 3)), testing::HasSubstr("not_ready"));
}

// Learners hold no elections: they would follow a dead leader for ever.
TEST(ConditionsOfLearnersTest, ALeaderThatIsNotHeardIsNone) {
  SimCluster cluster(22, 3);
  constexpr size_t kFounder = 0, kLearner = 1;
  // As soon as it knows who leads: when all are ready, they vote.
  ASSERT_TRUE(cluster.scheduler.RunUntil(
      [&] {
        SimNode& node = cluster.node(kLearner);
        return node.has_broker() && node.broker().cluster_view().LeaderOf(kMetadataGroup);
      },
      30 * kSecond));
  cluster.node(kFounder).Crash();
  bool votes = true;
  cluster.OnReplica(kLearner, kMetadataGroup, [&](Partition* metadata) {
    const auto& voters = metadata->core().log().configuration().voters;
    votes = voters.size() > 1;
  });
  ASSERT_FALSE(votes) << "it is a voter by now; another seed shows what is meant";
  cluster.scheduler.RunFor(8 * kSecond);
  const auto reply = cluster.Ask(kLearner, kDescribeBrokerCall, v1::DescribeBrokerRequest());
  ASSERT_TRUE(reply.ok());
  const auto conditions = ReadConditions(reply->conditions());
  const auto leaderless =
      std::ranges::find(conditions, ConditionCode::kLeaderless, &Condition::code);
  ASSERT_NE(leaderless, conditions.end()) << Causes(*reply);
  EXPECT_EQ(leaderless->group, kMetadataGroup);
  EXPECT_GT(leaderless->age, 6 * kSecond);
  EXPECT_LT(leaderless->age, 9 * kSecond);
}

TEST_F(ConditionsTest, APartitionWhoseOnlyBrokerDiedIsLeaderlessForEverybody) {
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 1).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  ASSERT_TRUE(cluster.LeaderOf("t", 0).has_value());
  const size_t only = *cluster.LeaderOf("t", 0);
  cluster.node(only).Crash();
  cluster.scheduler.RunFor(10 * kSecond);
  const auto leaderless = Find((only + 1) % 3, ConditionCode::kLeaderless);
  ASSERT_EQ(leaderless.size(), 1u) << Causes(Describe((only + 1) % 3));
  EXPECT_EQ(leaderless[0].topic, "t");
  EXPECT_GT(leaderless[0].age, 7 * kSecond);
  EXPECT_NE(leaderless[0].cause.find("no broker that holds a replica responds"), std::string::npos);
}

TEST_F(ConditionsTest, AFollowerThatGetsNoEntriesIsCatchingUp) {
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "x").ok());
  const size_t leader = *cluster.LeaderOf("t", 0);
  const size_t slow = (leader + 1) % 3;
  cluster.network.CutLane(cluster.node(leader).id(), cluster.node(slow).id(), raft::Lane::kBulk);
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(cluster.Append("t", 0, std::string(1000, 'x')).ok());
  cluster.scheduler.RunFor(8 * kSecond);
  ASSERT_EQ(cluster.LeaderOf("t", 0), leader);
  const auto catching = Find(leader, ConditionCode::kCatchingUp);
  ASSERT_EQ(catching.size(), 1u) << Causes(Describe(leader));
  EXPECT_EQ(catching[0].node, cluster.node(slow).id());
  EXPECT_GT(catching[0].age, 5 * kSecond);
  EXPECT_NE(catching[0].cause.find("10 entries behind"), std::string::npos) << catching[0].cause;
  const auto partitions = Partitions(leader);
  for (const v1::ReplicaStatus& replica : partitions[0].replicas()) {
    const bool cut = NodeId(replica.node()) == cluster.node(slow).id();
    EXPECT_EQ(replica.in_sync(), !cut) << NodeId(replica.node());
    EXPECT_EQ(replica.lag_entries(), cut ? 10u : 0u) << NodeId(replica.node());
    if (cut) {
      EXPECT_GT(replica.lag_bytes(), 5'000u);
      EXPECT_LT(replica.lag_bytes(), 20'000u);
    }
  }
  cluster.network.Heal();
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_TRUE(Find(leader, ConditionCode::kCatchingUp).empty());
}

TEST(DiskSpaceTest, FollowsTheAlerts) {
  constexpr uint64_t kGiB = uint64_t{1} << 30;
  const auto judge = [](uint64_t free, uint64_t total, uint64_t logs) {
    BrokerSight sight;
    JudgeDiskSpace(
        free, total, [logs] { return logs; }, &sight);
    return StrCat(sight.disk_nearly_full.empty() ? "" : "nearly full",
                  sight.disk_filling.empty() ? "" : "filling");
  };
  EXPECT_EQ(judge(15, 100, 80), "");
  EXPECT_EQ(judge(14, 100, 0), "filling");
  EXPECT_EQ(judge(100 * kGiB, 1000 * kGiB, kGiB), "");
  EXPECT_EQ(judge(100 * kGiB, 1000 * kGiB, 800 * kGiB), "filling");
  EXPECT_EQ(judge(30 * kGiB, 1000 * kGiB, kGiB), "nearly full");
}

TEST_F(ConditionsTest, AClockThatIsOffSaysSo) {
  cluster.node(1).StepWall(5'000);
  cluster.scheduler.RunFor(4 * kSecond);
  ASSERT_EQ(Find(1, ConditionCode::kClockOff).size(), 1u) << Causes(Describe(1));
  cluster.scheduler.RunFor(3 * kSecond);
  const auto off = Find(1, ConditionCode::kClockOff);
  ASSERT_EQ(off.size(), 1u) << Causes(Describe(1));
  EXPECT_GE(off[0].age, 3 * kSecond);
  EXPECT_LT(off[0].age, 4 * kSecond);
  EXPECT_FALSE(off[0].cause.empty());
  EXPECT_TRUE(Find(0, ConditionCode::kClockOff).empty()) << "its own is right";
  cluster.node(1).StepWall(-5'000);
  cluster.scheduler.RunFor(4 * kSecond);
  EXPECT_TRUE(Describe(1).conditions().empty()) << Causes(Describe(1));
}

TEST_F(ConditionsTest, ARestoredImageIsSuspect) {
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  const size_t restored = (*cluster.Controller() + 1) % 3;
  cluster.node(restored).Crash();
  const auto image = cluster.node(restored).TakeImage();
  cluster.node(restored).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cluster.Append("t", 0, "later").ok());
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(restored).Crash();
  cluster.node(restored).RestoreImage(image);
  cluster.node(restored).Start();
  cluster.scheduler.RunFor(4 * kSecond);
  const v1::DescribeBrokerReply reply = Describe(restored);
  const auto conditions = ReadConditions(reply.conditions());
  const auto suspect = std::ranges::find(conditions, ConditionCode::kSuspect, &Condition::code);
  ASSERT_NE(suspect, conditions.end()) << Causes(reply);
  EXPECT_EQ(suspect->node, cluster.node(restored).id());
  EXPECT_GT(suspect->age, kSecond);
  EXPECT_LT(suspect->age, 5 * kSecond);
  EXPECT_FALSE(suspect->cause.empty());
}

// A broker whose data is gone is known again, and cut off from the others before it is a member.
TEST_F(ConditionsTest, ABrokerThatIsNoMemberYetHasNotJoined) {
  const size_t fresh = (*cluster.Controller() + 1) % 3;
  cluster.node(fresh).Crash();
  cluster.node(fresh).Wipe();
  cluster.scheduler.RunFor(5 * kSecond);
  cluster.Isolate(fresh);
  cluster.node(fresh).Start();
  for (int i = 0; i < 100 && !cluster.node(fresh).has_broker(); ++i)
    cluster.scheduler.RunFor(100 * kMillisecond);
  ASSERT_TRUE(cluster.node(fresh).has_broker());
  cluster.scheduler.RunFor(4 * kSecond);
  const v1::DescribeBrokerReply reply = Describe(fresh);
  EXPECT_EQ(reply.state(), "starting");
  const auto out = Find(fresh, ConditionCode::kNotJoined);
  ASSERT_EQ(out.size(), 1u) << Causes(reply);
  EXPECT_EQ(out[0].node, cluster.node(fresh).id());
  EXPECT_GE(out[0].age, 4 * kSecond);
  EXPECT_LT(out[0].age, 6 * kSecond);
  EXPECT_NE(out[0].cause.find("does not know node"), std::string::npos) << out[0].cause;
  cluster.network.Heal();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_TRUE(Find(fresh, ConditionCode::kNotJoined).empty());
}

// Of one broker there is nobody to fetch from: the damage stays.
TEST(ConditionsOfOneBrokerTest, Damaged) {
  SimBroker broker(31);
  auto request = CreationOf("t", 1);
  request.mutable_config()->set_segment_bytes(64 << 10);
  ASSERT_TRUE(broker.Ask(kCreateTopicCall, request).ok());
  for (int i = 0; i < 40; ++i) broker.Append("t", 0, std::string(10'000, 'x'));
  broker.scheduler.RunFor(12 * kSecond);
  const GroupId group = *broker.broker().catalogue().FindGroup("t", PartitionId(0));
  std::optional<absl::Status> stopped;
  broker.broker().Stop([&](absl::Status status) { stopped = std::move(status); });
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return stopped.has_value(); }, 60 * kSecond));
  ASSERT_TRUE(broker
                  .Restart([&](SimFileSystem& disk) {
                    const std::string directory =
                        "data/groups/" + storage::GroupDirectoryName(group);
                    std::vector<std::string> segments;
                    const auto listed = disk.List(directory);
                    for (const DirectoryEntry& entry : *listed)
                      if (entry.name.ends_with(".log")) segments.push_back(entry.name);
                    std::sort(segments.begin(), segments.end());
                    ASSERT_GT(segments.size(), 2u);
                    ASSERT_TRUE(disk.RemoveFile(JoinPath(directory, segments[1])).ok());
                  })
                  .ok());
  broker.scheduler.RunFor(10 * kSecond);
  const auto reply = broker.Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest());
  ASSERT_TRUE(reply.ok());
  ASSERT_EQ(reply->conditions_size(), 1) << Causes(*reply);
  EXPECT_EQ(ReadConditions(reply->conditions())[0].code, ConditionCode::kDamaged);
  EXPECT_EQ(ReadConditions(reply->conditions())[0].topic, "t");
  // Which entries, where, and the file that is at fault.
  EXPECT_THAT(
      ReadConditions(reply->conditions())[0].cause,
      testing::MatchesRegex("a segment file is missing with offsets 6 to 11; .* that name; "
                            "entries [0-9]+ to [0-9]+ on node 1 do not verify: .*\\.log.* is "
                            "missing.*"));
  EXPECT_GE(ReadConditions(reply->conditions())[0].age, 10 * kSecond);
  EXPECT_LT(ReadConditions(reply->conditions())[0].age, 12 * kSecond);
}

TEST(ConditionsOfDamageTest, RepairedDamageIsReportedForAnHour) {
  SimCluster cluster(33, 1, {.scrub_period = 60 * kSecond});
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.MakeSegments("t", 40);
  const auto describe = [&](Nanos after) {
    cluster.scheduler.RunFor(after);
    return cluster.Ask(0, kDescribeBrokerCall, v1::DescribeBrokerRequest()).value();
  };
  const GroupId group = cluster.node(0).broker().catalogue().FindGroup("t", {}).value();
  DiskImage image;
  TakeImage(cluster.node(0).disk(), JoinPath("data/groups", storage::GroupDirectoryName(group)),
            &image);
  const auto first = std::ranges::find_if(
      image.files, [](const auto& file) { return file.first.ends_with(".log"); });
  // The segment start holds no record, so nothing is lost.
  ASSERT_TRUE(cluster.node(0).disk().Corrupt(first->first, 4096, "????????").ok());
  const v1::DescribeBrokerReply repaired = describe(600 * kSecond);
  ASSERT_EQ(repaired.conditions_size(), 1) << Causes(repaired);
  EXPECT_EQ(ReadConditions(repaired.conditions())[0].code, ConditionCode::kDamageFound);
  EXPECT_EQ(Causes(describe(3200 * kSecond)), "");
}

TEST(ConditionsOfOneBrokerTest, ARefusedReadIsReported) {
  SimCluster cluster(32, 1, {.scrub_period = 5 * kSecond});
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.MakeSegments("t", 40);
  const auto describe = [&] {
    cluster.scheduler.RunFor(20 * kSecond);
    return cluster.Ask(0, kDescribeBrokerCall, v1::DescribeBrokerRequest()).value();
  };
  EXPECT_EQ(Causes(describe()), "");
  cluster.node(0).disk().AddFault(
      {.kind = SimFault::Kind::kReadError, .path_prefix = "data/groups", .count = 1});
  EXPECT_THAT(Causes(describe()), testing::HasSubstr("has refused to read stored data"));
  cluster.node(0).Crash();
  cluster.node(0).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_EQ(Causes(describe()), "");
}

TEST(ConditionsOfOneBrokerTest, DiskFailed) {
  SimBroker broker(33);
  broker.CreateTopic("t", 1);
  broker.disk().AddFault({.kind = SimFault::Kind::kSyncError, .path_prefix = "data/journal"});
  ProduceRequest request;
  request.topic = "t";
  request.items.push_back({PartitionId(0), std::vector<PlainRecord>{PlainRecord{}}});
  const auto refused = broker.Ask(&BrokerService::Produce, std::move(request));
  const absl::Status why = refused.ok() ? refused->results.at(0).status : refused.status();
  EXPECT_THAT(
      std::string(MessageOf(why)),
      testing::AllOf(testing::HasSubstr("journal: "), testing::Not(testing::HasSubstr("data/"))));
  (void)broker.Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest());
  broker.scheduler.RunFor(3 * kSecond);
  const auto reply = broker.Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest());
  ASSERT_TRUE(reply.ok());
  EXPECT_EQ(reply->directory_state(), "failed");
  const auto conditions = ReadConditions(reply->conditions());
  const auto failed = std::ranges::find(conditions, ConditionCode::kDiskFailed, &Condition::code);
  ASSERT_NE(failed, conditions.end()) << Causes(*reply);
  EXPECT_GE(failed->age, 3 * kSecond);
  EXPECT_LT(failed->age, 4 * kSecond);
  EXPECT_THAT(failed->cause, testing::HasSubstr("data/journal"));
}

TEST(ClientErrorsTest, DirectoriesAreHiddenInAnyWording) {
  const auto shown = [](const char* text, const char* root) {
    return std::string(MessageOf(WithoutDirectories(MakeError(Reason::DISK_FAILED, text), root)));
  };
  EXPECT_EQ(shown("read \"/a b/groups/7/1.log\": Input/output error", "/a b"),
            "read \"1.log\": Input/output error");
  EXPECT_EQ(shown("/a b/journal/2.jnl in /a b failed", "/a b"), "2.jnl in a b failed");
  EXPECT_EQ(shown("data of metadata/0 in data/journal", "data"), "data of metadata/0 in journal");
  const absl::Status secret = WithFact(MakeError(Reason::DATA_LOSS, "key"), Fact::kPublicText, "x");
  EXPECT_EQ(MessageOf(WithoutDirectories(secret, "data")), "x");
}

TEST(ConditionsOfOneBrokerTest, DiskFull) {
  SimBroker broker(32);
  broker.CreateTopic("t", 1);
  const auto look = [&] {
    const auto reply = broker.Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest());
    EXPECT_TRUE(reply.ok());
    return *reply;
  };
  EXPECT_TRUE(look().conditions().empty());
  EXPECT_EQ(look().directory_state(), "ok");
  broker.disk().SetCapacity(0);
  for (int i = 0; i < 200 && broker.broker().directory().AdmitData().ok(); ++i) {
    ProduceRequest request;
    request.topic = "t";
    PlainRecord record;
    record.value = std::string(900'000, 'x');
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
    (void)broker.Ask(&BrokerService::Produce, std::move(request));
  }
  ASSERT_FALSE(broker.broker().directory().AdmitData().ok());
  const v1::DescribeBrokerReply full = look();
  ASSERT_EQ(full.conditions_size(), 1) << Causes(full);
  EXPECT_EQ(ReadConditions(full.conditions())[0].code, ConditionCode::kDiskFull);
  EXPECT_THAT(ReadConditions(full.conditions())[0].cause,
              testing::HasSubstr("data directory \"data\""));
  EXPECT_THAT(ReadConditions(full.conditions())[0].cause, testing::HasSubstr("the disk is full"));
  EXPECT_EQ(full.directory_state(), "full");
  ProduceRequest request;
  request.topic = "t";
  request.items.push_back({PartitionId(0), std::vector<PlainRecord>(1)});
  const auto refused = broker.Ask(&BrokerService::Produce, std::move(request));
  const absl::Status why = refused.ok() ? refused->results.at(0).status : refused.status();
  EXPECT_EQ(ReasonOf(why), Reason::NO_SPACE);
  EXPECT_THAT(std::string(MessageOf(why)), testing::Not(testing::HasSubstr("\"data")));
  broker.scheduler.RunFor(3 * kSecond);
  EXPECT_GE(ReadConditions(look().conditions())[0].age, 3 * kSecond);
}

}  // namespace
}  // namespace varve::server
