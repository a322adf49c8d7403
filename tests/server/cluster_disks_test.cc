// Brokers whose disks lag behind, are wiped, damaged, stalled or put back: the others help them.
#include <gtest/gtest.h>

#include <algorithm>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// A replica that was away while the log was trimmed gets it as files.
// One partition, and a broker that was away while 40 records were written and the first deleted.
class InstallTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    auto request = CreationOf("t", 1, 3);
    request.mutable_config()->set_segment_bytes(64 << 10);
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
    ASSERT_TRUE(cluster.Append("t", 0, "first").ok());
    leader = *cluster.LeaderOf("t", 0);
    away = (leader + 1) % 3;
    cluster.node(away).Crash();
    for (int i = 0; i < 40; ++i) ASSERT_TRUE(cluster.Append("t", 0, std::string(10'000, 'x')).ok());
    Trim(Offset{35});
    cluster.scheduler.RunFor(2 * kSecond);
  }
  void Trim(Offset before) {
    const auto trim = TrimRequestOf("t", before);
    const auto trimmed = cluster.Ask(*cluster.LeaderOf("t", 0), kDeleteRecordsCall, trim);
    ASSERT_EQ(ItemStatusOf(trimmed), absl::OkStatus());
  }
  void ExpectInstalled(Offset wanted_start) {
    const GroupId group = *cluster.node(away).broker().catalogue().FindGroup("t", PartitionId(0));
    Offset start, end;
    for (int wait = 0; wait < 400 && end < Offset{41}; ++wait) {
      cluster.scheduler.RunFor(50 * kMillisecond);
      cluster.node(away).broker().partitions().With(group, [&](Partition* partition) {
        start = partition->log().start().offset;
        end = partition->log().end().next_offset;
      });
    }
    EXPECT_EQ(end, Offset{41});
    EXPECT_EQ(start, wanted_start);
    // It counts: with another one gone it makes the majority.
    cluster.node((leader + 2) % 3).Crash();
    EXPECT_TRUE(cluster.Append("t", 0, "last").ok());
  }

  SimCluster cluster{4, 3};
  size_t leader = 0, away = 0;
};

TEST_F(InstallTest, AReplicaBehindTheLogStartIsInstalled) {
  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  ExpectInstalled(Offset{35});
}

// What the leader offered first is not there any more when it is asked for.
TEST_F(InstallTest, ATrimMeanwhileIsFollowedByAnotherOffer) {
  const NodeId from = cluster.node(leader).id(), to = cluster.node(away).id();
  cluster.network.CutLane(from, to, raft::Lane::kBulk);
  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.network.Cut(to, cluster.node((leader + 2) % 3).id());  // or that broker would relay
  cluster.scheduler.RunFor(2 * kSecond);
  ASSERT_EQ(cluster.LeaderOf("t", 0), leader);
  Trim(Offset{39});
  cluster.network.Heal();
  ExpectInstalled(Offset{39});
}

// A wiped disk is a new replica; it does not vote for what it has forgotten.
TEST(ClusterTest, AWipedBrokerComesBackUnderANewEpoch) {
  SimCluster cluster(5, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "kept").ok());
  const size_t wiped = (*cluster.Controller() + 1) % 3;
  cluster.node(wiped).Crash();
  cluster.node(wiped).Wipe();
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(wiped).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  const NodeId node = cluster.node(wiped).id();
  std::vector<ReplicaId> voters;
  cluster.node(*cluster.Controller()).broker().partitions().With(kMetadataGroup, [&](Partition* m) {
    voters = m->core().log().configuration().voters;
  });
  cluster.scheduler.RunFor(kSecond);
  ASSERT_EQ(voters.size(), 3u);
  for (const ReplicaId voter : voters)
    EXPECT_EQ(voter.epoch, ReplicaEpoch(voter.node == node ? 2 : 1)) << voter.node;
  const GroupId group = *cluster.node(wiped).broker().catalogue().FindGroup("t", PartitionId(0));
  cluster.OnReplica(wiped, group, [&](Partition* replica) {
    ASSERT_NE(replica, nullptr);
    EXPECT_EQ(replica->self(), (ReplicaId{node, ReplicaEpoch(2)}));
    EXPECT_EQ(replica->core().log().configuration().voters.size(), 3u);
    EXPECT_EQ(replica->bounds().high_watermark, Offset(1));
  });
  EXPECT_EQ(*cluster.ReadAll("t", 0), std::vector<std::string>{"kept"});
}

