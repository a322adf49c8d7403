// The rules that every restore keeps, on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <regex>
#include <set>

#include "common/base/error_detail.h"
#include "server/api/share_group_service.h"
#include "server/api/status_messages.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/new_history.h"
#include "server/object_storage/backup/restore/restored_ids.h"
#include "server/partition/partition_host.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/server/queues/service/queue_client.h"

namespace varve::server::restore_invariants_test {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr WallTime kToday(1'800'000'000'000);
constexpr int64_t kYearMs = int64_t{365} * 24 * 3600 * 1000;

class RestoreInvariantsTest : public testing::Test {
 protected:
  static BackupSettings Manual() { return {.interval = 0, .part_bytes = 32 << 10}; }
  TieredCluster& Begin(size_t nodes, const std::vector<TopicSetting>& settings = {}) {
    TieredCluster& cluster = clusters_.emplace_back(1, nodes, Manual());
    cluster.sim.scheduler.SetWall(kToday);
    EXPECT_EQ(cluster.AwaitStart(), absl::OkStatus());
    EXPECT_EQ(cluster.CreateTopic("t", settings), absl::OkStatus());
    return cluster;
  }
  // The cluster gets a copy of the store, so it learns nothing of other restores.
  TieredCluster& Restore(const StoredObjects& objects, RestoreOptions options = {},
                         size_t nodes = 1) {
    const WallTime now = clusters_.back().Wall();
    TieredCluster& cluster = clusters_.emplace_back(++seed_, nodes, Manual(), options, objects);
    cluster.sim.scheduler.SetWall(now);
    EXPECT_EQ(cluster.AwaitStart(), absl::OkStatus());
    return cluster;
  }
  static RestoreOptions WithRandomGap() {
    RestoreOptions options;
    options.offset_gap = kRandomOffsetGap;
    return options;
  }
  static StoredObjects BackUp(TieredCluster& cluster) {
    EXPECT_TRUE(cluster.Backup().value().complete);
    const std::string generation = cluster.sim.node(0).broker().catalogue().generation().ToString();
    StoredObjects own = cluster.bucket().objects();
    std::erase_if(own,
                  [&](const auto& one) { return one.first.find(generation) == one.first.npos; });
    return own;
  }
  static void Write(TieredCluster& cluster, const std::string& prefix, int count) {
    for (int i = 0; i < count; ++i) ASSERT_TRUE(cluster.Write({"t", StrCat(prefix, i)}).ok());
  }
  static absl::StatusOr<ProduceResult> WriteAsKafka(TieredCluster& cluster, ProducerPair pair,
                                                    int32_t sequence) {
    return cluster.AskLeader<ProduceReply, ProduceRequest>(&BrokerService::Produce, [=] {
      ProduceRequest request = SentRecord{"t", StrCat(sequence), {}, {}, pair}.Request();
      request.items.front().first_sequence = sequence;
      request.items.front().options.any_first_sequence = true;
      return request;
    });
  }
  static absl::StatusOr<HeartbeatReply> Beat(TieredCluster& cluster, GroupEpoch epoch) {
    HeartbeatRequest request{"g", "m", 7, epoch, Subscription{{"t"}}};
    request.subscription->session_timeout = request.subscription->progress_timeout = 60 * kSecond;
    return cluster.Await<HeartbeatReply>(
        BackedUpCluster::Method(&Broker::groups, &GroupService::Heartbeat, request));
  }
  static absl::StatusOr<ShownPoint> RestoreTopic(TieredCluster& cluster,
                                                 const RestoreTopicArguments& request) {
    return cluster.Await<ShownPoint>(RestoreTopicCall(request));
  }
  static void DeleteTopic(TieredCluster& cluster) {
    ASSERT_TRUE(cluster.sim.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  }
  // Makes the cluster hand out one identity of each kind, and checks that it is new.
  void ExpectNewIdentities(TieredCluster& cluster) {
    const std::string name = StrCat("new-", clusters_.size());
    ASSERT_EQ(cluster.CreateTopic(name), absl::OkStatus());
    const TopicRef topic = cluster.sim.node(0).broker().catalogue().Find(name);
    for (const std::string& identity :
         {StrCat("producer ", cluster.Open("").value().producer),
          StrCat("producer ", cluster.Open("shop").value().producer),
          StrCat("leader epoch ", cluster.Write({"t", "x"}).value().leader_epoch),
          StrCat("member epoch ", Beat(cluster, {}).value().epoch),
          StrCat("group ", topic->partitions.front().group), topic->id.ToString()})
      EXPECT_TRUE(identities_.insert(identity).second) << identity;
  }

  // Checks that `topic` has every record of `written` that `losses` does not list, and no other.
  static void ExpectExactLosses(TieredCluster& cluster, const std::string& topic,
                                const ReadRecords& written,
                                const std::vector<std::string>& losses) {
    std::map<Offset, std::string> expected, found;
    for (const PlainRecord& record : written) expected[record.offset] = *record.value;
    const std::regex range("^t/0: (the records of producer \\d+ at )?offsets (\\d+) to (\\d+)");
    for (const std::string& loss : losses) {
      std::smatch match;
      if (!std::regex_search(loss, match, range)) continue;
      std::erase_if(expected, [&](const auto& record) {
        return record.first >= Offset(std::stoll(match[2])) &&
               record.first <= Offset(std::stoll(match[3])) &&
               (!match[1].matched || record.second.starts_with("committed"));
      });
    }
    const absl::StatusOr<ReadRecords> read = cluster.Read(topic, cluster.Start(topic));
    ASSERT_EQ(read.status(), absl::OkStatus());
    for (const PlainRecord& record : *read) found[record.offset] = *record.value;
    EXPECT_TRUE(found == expected) << found.size() << " records in place of " << expected.size()
                                   << " after " << testing::PrintToString(losses);
  }
  // Restores without the object, and checks the losses, the replicas and the next backup.
  void ExpectLossOfOnly(const StoredObjects& damaged, const ReadRecords& written, size_t nodes) {
    std::vector<std::string> losses;
    RestoreOptions options;
    options.accept_loss = [&](const std::string& loss) { losses.push_back(loss); };
    TieredCluster& restored = Restore(damaged, options, nodes);
    ASSERT_FALSE(HasFatalFailure() || !restored.sim.node(0).ready());
    ExpectExactLosses(restored, "t", written, losses);
    EXPECT_EQ(restored.CommittedOffset("g", "t").status(), absl::OkStatus());
    const StoredObjects again = BackUp(restored);
    EXPECT_EQ(restored.Verify().status(), absl::OkStatus());
    restored.RunFor(nodes > 1 ? 5 * kSecond : 0);
    restored.sim.node(0).Crash();
    if (nodes == 1) restored.sim.node(0).Start();
    ExpectExactLosses(restored, "t", written, losses);
    EXPECT_GT(restored.Write({"t", "next"}).value().base_offset, written.back().offset);
    ExpectExactLosses(Restore(again), "t", written, losses);
    while (clusters_.size() > 1) clusters_.pop_back();
  }

  void ExpectNoReaderSkips(TieredCluster& first);

  std::deque<TieredCluster> clusters_;
  std::set<std::string> identities_;
  uint64_t seed_ = 1;
};

TEST_F(RestoreInvariantsTest, NoTwoClustersHandOutTheSameIdentity) {
  TieredCluster& first = Begin(1);
  ExpectNewIdentities(first);
  const StoredObjects point = BackUp(first);
  ExpectNewIdentities(Restore(point));
  ExpectNewIdentities(Restore(point));
  const StoredObjects of_restored = BackUp(clusters_.back());
  ExpectNewIdentities(Restore(of_restored));
  ExpectNewIdentities(Restore(of_restored));
  for (const int64_t years : {-40, 0, 120, 0}) {
    clusters_.back().sim.scheduler.StepWall(years * kYearMs);
    ExpectNewIdentities(Restore(point));
  }
}

TEST(RestoredTermTest, RisesWithTheClockAndLeavesRoomForElections) {
  const RestoredTerm first = ChooseRestoredTerm(Term(7), {}, kToday);
  const WallTime later = kToday + first.wait / kMillisecond;
  EXPECT_GT(ChooseRestoredTerm(Term(7), {}, later).term, first.term + 3);
  const RestoredTerm second = ChooseRestoredTerm(first.term + 3, {}, later);
  EXPECT_GT(second.term, first.term + 3 + kTermsLeftForLostElections);
  EXPECT_GT(ChooseRestoredTerm(Term(7), {}, later + second.wait / kMillisecond).term,
            second.term + 3);
  for (int64_t years = -60; years < 200; ++years) {
    const RestoredTerm next = ChooseRestoredTerm(first.term, {}, kToday + years * kYearMs);
    EXPECT_GT(next.term, first.term + kTermsLeftForLostElections);
    EXPECT_LT(next.term, kMaxTerm - 1'000'000);
    EXPECT_LE(next.wait, 18 * kSecond);
  }
}

TEST_F(RestoreInvariantsTest, AClockThatIsBehindChoosesNoEpochThatTheStoreShows) {
  TieredCluster& first = Begin(1);
  Write(first, "a", 1);
  const StoredObjects point = BackUp(first);
  RestoreOptions options;
  options.choice.generation = first.sim.node(0).broker().catalogue().generation();
  TieredCluster& second = Restore(point);
  const Term seen = second.Write({"t", "x"}).value().leader_epoch;
  ASSERT_TRUE(second.Backup().ok());
  second.sim.scheduler.StepWall(-kYearMs);
  TieredCluster& third = Restore(second.bucket().objects(), options);
  EXPECT_GT(third.Write({"t", "x"}).value().leader_epoch, seen);

  // A topic restore also knows the terms of the other generations.
  first.bucket().objects() = second.bucket().objects();
  first.sim.node(0).StepWall(-kYearMs);
  first.sim.node(0).broker().partitions().clock_watch().Confirm();
  DeleteTopic(first);
  ASSERT_EQ(RestoreTopic(first, {"t"}).status(), absl::OkStatus());
  EXPECT_GT(first.Write({"t", "x"}).value().leader_epoch, seen);
}

TEST_F(RestoreInvariantsTest, AnIdempotentProducerGoesOnAndWritesNothingTwice) {
  TieredCluster& first = Begin(1);
  const ProducerPair pair = first.Open("").value();
  ASSERT_TRUE(WriteAsKafka(first, pair, 0).ok());
  EXPECT_EQ(ReasonOf(WriteAsKafka(first, pair, 2).status()), Reason::OUT_OF_ORDER_SEQUENCE);
  const StoredObjects point = BackUp(first);
  TieredCluster& restored = Restore(point);
  EXPECT_TRUE(WriteAsKafka(restored, pair, 0).value().duplicate);
  EXPECT_EQ(WriteAsKafka(restored, pair, 5).status(), absl::OkStatus());
  EXPECT_EQ(ReasonOf(WriteAsKafka(restored, pair, 7).status()), Reason::OUT_OF_ORDER_SEQUENCE);
  EXPECT_THAT(restored.Values("t"), ElementsAre("0", "5"));
  EXPECT_EQ(WriteAsKafka(Restore(point), {pair.producer, 1}, 3).status(), absl::OkStatus());
}

// Whichever two points are restored in turn, a reader is sent back to where the logs agree.
void RestoreInvariantsTest::ExpectNoReaderSkips(TieredCluster& first) {
  std::vector<StoredObjects> points;
  for (const char* prefix : {"a", "b"}) {
    Write(first, prefix, 4);
    points.push_back(BackUp(first));
  }
  for (const size_t point : {1, 0, 0, 1, 1}) {
    TieredCluster& before = clusters_.back();
    Write(before, StrCat("lost", clusters_.size()), 2);
    const std::vector<std::string> seen = before.Values("t");
    const Term epoch = before.Fetch("t", Offset(0)).value().leader_epoch;
    TieredCluster& after = Restore(points[point]);
    Write(after, "new", 3);
    FetchRequest request;
    request.partitions.push_back({"t", PartitionId(0), Offset(std::ssize(seen)), 0, epoch});
    const absl::Status status =
        after.sim.Ask(0, &BrokerService::Fetch, request).value().results.front().status;
    ASSERT_EQ(ReasonOf(status), Reason::LOG_DIVERGED) << clusters_.size();
    const int64_t same =
        std::ranges::mismatch(seen, clusters_.back().Values("t")).in1 - seen.begin();
    EXPECT_LE(std::stoll(ErrorDetail("divergent_offset", status)), same);
  }
}

TEST_F(RestoreInvariantsTest, AReaderNeverSkipsARecord) { ExpectNoReaderSkips(Begin(1)); }

TEST_F(RestoreInvariantsTest, AReaderNeverSkipsARecordOfAClusterThatWasJustRestored) {
  ExpectNoReaderSkips(Restore(BackUp(Begin(1))));
}

// The clock stands still, and the restores share no store, so they may even use the same epoch.
TEST_F(RestoreInvariantsTest, TheRandomGapKeepsEveryReaderFromSkipping) {
  TieredCluster& first = Begin(1);
  Write(first, "kept", 2);
  const StoredObjects point = BackUp(first);
  const WallTime now = first.Wall();
  for (int round = 0; round < 4; ++round) {
    TieredCluster& before = clusters_.back();
    const ProduceResult lost = before.Write({"t", "lost"}).value();
    before.sim.scheduler.SetWall(now);
    TieredCluster& after = Restore(point, WithRandomGap());
    Write(after, "new", 3);
    for (const Term epoch : {Term{}, lost.leader_epoch}) {
      FetchRequest request;
      request.partitions.push_back({"t", PartitionId(0), lost.base_offset + 1, 0, epoch});
      const absl::Status status =
          after.sim.Ask(0, &BrokerService::Fetch, request).value().results.front().status;
      if (status.ok()) {
        EXPECT_THAT(after.Values("t", lost.base_offset + 1), ElementsAre("new0", "new1", "new2"));
      } else {
        EXPECT_EQ(ReasonOf(status), Reason::LOG_DIVERGED);
      }
    }
  }
}

TEST_F(RestoreInvariantsTest, TheGapIsNoLag) {
  TieredCluster& first = Begin(3);
  Write(first, "a", 3);
  ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("behind", "t", Offset(1))).ok());
  ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("current", "t", Offset(3))).ok());
  TieredCluster& cluster = Restore(BackUp(first), WithRandomGap(), 3);
  const auto expect_lag = [&](int64_t behind) {
    const Offset next = cluster.Write({"t", "new"}).value().base_offset;
    cluster.RunFor(2 * kSecond);
    EXPECT_GT(next, Offset(int64_t{1} << 38));
    EXPECT_EQ(cluster.CommittedOffset("current", "t").value(), next);
    for (const auto& [group, lag] : {std::pair("behind", behind), {"current", 1}}) {
      const auto described = cluster.Await<DescribeGroupReply>(
          BackedUpCluster::Method(&Broker::groups, &GroupService::DescribeGroup, {group}));
      // The offsets of the deleted topic may still be listed, without a lag.
      EXPECT_THAT(described.value().partitions,
                  testing::Contains(testing::Field(&DescribedPartition::lag_records, lag)))
          << group;
    }
    ASSERT_TRUE(cluster.Await<bool>(BackedUpCluster::Commit("current", "t", next + 1)).ok());
  };
  expect_lag(3);
  cluster.RunFor(5 * kSecond);
  BackUp(cluster);
  const size_t controller = cluster.sim.Controller().value();
  ASSERT_TRUE(cluster.sim.Ask(controller, kDeleteTopicCall, kDeletionOf("t")).ok());
  ASSERT_EQ(RestoreTopic(cluster, {.topic = "t", .offset_gap = kRandomOffsetGap}).status(),
            absl::OkStatus());
  expect_lag(4);
}