// It has forgotten what it acknowledged, so that one other and it are no majority.
TEST(ClusterTest, AWipedBrokerDoesNotVoteBeforeItIsLetIn) {
  SimCluster cluster(16, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "kept").ok());
  const size_t wiped = (*cluster.Controller() + 1) % 3, away = (wiped + 1) % 3;
  cluster.node(wiped).Crash();
  cluster.node(wiped).Wipe();
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(away).Crash();
  cluster.node(wiped).Start();
  EXPECT_FALSE(cluster.Append("t", 0, "by one of three").ok());
  EXPECT_FALSE(cluster.node(wiped).has_broker()) << "it waits to be let in";
  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  const auto after = cluster.Append("t", 0, "after");
  EXPECT_TRUE(after.ok()) << after.status();
  const auto all = cluster.ReadAll("t", 0);
  ASSERT_TRUE(all.ok()) << all.status();
  ASSERT_FALSE(all->empty());
  EXPECT_EQ(all->front(), "kept");
  EXPECT_EQ(all->back(), "after");
}

// A new directory counts its processes from 1 again: it is heard all the same.
TEST(ClusterTest, AWipedBrokerIsHeardAlthoughItsProcessesAreCountedAnew) {
  for (const Nanos away : {20 * kMillisecond, 2 * kSecond}) {
    SCOPED_TRACE(testing::Message() << away / kMillisecond << " ms away");
    SimCluster cluster(15, 3);
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
    const size_t wiped = *cluster.LeaderOf("t", 0);
    for (int i = 0; i < 3; ++i) {
      cluster.node(wiped).Crash();
      cluster.scheduler.RunFor(kSecond);
      cluster.node(wiped).Start();
      ASSERT_TRUE(cluster.AwaitReady());
      cluster.scheduler.RunFor(kSecond);
    }
    cluster.node(wiped).Crash();
    cluster.node(wiped).Wipe();
    cluster.scheduler.RunFor(away);
    cluster.node(wiped).Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(kSecond);
    for (size_t i = 0; i < 3; ++i)
      EXPECT_TRUE(cluster.node(i).broker().cluster_view().IsLive(cluster.node(wiped).id())) << i;
    EXPECT_TRUE(cluster.Append("t", 0, "x").ok());
  }
}

// Paths of a group's segments on a node's disk, oldest first.
std::vector<std::string> SegmentsOn(SimNode& node, GroupId group) {
  std::vector<std::string> out;
  const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
  const auto listed = node.disk().List(directory);
  EXPECT_TRUE(listed.ok()) << listed.status();
  for (const DirectoryEntry& entry : *listed)
    if (entry.name.ends_with(".log")) out.push_back(JoinPath(directory, entry.name));
  std::sort(out.begin(), out.end());
  return out;
}

bool AwaitRepair(SimCluster& cluster, size_t node, GroupId group) {
  size_t damaged = 1;
  for (int wait = 0; wait < 300 && damaged > 0; ++wait) {
    cluster.scheduler.RunFor(100 * kMillisecond);
    cluster.OnReplica(node, group, [&](Partition* partition) {
      damaged = partition == nullptr ? 1 : partition->log().damaged_ranges().size();
    });
  }
  return damaged == 0;
}

TEST(ClusterTest, SegmentsThatAreLostComeBackFromAnotherReplica) {
  SimCluster cluster(7, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  cluster.MakeSegments("t", 40);
  const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  const size_t broken = (*cluster.LeaderOf("t", 0) + 1) % 3;
  cluster.node(broken).Stop();
  const auto segments = SegmentsOn(cluster.node(broken), group);
  ASSERT_GT(segments.size(), 3u);
  ASSERT_TRUE(cluster.node(broken).disk().RemoveFile(segments[1]).ok());
  ASSERT_TRUE(cluster.node(broken).disk().RemoveFile(segments[3]).ok());
  cluster.node(broken).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_EQ(cluster.node(broken).broker().directory().recovery().damaged, 2u);
  // Also the first request, which finds no connection yet, and the next segment behind the first.
  const MonoTime begin = cluster.scheduler.Now();
  EXPECT_TRUE(AwaitRepair(cluster, broken, group));
  EXPECT_LT(cluster.scheduler.Now() - begin, 2 * kSecond);
  // With the very same segments as the others have.
  for (size_t i = 0; i < 3; ++i)
    EXPECT_EQ(SegmentsOn(cluster.node(i), group).size(), segments.size());
  const auto all = cluster.ReadAll("t", 0);
  ASSERT_TRUE(all.ok()) << all.status();
  EXPECT_EQ(all->size(), 40u);
}

// Whoever asks the broker of a suspect replica is sent to those that can answer.
TEST(ClusterTest, ASuspectReplicaSendsClientsToTheOthers) {
  SimCluster cluster(14, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  cluster.MakeSegments("t", 4);
  const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  const size_t hurt = *cluster.LeaderOf("t", 0);
  cluster.node(hurt).Stop();
  SimFileSystem& disk = cluster.node(hurt).disk();
  const std::string segment = SegmentsOn(cluster.node(hurt), group).back();
  ASSERT_TRUE(disk.TruncateDurable(segment, disk.Stat(segment)->size - 500).ok());
  cluster.node(hurt).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_EQ(cluster.node(hurt).broker().directory().recovery().suspect, 1u);
  const auto leader = cluster.LeaderOf("t", 0);
  ASSERT_TRUE(leader.has_value());
  ProduceRequest produce;
  produce.topic = "t";
  produce.items.push_back({PartitionId(0), std::vector<PlainRecord>{PlainRecord{}}});
  const auto refused = cluster.Ask(hurt, &BrokerService::Produce, std::move(produce));
  ASSERT_TRUE(refused.ok()) << refused.status();
  EXPECT_EQ(ErrorDetail("leader_address", refused->results[0].status),
            SimNode::ClientAddress(cluster.node(*leader).id()))
      << refused->results[0].status;
  FetchRequest fetch;
  fetch.partitions.push_back({"t", PartitionId(0), Offset{0}, 0});
  const auto fetched = cluster.Ask(hurt, &BrokerService::Fetch, std::move(fetch));
  ASSERT_TRUE(fetched.ok()) << fetched.status();
  EXPECT_EQ(ReasonOf(fetched->results[0].status), Reason::NOT_LEADER) << fetched->results[0].status;
  ListOffsetsRequest offsets;
  offsets.items.push_back({"t", PartitionId(0), StartPosition{}});
  const auto start = cluster.Ask(hurt, &BrokerService::ListOffsets, std::move(offsets));
  ASSERT_TRUE(start.ok()) << start.status();
  EXPECT_EQ(ReasonOf(start->results[0].status), Reason::NOT_LEADER) << start->results[0].status;
  const auto topic = cluster.Ask(hurt, kGetTopicCall, kLookUpOf("t"));
  ASSERT_TRUE(topic.ok()) << topic.status();
  EXPECT_EQ(NodeId(topic->topic().partitions(0).leader_node()), cluster.node(*leader).id());
}

TEST(ClusterTest, ABitThatFlippedIsFoundByScrubbingAndRepaired) {
  SimCluster cluster(8, 3, {.scrub_period = 20 * kSecond});
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  cluster.MakeSegments("t", 40);
  const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
  const size_t broken = *cluster.LeaderOf("t", 0);
  const std::string path = SegmentsOn(cluster.node(broken), group)[1];
  ASSERT_TRUE(cluster.node(broken).disk().Corrupt(path, 20'000, "?").ok());
  bool found = false;
  for (int wait = 0; wait < 600 && !found; ++wait) {
    cluster.scheduler.RunFor(100 * kMillisecond);
    found = cluster.node(broken).broker().directory().scrub_stats().damaged > 0;
  }
  ASSERT_TRUE(found);
  EXPECT_TRUE(AwaitRepair(cluster, broken, group));
  const auto all = cluster.ReadAll("t", 0);
  ASSERT_TRUE(all.ok()) << all.status();
  EXPECT_EQ(all->size(), 40u);
}

// Nobody writes any more, so that no segment is closed for another reason.
TEST(ClusterTest, DamageInTheActiveSegmentIsRepaired) {
  for (const size_t behind_leader : {0, 1}) {
    SimCluster cluster(8, 3, {.scrub_period = 5 * kSecond});
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.MakeSegments("t", 4);
    const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
    SimNode& broken = cluster.node((*cluster.LeaderOf("t", 0) + behind_leader) % 3);
    const std::string path = SegmentsOn(broken, group).back();
    ASSERT_TRUE(broken.disk().Corrupt(path, 20'000, "?").ok());
    cluster.scheduler.RunFor(30 * kSecond);
    EXPECT_FALSE(broken.disk().Stat(path).ok()) << behind_leader;
    EXPECT_EQ(cluster.ReadAll("t", 0).value().size(), 4u);
  }
}

TEST(ClusterTest, AReaderThatMeetsDamageWaitsForItsRepairUnlessAllCopiesAreBad) {
  for (const size_t bad_copies : {1, 3}) {
    SimNodeOptions options;
    options.directory.cache_bytes = 32 << 10;
    SimCluster cluster(8, 3, options);
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.MakeSegments("t", 20);
    const GroupId group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
    for (size_t i = 0; i < bad_copies; ++i) {
      SimNode& broken = cluster.node((*cluster.LeaderOf("t", 0) + i) % 3);
      ASSERT_TRUE(broken.disk().Corrupt(SegmentsOn(broken, group)[1], 20'000, "?").ok());
    }
    absl::Status read = cluster.ReadAll("t", 0).status();
    for (int i = 0; i < 60 && !read.ok() && ReasonOf(read) != Reason::DATA_LOSS; ++i) {
      cluster.scheduler.RunFor(kSecond);
      read = cluster.ReadAll("t", 0).status();
    }
    EXPECT_EQ(ReasonOf(read), bad_copies == 1 ? Reason::OK : Reason::DATA_LOSS) << read;
  }
}

// Its followers commit without it, so that nobody else has a reason to replace it. The write that
// stalls lets the others run on: they are looked at meanwhile, and again when the disk answers.
TEST(ClusterTest, ADiskThatStallsLosesItsLeadershipsUntilItAnswers) {
  SimCluster cluster(9, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 3, 3).ok());
  cluster.scheduler.RunFor(15 * kSecond);  // leaders are spread
  const size_t slow = *cluster.LeaderOf("t", 0);
  const NodeId slow_node = cluster.node(slow).id();
  Broker& other = cluster.node((slow + 1) % 3).broker();
  const auto led_by_slow = [&] {
    size_t led = 0;
    for (uint32_t p = 0; p < 3; ++p) {
      const auto leader =
          other.cluster_view().LeaderOf(*other.catalogue().FindGroup("t", PartitionId(p)));
      if (!leader || leader->node == slow_node) ++led;
    }
    return led;
  };
  ASSERT_EQ(led_by_slow(), 1u);
  const Nanos stall_after = storage::DataDirectoryOptions().stall_after;
  cluster.node(slow).disk().AddFault({.kind = SimFault::Kind::kStall,
                                      .path_prefix = "data/journal",
                                      .count = 1,
                                      .stall = stall_after + 10 * kSecond});
  std::vector<size_t> seen;
  const auto observer = cluster.scheduler.NewExecutor("observer");
  for (const Nanos after : {stall_after - kSecond, stall_after + 3 * kSecond})
    observer->RunAt(cluster.scheduler.Now() + after, [&] { seen.push_back(led_by_slow()); });
  for (uint32_t p = 0; p < 3; ++p) EXPECT_TRUE(cluster.Append("t", p, "x", 60 * kSecond).ok());
  EXPECT_EQ(seen, (std::vector<size_t>{1, 0}));
  cluster.scheduler.RunFor(15 * kSecond);
  EXPECT_EQ(led_by_slow(), 1u);
}

// Tells a broker alone to append one record, and waits for no answer.
void AppendAt(SimCluster& cluster, size_t node, const std::string& topic, uint32_t partition,
              const std::string& value) {
  ProduceRequest request;
  request.topic = topic;
  request.items.push_back(
      {PartitionId(partition), std::vector<PlainRecord>{PlainRecord{.value = value}}});
  cluster.node(node).broker().service().Produce(cluster.Context(), std::move(request),
                                                [](const auto&) {});
  cluster.scheduler.RunFor(100 * kMillisecond);
}

// A former leader hears that something else is committed in the place of its last entry, and its
// disk does not take that any more. The entry that it has there is nobody's to read or fold.
TEST(ClusterTest, AFailedDiskOffersNoLostEntryAsACommittedOne) {
  SimCluster cluster(11, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.CreateTopic("alone", 3, 1).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "first").ok());
  const size_t former = *cluster.LeaderOf("t", 0);
  const GroupId group = *cluster.node(former).broker().catalogue().FindGroup("t", PartitionId(0));
  cluster.Isolate(former);
  AppendAt(cluster, former, "t", 0, "lost");
  Index lost;
  cluster.OnReplica(former, group,
                    [&](Partition* replica) { lost = replica->log().end().last_index; });
  ASSERT_TRUE(cluster.Append("t", 0, "kept").ok());
  // It hears who leads now, in which term, and no entry yet.
  const auto connect = [&](bool entries) {
    const NodeId self = cluster.node(former).id();
    for (const NodeId other : cluster.Ids()) {
      if (other == self) continue;
      cluster.network.Mend(self, other);
      cluster.network.Mend(other, self);
      if (!entries) cluster.network.CutLane(other, self, raft::Lane::kBulk);
    }
  };
  connect(false);
  cluster.scheduler.RunFor(300 * kMillisecond);

  cluster.node(former).disk().AddFault(
      {.kind = SimFault::Kind::kWriteError, .path_prefix = "data/groups"});
  for (uint32_t p = 0; p < 3; ++p) AppendAt(cluster, former, "alone", p, "fails");
  connect(true);
  cluster.scheduler.RunFor(kSecond);
  cluster.OnReplica(former, group, [&](Partition* replica) {
    EXPECT_GE(replica->commit_index(), lost) << "it has not heard of the others";
    EXPECT_LT(replica->foldable_index(), lost);
  });
}

// A directory that is put back from an older image is whole; the others know better.
TEST(ClusterTest, ARestoredImageIsSuspectAsSoonAsAPeerAnswers) {
  SimCluster cluster(6, 3);
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.CreateTopic("t", 1, 3).ok());
  ASSERT_TRUE(cluster.Append("t", 0, "one").ok());
  cluster.scheduler.RunFor(kSecond);
  const size_t restored = (*cluster.Controller() + 1) % 3;
  cluster.node(restored).Crash();
  const auto image = cluster.node(restored).TakeImage();
  cluster.node(restored).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cluster.Append("t", 0, StrCat("later ", i)).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(restored).Crash();
  cluster.node(restored).RestoreImage(image);
  cluster.node(restored).Start();
  cluster.scheduler.RunFor(3 * kSecond);
  ASSERT_TRUE(cluster.node(restored).has_broker());
  const GroupId group =
      *cluster.node((restored + 1) % 3).broker().catalogue().FindGroup("t", PartitionId(0));
  // The data group is opened only when the metadata that the image knows committed names it.
  for (const GroupId each : {kMetadataGroup, group}) {
    absl::Status suspicion = MakeError(Reason::REPLICA_SUSPECT, "not open");
    cluster.node(restored).broker().partitions().With(each, [&](Partition* partition) {
      if (partition != nullptr) suspicion = partition->suspicion();
      EXPECT_TRUE(partition != nullptr || each == group);
    });
    cluster.scheduler.RunFor(kSecond);
    EXPECT_EQ(ReasonOf(suspicion), Reason::REPLICA_SUSPECT) << suspicion;
  }
  EXPECT_TRUE(cluster.Append("t", 0, "the others go on").ok());
}

}  // namespace
}  // namespace varve::server