TEST_F(RestoreInvariantsTest, TheGapIsCompactedUploadedAndBackedUpLikeOtherEntries) {
  for (const std::vector<TopicSetting>& settings : {Tiered(), {{"cleanup.policy", "compact"}}}) {
    clusters_.clear();
    const auto write = [](TieredCluster& cluster, int round) {
      for (int i = 0; i < 30; ++i) {
        const std::string key = StrCat(round, "-", i % 10);
        ASSERT_TRUE(
            cluster
                .Await<Offset>(BackedUpCluster::Produce({"t", key + std::string(10'000, 'x'), key}))
                .ok());
      }
      cluster.RunFor(20 * kSecond);
    };
    write(Begin(3, settings), 0);
    for (int round = 1; round < 3; ++round) {
      TieredCluster& cluster = Restore(BackUp(clusters_.back()), WithRandomGap(), 3);
      write(cluster, round);
      cluster.sim.node(cluster.Leader("t")).Crash();
      const std::vector<std::string> values = cluster.Values("t");
      EXPECT_EQ(std::set(values.begin(), values.end()).size(), 10 * (round + 1));
      for (size_t i = 0; i < 3; ++i)
        if (!cluster.sim.node(i).ready()) cluster.sim.node(i).Start();
      ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
      cluster.RunFor(20 * kSecond);
    }
  }
}

TEST_F(RestoreInvariantsTest, APartitionThatWasNeverUploadedGetsTheGapToo) {
  TieredCluster& first = Begin(3);
  ASSERT_EQ(first.CreateTopic("alone", {}, 1, 1), absl::OkStatus());
  ASSERT_TRUE(first.Write({"alone", "lost"}).ok());
  first.sim.node(first.Leader("alone")).Crash();
  first.RunFor(5 * kSecond);
  RestoreOptions options = WithRandomGap();
  options.choice.time = first.Backup().value().time;
  TieredCluster& restored = Restore(first.bucket().objects(), options, 3);
  ASSERT_TRUE(restored.Write({"alone", "new"}).ok());
  EXPECT_THAT(restored.Values("alone", Offset(1)), ElementsAre("new"));
  ASSERT_EQ(
      RestoreTopic(
          first, {.topic = "alone", .new_name = "u", .time = options.choice.time, .offset_gap = 10})
          .status(),
      absl::OkStatus());
  EXPECT_EQ(first.Write({"u", "new"}).value().base_offset, Offset(10));
}

TEST_F(RestoreInvariantsTest, AShareGroupBeginsAnewInAPartitionThatRepeatsItsOffsetsAndEpochs) {
  TieredCluster& first = Begin(3);
  ASSERT_EQ(first.CreateTopic("alone", {}, 1, 1), absl::OkStatus());
  ASSERT_TRUE(first.Write({"alone", "lost"}).ok());
  ASSERT_TRUE(Beat(first, {}).ok());  // creates the coordinators
  first.RunFor(5 * kSecond);
  const auto altered = first.Await<ShareOffsetsReply>(
      [](Broker& broker, const RequestContext& context, Reply<ShareOffsetsReply> reply) {
        broker.groups().share().AlterOffsets(context, {"s", {{"alone", PartitionId(0), Offset(1)}}},
                                             std::move(reply));
      });
  ASSERT_EQ(altered.value().results.at(0).status, absl::OkStatus());
  first.sim.node(first.Leader("alone")).Crash();
  first.RunFor(5 * kSecond);
  RestoreOptions options;
  options.offset_gap = 0;
  options.choice.time = first.Backup().value().time;
  TieredCluster& restored = Restore(first.bucket().objects(), options, 3);
  const ProduceResult written = restored.Write({"alone", "new"}).value();
  EXPECT_EQ(written.base_offset, Offset(0));
  EXPECT_GT(written.leader_epoch, Term(kTermsSkippedWithoutClock));
  const ReadShareStateRequest request{"s",
                                      {{{altered->results[0].topic, PartitionId(0)}, Term(1)}}};
  const auto read = restored.Await<ReadShareStateReply>(
      [&](Broker& broker, const RequestContext& /*context*/, Reply<ReadShareStateReply> reply) {
        broker.groups().share().ReadState(request, std::move(reply));
      });
  ASSERT_EQ(read.value().results.at(0).status, absl::OkStatus());
  EXPECT_EQ(read->results[0].progress.start, Offset(0));
}

TEST(RestoredTermTest, AClockBehindThePointGivesRandomTerms) {
  SimScheduler scheduler(1);
  scheduler.SetWall(kToday);
  const std::unique_ptr<Executor> home = scheduler.NewExecutor("restore");
  const std::unique_ptr<Random> random = SeededRandom(1);
  std::set<uint64_t> terms;
  for (int i = 0; i < 50; ++i) {
    DirectoryId owner;
    for (uint8_t& byte : owner.bytes) byte = static_cast<uint8_t>(random->Next());
    const auto restore =
        ReserveTerms(*home, scheduler.clock(), {{}, Term(7), 1000, owner, kToday + 600'000}).Take();
    EXPECT_EQ(restore.status(), absl::OkStatus());
    terms.insert(restore.value().term().value());
  }
  EXPECT_EQ(terms.size(), 50);
}

TEST_F(RestoreInvariantsTest, AGroupMemberMustJoinAgainAndFindsTheRestoredOffset) {
  TieredCluster& first = Begin(1);
  Write(first, "a", 3);
  ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("g", "t", Offset(2))).ok());
  const GroupEpoch epoch = Beat(first, {}).value().epoch;
  TieredCluster& restored = Restore(BackUp(first));
  EXPECT_EQ(ReasonOf(Beat(restored, epoch).status()), Reason::UNKNOWN_MEMBER);
  const HeartbeatReply joined = Beat(restored, {}).value();
  EXPECT_EQ(joined.assignment.value().size(), 1);
  EXPECT_LT(joined.epoch, GroupEpoch(1 << 24)) << "librdkafka cannot join such a group";
  EXPECT_EQ(restored.CommittedOffset("g", "t").value(), Offset(2));
}

// The queue gets each record once, however often its topic is deleted, replaced and restored.
TEST_F(RestoreInvariantsTest, AQueueKeepsItsPlaceInARestoredTopic) {
  TieredCluster& cluster = Begin(1);
  SimQueueClient client(cluster.sim, 0);
  client.Declare("q", {{"x-varve-topic", "t"}});
  client.Consume("q");
  std::vector<std::string> expected;
  const auto write = [&](const std::string& prefix) {
    Write(cluster, prefix, 2);
    expected.insert(expected.end(), {prefix + "0", prefix + "1"});
    EXPECT_EQ(client.Received(expected.size()), expected);
  };
  const auto bring_back = [&](WallTime point) {
    DeleteTopic(cluster);
    ASSERT_EQ(RestoreTopic(cluster, {.topic = "t", .time = point, .offset_gap = kRandomOffsetGap})
                  .status(),
              absl::OkStatus());
    const TopicId id = cluster.sim.node(0).broker().catalogue().Find("t")->id;
    EXPECT_TRUE(identities_.insert(id.ToString()).second);
  };
  write("a");
  const WallTime point = cluster.Backup().value().time;
  write("after the point");
  bring_back(point);
  write("b");
  bring_back(point);
  write("c");
  const WallTime of_restored = cluster.Backup().value().time;
  DeleteTopic(cluster);
  ASSERT_EQ(cluster.CreateTopic("t"), absl::OkStatus());
  write("in another topic");
  bring_back(of_restored);
  write("d");
}

TEST_F(RestoreInvariantsTest, SomeConditionAndTheMetricLastUntilAllReplicasExist) {
  TieredCluster& first = Begin(3);
  Write(first, std::string(10'000, 'x'), 40);
  ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("g", "t", Offset(2))).ok());
  TieredCluster& restored =
      clusters_.emplace_back(++seed_, 3, Manual(), RestoreOf(), BackUp(first));
  restored.sim.scheduler.SetWall(first.Wall());
  // The replicas would otherwise be copied before the last broker is ready.
  SimCluster& sim = restored.sim;
  ASSERT_TRUE(sim.scheduler.RunUntil(
      [&] { return sim.node(2).waits_for() == "the broker's start"; }, 60 * kSecond));
  sim.Isolate(2);
  ASSERT_TRUE(sim.scheduler.RunUntil([&] { return sim.node(0).ready() && sim.node(1).ready(); },
                                     60 * kSecond));
  sim.network.Heal();
  int short_of_replicas = 0;
  for (int round = 0; round < 400; ++round, restored.RunFor(round * kMillisecond / 10)) {
    size_t conditions = 0, counted = 0, lacking = 0;
    for (size_t node = 0; node < 3; ++node) {
      if (!sim.node(node).ready()) continue;
      conditions += restored.sim.Ask(node, kDescribeBrokerCall, v1::DescribeBrokerRequest())
                        .value()
                        .conditions()
                        .size();
      restored.sim.node(node).broker().partitions().Count(
          [&](size_t, const PartitionCensus& census) { counted += census.under_replicated; });
    }
    restored.RunFor(kMillisecond);
    restored.OnReplica(restored.Leader("t"), "t", [&](Partition& partition) {
      lacking = 3 - partition.core().log().configuration().voters.size();
    });
    short_of_replicas += lacking > 0 ? 1 : 0;
    if (lacking > 0) ASSERT_TRUE(conditions > 0 && counted > 0) << conditions << " " << counted;
    if (round == 399) EXPECT_EQ(conditions + counted + lacking, 0);
  }
  EXPECT_GT(short_of_replicas, 0);
}

TEST_F(RestoreInvariantsTest, ALostPackCostsExactlyWhatIsListed) {
  TieredCluster& first = Begin(1);
  ProducerPair pair = first.Open("shop").value();
  StoredObjects objects;
  for (int round = 0; round < 6; ++round) {
    // Each transaction ends in the pack after its record.
    if (round > 0) pair = first.Finish("shop", pair, round % 2 == 0).value().next;
    Write(first, StrCat(round, std::string(10'000, 'x')), 4);
    ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("g", "t", Offset(round))).ok());
    if (round < 5)
      ASSERT_TRUE(
          first.Write({"t", round % 2 == 1 ? "committed" : "aborted", 0, "shop", pair, 0}).ok());
    objects = BackUp(first);
  }
  const ReadRecords written = first.Read("t").value();
  StoredObjects without_packs = objects;
  for (const auto& [key, bytes] : objects) {
    if (key.find("/packs/") == key.npos) continue;
    SCOPED_TRACE(key);
    StoredObjects damaged = objects;
    damaged.erase(key);
    without_packs.erase(key);
    ExpectLossOfOnly(damaged, written, 1);
    // Without the first pack, the topic has lost its settings and gets three replicas.
    ExpectLossOfOnly(without_packs, written, objects.size() - without_packs.size() == 2 ? 3 : 1);
  }
}

TEST_F(RestoreInvariantsTest, TheListSaysWhatInternalLogsHaveLost) {
  TieredCluster& first = Begin(1);
  SimQueueClient(first.sim, 0).Declare("q");
  ASSERT_TRUE(first.Await<bool>(BackedUpCluster::Commit("g", "t", Offset(0))).ok());
  StoredObjects objects = BackUp(first);
  std::erase_if(objects,
                [](const auto& one) { return one.first.find("/packs/") != one.first.npos; });
  std::vector<std::string> losses;
  RestoreOptions options;
  options.accept_loss = [&](const std::string& loss) { losses.push_back(loss); };
  EXPECT_EQ(Restore(objects, options).CommittedOffset("g", "t").value(), Offset(-1));
  for (const char* expected :
       {"^the metadata: .*ACLs.* revoked access may be granted again",
        "^@groups/[0-9]+: all its consumer groups and committed offsets are lost",
        "^@queues/[0-9]+: all its queues and messages are lost",
        "^@routes/0: all its exchanges and bindings are lost"})
    EXPECT_THAT(losses, testing::Contains(testing::ContainsRegex(expected)));
}

TEST_F(RestoreInvariantsTest, AResumedRestoreListsWhatItsEarlierRunHasLost) {
  TieredCluster& first = Begin(1);
  StoredObjects objects;
  for (const char* prefix : {"early", "unlucky", "late"}) {
    Write(first, prefix, 2);
    objects = BackUp(first);
  }
  const ReadRecords written = first.Read("t").value();
  StoredObjects damaged = objects;
  std::erase_if(damaged,
                [](const auto& one) { return one.second.find("unlucky") != one.second.npos; });
  // The object is back when the restore continues, so only a log that is loaded again is whole.
  for (const bool installed : {false, true}) {
    std::vector<std::string> losses;
    RestoreOptions options;
    options.accept_loss = [&](const std::string& loss) { losses.push_back(loss); };
    TieredCluster& cluster = clusters_.emplace_back(++seed_, 1, Manual(), options, damaged);
    cluster.sim.scheduler.SetWall(first.Wall());
    SimNode& node = cluster.sim.node(0);
    ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
        [&] {
          return node.has_broker() &&
                 (installed ? node.broker().in_cluster() : node.disk().Stat("data/losses").ok());
        },
        60 * kSecond));
    node.Crash(/*power_loss=*/true);
    ASSERT_THAT(losses, IsEmpty());
    cluster.bucket().objects() = objects;
    node.Start();
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    EXPECT_EQ(losses.size(), installed ? 1 : 0);
    ExpectExactLosses(cluster, "t", written, losses);
  }
}

TEST_F(RestoreInvariantsTest, ALostRemoteObjectCostsExactlyWhatIsListed) {
  TieredCluster& first = Begin(1, Tiered());
  Write(first, std::string(10'000, 'x'), 520);
  first.RunFor(5 * kSecond);
  const StoredObjects objects = BackUp(first);
  const ReadRecords written = first.Read("t").value();
  const ArchiveList list = first.Archived("t");
  const ArchivePlace place{
      first.sim.node(0).broker().catalogue().generation(),
      first.sim.node(0).broker().catalogue().FindGroup("t", PartitionId(0)).value()};
  ASSERT_EQ(list.rows.at(kArchivePageRows).level, 1);
  const std::string page = RowKey(place, list.rows[kArchivePageRows]);
  const ArchiveRow in_page =
      DecodeArchivePage(list.rows[kArchivePageRows], objects.at(page)).value().at(3);
  for (const std::string& key : {page, RowKey(place, in_page), PartKey(place, in_page.id, 1),
                                 PartKey(place, list.rows.back().id, 0), std::string("packs")}) {
    SCOPED_TRACE(key);
    StoredObjects damaged = objects;
    std::erase_if(damaged, [&](const auto& one) { return one.first.find(key) != key.npos; });
    ExpectLossOfOnly(damaged, written, 1);
  }
  first.bucket().objects().at(PartKey(place, in_page.id, 0)).back() ^= 1;
  EXPECT_EQ(ReasonOf(RestoreTopic(first, {"t", "copy"}).status()), Reason::DATA_LOSS);
  const std::vector<std::string> losses =
      RestoreTopic(first, {"t", "copy", {}, true}).value().losses;
  EXPECT_THAT(losses, ElementsAre(HasSubstr(PartKey(place, in_page.id, 0))));
  ExpectExactLosses(first, "copy", written, losses);
}

// These bytes are as release 0.3.0 writes them. Never change them.
TEST(RestoreFormatTest, ReadsTheFieldsOfFeatureLevel9) {
  stored::LogExtent extent;
  ASSERT_TRUE(extent.ParseFromString("\x10\x01\x18\x05\xd0\x05\x2a"));
  EXPECT_EQ(extent.next_offset(), 42);
  stored::QueueTopicCursor cursor;
  ASSERT_TRUE(cursor.ParseFromString("\x10\x07\xd2\x05\x04\x10\x32\x20\x03"));
  EXPECT_EQ(cursor.former(0).next_offset(), 50);
  EXPECT_THAT(cursor.former(0).former(), IsEmpty());
}

}  // namespace varve::server::restore_invariants_test
