// Restores that are shared among brokers, that outlast faults of the store, or that take a part of
// a point.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <set>

#include "common/base/error_detail.h"
#include "common/base/murmur2.h"
#include "server/api/status_messages.h"
#include "server/cluster/broker_watch.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/restore/queue_progress.h"
#include "server/object_storage/backup/restore/restored_ids.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/server/queues/service/queue_client.h"

namespace varve::server::restore_parts_test {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr WallTime kToday(1'800'000'000'000);
constexpr int64_t kYearMs = int64_t{365} * 24 * 3600 * 1000;

class RestorePartsTest : public testing::Test {
 protected:
  static BackupSettings Manual() { return {.interval = 0, .part_bytes = 32 << 10}; }
  TieredCluster& Begin(const std::vector<TopicSetting>& settings = {}, uint32_t partitions = 1,
                       BackupSettings options = Manual()) {
    TieredCluster& cluster = clusters_.emplace_back(1, 1, std::move(options));
    cluster.sim.scheduler.SetWall(kToday);
    EXPECT_EQ(cluster.AwaitStart(), absl::OkStatus());
    EXPECT_EQ(cluster.CreateTopic("t", settings, partitions), absl::OkStatus());
    return cluster;
  }
  // The brokers have not run yet.
  TieredCluster& Prepare(const StoredObjects& objects, RestoreOptions options = {},
                         size_t nodes = 1) {
    const WallTime now = clusters_.back().Wall();
    TieredCluster& cluster =
        clusters_.emplace_back(clusters_.size() + 1, nodes, Manual(), options, objects);
    cluster.sim.scheduler.SetWall(now);
    return cluster;
  }
  static StoredObjects BackUp(TieredCluster& cluster) {
    EXPECT_TRUE(cluster.Backup().value().complete);
    return cluster.bucket().objects();
  }
  static void Write(TieredCluster& cluster, const std::string& prefix, int count,
                    uint32_t partition = 0) {
    for (int i = 0; i < count; ++i)
      ASSERT_TRUE(
          cluster.Write({.topic = "t", .value = StrCat(prefix, i), .partition = partition}).ok());
  }
  // Partition 4 is the largest. The topic keeps its one replica in a larger cluster.
  StoredObjects BackUpSixPartitions() {
    TieredCluster& first = Begin({}, 6);
    EXPECT_TRUE(first.sim.Ask(0, kAlterTopicCall, AlterationOf("t", {}, /*replicas=*/1)).ok());
    for (uint32_t partition = 0; partition < 6; ++partition)
      Write(first, std::string(partition == 4 ? 50'500 : 50'000, 'x'), 4, partition);
    return BackUp(first);
  }
  static void ExpectSixPartitions(TieredCluster& cluster) {
    for (uint32_t partition = 0; partition < 6; ++partition)
      EXPECT_EQ(cluster.Write({.topic = "t", .value = "next", .partition = partition})
                    .value()
                    .base_offset,
                Offset(4));
  }
  StoredObjects BackUpHistory() {
    TieredCluster& first = Begin(Tiered());
    Write(first, std::string(10'000, 'x'), 300);
    first.RunFor(5 * kSecond);
    return BackUp(first);
  }
  static std::string Generation(TieredCluster& cluster) {
    return cluster.sim.node(0).broker().catalogue().generation().ToString();
  }
  static absl::StatusOr<ShownPoint> RestoreTopic(TieredCluster& cluster,
                                                 const RestoreTopicArguments& request) {
    return cluster.Await<ShownPoint>(RestoreTopicCall(request));
  }
  static absl::StatusOr<ShownPoint> RestoreQueue(TieredCluster& cluster,
                                                 const RestoreQueueArguments& request) {
    return cluster.Await<ShownPoint>(RestoreQueueCall(request));
  }
  static void DeleteTopic(TieredCluster& cluster) {
    ASSERT_TRUE(cluster.sim.Ask(0, kDeleteTopicCall, kDeletionOf("t")).ok());
  }
  static std::string Text(const absl::Status& status) { return std::string(MessageOf(status)); }

  std::deque<TieredCluster> clusters_;
};

TEST_F(RestorePartsTest, EachBrokerLoadsItsShareAndAnyMayCrash) {
  const StoredObjects objects = BackUpSixPartitions();
  for (int round = 0; round < 8; ++round) {
    SCOPED_TRACE(round);
    TieredCluster& cluster = Prepare(objects, {}, 3);
    cluster.bucket().faults().delay = 100 * kMillisecond;
    cluster.RunFor(round * 520 * kMillisecond + kSecond);
    for (size_t node = 0; node < 3; ++node) {
      if (round % 4 != 3 && std::cmp_not_equal(round % 4, node)) continue;
      cluster.sim.node(node).Crash(/*power_loss=*/true);
      cluster.sim.node(node).Start();
    }
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    ExpectSixPartitions(cluster);
    for (size_t node = 0; node < 3; ++node)
      EXPECT_EQ(cluster.sim.node(node).broker().directory().groups().size(), 3);
  }
}

TEST_F(RestorePartsTest, ADirectoryThatIsEmptiedMeanwhileNeverPassesForItsShare) {
  const StoredObjects objects = BackUpSixPartitions();
  for (const bool reported : {false, true}) {
    TieredCluster& cluster = Prepare(objects, {}, 3);
    SimNode& node = cluster.sim.node(2);
    SimNode& watched = cluster.sim.node(reported ? 0 : 2);
    ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
        [&] {
          return watched.has_broker() &&
                 (reported ? watched.broker().in_cluster()
                           : !watched.broker().directory().groups().empty());
        },
        60 * kSecond));
    node.Crash();
    node.Wipe();
    if (reported) cluster.RunFor(5 * kSecond);
    node.Start();
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    if (!reported) ExpectSixPartitions(cluster);
    // The partitions of the lost directory stay without a replica, and do not begin again.
    EXPECT_EQ(node.broker().directory().groups().size(), reported ? 1 : 3);
  }
}

TEST_F(RestorePartsTest, SpaceIsCheckedBeforeAnythingIsLoaded) {
  BackUpSixPartitions();
  const Manifest point = [&] {
    for (const auto& [key, bytes] : clusters_.back().bucket().objects())
      if (ParsePointKey(key)) return DecodeManifest(bytes).value();
    return Manifest();
  }();
  const auto assign = [&](const std::vector<uint64_t>& free, std::map<uint32_t, int>* logs) {
    RestorePlan plan;
    for (const uint64_t bytes : free) {
      stored::RestoreShare& share = *plan.add_shares();
      share.set_node(static_cast<uint32_t>(plan.shares_size()));
      share.set_free_bytes(bytes);
    }
    const absl::Status status = AssignLogs(point, {}, /*check_space=*/true, &plan);
    for (const uint32_t node : plan.nodes()) ++(*logs)[node];
    return status;
  };
  std::map<uint32_t, int> logs;
  EXPECT_EQ(assign({300'000, 1 << 20, 1 << 20}, &logs), absl::OkStatus());
  EXPECT_EQ(logs[1], 2) << "the metadata and one partition";
  EXPECT_THAT(Text(assign({500'000, 500'000}, &logs)), HasSubstr("node 1, node 2 can take"));
  EXPECT_THAT(Text(assign(std::vector<uint64_t>(20, 150'000), &logs)), HasSubstr("t/4 needs"));
}

TEST_F(RestorePartsTest, TheClusterServesItsHistoryBeforeItHasCopiedIt) {
  const StoredObjects objects = BackUpHistory();
  const std::string old = Generation(clusters_.back());
  const std::vector<std::string> values = clusters_.back().Values("t");
  TieredCluster& cluster = Prepare(objects, {}, 3);
  cluster.bucket().faults().delay = 200 * kMillisecond;
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  const Catalogue& catalogue = cluster.sim.node(0).broker().catalogue();
  // A full store keeps the copy from ending, and a restart must not forget it.
  cluster.bucket().faults() = {.capacity = cluster.bucket().bytes() + 100'000};
  cluster.RunFor(kSecond);
  ASSERT_NE(catalogue.inherited_history(), nullptr);
  cluster.sim.node(0).Crash();
  cluster.sim.node(0).Start();
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  EXPECT_EQ(cluster.Values("t"), values);
  EXPECT_THAT(Text(cluster.Backup({.drop_generation = old, .force = true}).status()),
              HasSubstr("still copying"));
  cluster.bucket().faults() = {};
  ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
      [&] { return cluster.sim.node(0).broker().catalogue().inherited_history() == nullptr; },
      300 * kSecond));
  std::erase_if(cluster.bucket().objects(),
                [&](const auto& one) { return one.first.find(old) != one.first.npos; });
  TieredCluster& next = Prepare(BackUp(cluster));
  ASSERT_EQ(next.AwaitStart(), absl::OkStatus());
  EXPECT_EQ(next.Values("t"), values);
}

TEST_F(RestorePartsTest, NoPointIsCompleteWhileAnObjectOfTheSourceCannotBeCopied) {
  StoredObjects objects = BackUpHistory();
  const std::string key = clusters_.back().Keys(".0").front();
  StoredObjects without = objects;
  without.erase(key);
  EXPECT_THAT(Text(Prepare(without).AwaitStart()), HasSubstr(key + " is missing"));

  objects.at(key).back() ^= 1;
  TieredCluster& cluster = Prepare(objects);
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  cluster.RunFor(10 * kSecond);
  EXPECT_THAT(cluster.sim.node(0).broker().backup().health().value().archive_failure,
              HasSubstr(key));
  EXPECT_THAT(cluster.Backup().value().stale_partitions,
              ElementsAre(HasSubstr("still being copied")));
  cluster.bucket().objects().at(key).back() ^= 1;
  cluster.RunFor(60 * kSecond);
  EXPECT_TRUE(cluster.Backup().value().complete);
  EXPECT_EQ(cluster.Verify().status(), absl::OkStatus());
  EXPECT_EQ(cluster.sim.node(0).broker().backup().health().value().archive_failure, "");
}

TEST_F(RestorePartsTest, NothingFailsWhileTheHistoryIsBeingCopied) {
  const StoredObjects objects = BackUpHistory();
  const WallTime now = clusters_.back().Wall();
  const BackupSettings options{.interval = 2 * kSecond, .verify_period = 10 * kSecond};
  TieredCluster& cluster = clusters_.emplace_back(2, 1, options, RestoreOptions(), objects);
  cluster.sim.scheduler.SetWall(now);
  cluster.bucket().faults().archive_put_delay = 60 * kSecond;
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  Broker& broker = cluster.sim.node(0).broker();
  const auto expect_no_failure = [&] {
    BrokerSight sight;
    broker.backup().Describe(sight);
    EXPECT_EQ(sight.backup_failing + sight.backup_late + sight.backup_damaged +
                  sight.backup_unverified + sight.archive_failing,
              "");
  };
  EXPECT_THAT(cluster.Backup().value().stale_partitions, ElementsAre(HasSubstr("being copied")));
  EXPECT_FALSE(cluster.Verify().value().complete);
  for (int i = 0; i < 30; ++i) {
    cluster.RunFor(kSecond);
    expect_no_failure();
  }
  ASSERT_NE(broker.catalogue().inherited_history(), nullptr);
  for (const ShownPoint& point : cluster.Points()) EXPECT_FALSE(point.complete);
  EXPECT_LT(cluster.Wall() - broker.backup().health().value().safe_until, 10'000);
  cluster.bucket().faults() = {};
  for (int i = 0; i < 100 && broker.catalogue().inherited_history() != nullptr; ++i) {
    cluster.RunFor(kSecond);
    expect_no_failure();
  }
  EXPECT_TRUE(cluster.Backup().value().complete);
  EXPECT_THAT(cluster.Listing().damaged, IsEmpty());
  expect_no_failure();
}

TEST_F(RestorePartsTest, ASecondDisasterBeforeTheCopyNamesWhereTheHistoryIs) {
  StoredObjects objects = BackUpHistory();
  const std::string old = StrCat("archive/", Generation(clusters_.back()), "/");
  std::vector<std::string> values = clusters_.back().Values("t");
  const std::string key = clusters_.back().Keys(".0").front();
  objects.at(key).back() ^= 1;
  TieredCluster& first = Prepare(objects);
  ASSERT_EQ(first.AwaitStart(), absl::OkStatus());
  ASSERT_TRUE(first.Write({"t", values.emplace_back("new")}).ok());
  first.RunFor(10 * kSecond);
  RestoreOptions options;
  options.choice.time = first.Backup().value().time;
  options.choice.generation = first.sim.node(0).broker().catalogue().generation();
  const std::string own = StrCat("archive/", Generation(first), "/");
  StoredObjects both = first.bucket().objects();
  both.at(key).back() ^= 1;
  EXPECT_THAT(Text(Prepare(both, options).AwaitStart()),
              testing::AllOf(HasSubstr("copy the objects under " + old), HasSubstr("to " + own)));
  for (const auto& [name, bytes] : StoredObjects(both))
    if (name.starts_with(old)) both[own + name.substr(old.size())] = bytes;
  TieredCluster& second = Prepare(both, options);
  ASSERT_EQ(second.AwaitStart(), absl::OkStatus());
  EXPECT_TRUE(second.Values("t") == values);
}

TEST_F(RestorePartsTest, AnOutageIsOutlastedAndALastingFaultIsNot) {
  const StoredObjects objects = BackUpSixPartitions();
  TieredCluster& cluster = Prepare(objects);
  cluster.bucket().faults() = {.down = true, .fault = StoreFault::kThrottled};
  cluster.RunFor(200 * kSecond);
  cluster.bucket().faults() = {.fail_one_in = 3};
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  ExpectSixPartitions(cluster);

  TieredCluster& denied = Prepare(objects);
  denied.bucket().faults() = {.down = true, .fault = StoreFault::kAccess};
  EXPECT_EQ(StoreFaultOf(denied.AwaitStart()), StoreFault::kAccess);
  TieredCluster& down = Prepare(objects);
  down.bucket().faults().down = true;
  down.RunFor(320 * kSecond);
  EXPECT_EQ(StoreFaultOf(down.sim.node(0).failure()), StoreFault::kUnreachable);
}

TEST_F(RestorePartsTest, NeitherAnExpiryNorAnUnmountPassesForALoss) {
  const StoredObjects old = BackUpSixPartitions();
  StoredObjects expired = BackUp(clusters_.back());
  std::erase_if(expired, [&](const auto& one) { return old.contains(one.first); });
  for (const StoredObjects& later : {expired, StoredObjects()}) {
    RestoreOptions options;
    options.accept_loss = [](const std::string& loss) { ADD_FAILURE() << loss; };
    TieredCluster& cluster = Prepare(old, options);
    SimNode& node = cluster.sim.node(0);
    ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
        [&] { return node.has_broker() && !node.broker().directory().groups().empty(); },
        60 * kSecond));
    cluster.bucket().objects() = later;
    EXPECT_THAT(
        Text(cluster.AwaitStart()),
        HasSubstr(later.empty() ? "no longer has the backup" : "has expired during the restore"));
  }
}

TEST_F(RestorePartsTest, EpochsRiseWithoutABackupWhateverTheClockSays) {
  StoredObjects objects = BackUp(Begin());
  Term seen;
  for (const int64_t years : {10, -9, -40, 39, 0, 0}) {
    clusters_.back().sim.scheduler.StepWall(years * kYearMs);
    TieredCluster& cluster = Prepare(objects);
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    const Term epoch = cluster.Write({"t", "x"}).value().leader_epoch;
    EXPECT_GT(epoch.value(), seen.value() + kTermsOfRestoredCluster / 2) << years;
    seen = epoch;
    objects = cluster.bucket().objects();
  }
}

TEST(TermReservationTest, RestoresSideBySideGetDisjointTerms) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SimScheduler scheduler(seed);
    scheduler.SetWall(kToday);
    const std::unique_ptr<Executor> home = scheduler.NewExecutor("restore");
    SimBucket bucket(scheduler.clock(), seed);
    const std::unique_ptr<ObjectStore> store = bucket.Connect(*home);
    const std::unique_ptr<Random> random = SeededRandom(seed);
    std::vector<TermReservation> restores;
    AsyncScope scope;
    size_t finished = 0;
    for (int i = 0; i < 3; ++i) {
      DirectoryId owner;
      for (uint8_t& byte : owner.bytes) byte = static_cast<uint8_t>(random->Next());
      const TermRequest request{{{store.get(), store.get()}}, Term(7), 1000, owner};
      scope.Start(ReserveTerms(*home, scheduler.clock(), request),
                  [&](const absl::StatusOr<TermReservation>& reserved) {
                    if (reserved.ok()) restores.push_back(*reserved);
                    finished += reserved.ok() ? 1 : 0;
                  });
    }
    ASSERT_TRUE(scheduler.RunUntil([&] { return finished == 3; }, 60 * kSecond));
    std::vector<uint64_t> terms;
    terms.reserve(3);
    for (const TermReservation& restore : restores) terms.push_back(restore.term().value());
    std::ranges::sort(terms);
    EXPECT_GE(std::min(terms[1] - terms[0], terms[2] - terms[1]), 1000) << seed;
  }
}

TEST(TermReservationTest, ClocksThatWereResetGiveDifferentTermsWithoutAStore) {
  SimScheduler scheduler(1);
  scheduler.SetWall(WallTime(60'000));
  const std::unique_ptr<Executor> home = scheduler.NewExecutor("restore");
  const auto term = [&](uint8_t random) {
    DirectoryId owner;
    owner.bytes.fill(random);
    const auto restore = ReserveTerms(*home, scheduler.clock(), {{}, Term(7), 1000, owner}).Take();
    EXPECT_EQ(restore.status(), absl::OkStatus());
    return restore.value().term().value();
  };
  EXPECT_GT(term(2), term(1) + 16);
}

TEST_F(RestorePartsTest, AReaderWithoutEpochsIsToldOrPassesAGap) {
  TieredCluster& first = Begin();
  Write(first, "kept", 2);
  const StoredObjects objects = BackUp(first);
  EXPECT_EQ(ReasonOf(first.Fetch("t", Offset(5)).status()), Reason::OFFSET_OUT_OF_RANGE);
  TieredCluster& plain = Prepare(objects);
  ASSERT_EQ(plain.AwaitStart(), absl::OkStatus());
  Write(plain, "new", 1);
  const absl::Status told = plain.Fetch("t", Offset(5)).status();
  EXPECT_EQ(ReasonOf(told), Reason::LOG_DIVERGED);
  EXPECT_EQ(ErrorDetail("divergent_offset", told), "2");

  RestoreOptions options;
  options.offset_gap = 1000;
  TieredCluster& spaced = Prepare(objects, options);
  ASSERT_EQ(spaced.AwaitStart(), absl::OkStatus());
  Write(spaced, "new", 4);
  spaced.sim.node(0).Crash();
  spaced.sim.node(0).Start();
  EXPECT_THAT(spaced.Values("t", Offset(5)), ElementsAre("new0", "new1", "new2", "new3"));
  EXPECT_EQ(spaced.Values("t").size(), 6);
  BackUp(spaced);
  ASSERT_EQ(RestoreTopic(spaced, {.topic = "t", .new_name = "u", .offset_gap = 10}).status(),
            absl::OkStatus());
  EXPECT_EQ(spaced.Write({"u", "x"}).value().base_offset, Offset(1016));
}

TEST_F(RestorePartsTest, GroupsHaveOffsetsAsSoonAsTheirTopicIsBack) {
  TieredCluster& cluster = Begin();
  Write(cluster, "a", 5);
  ASSERT_TRUE(cluster.Trim("t", Offset(1)).ok());
  ASSERT_TRUE(cluster.Await<bool>(BackedUpCluster::Commit("stopped", "t", Offset(3))).ok());
  const auto join = [&](const std::string& group, const std::string& topic) {
    HeartbeatRequest request{group, "m", 7, {}, Subscription{{topic}}};
    request.subscription->session_timeout = request.subscription->progress_timeout = 120 * kSecond;
    ASSERT_TRUE(cluster
                    .Await<HeartbeatReply>(
                        BackedUpCluster::Method(&Broker::groups, &GroupService::Heartbeat, request))
                    .ok());
  };
  join("left", "t");
  BackUp(cluster);
  DeleteTopic(cluster);
  ASSERT_TRUE(cluster
                  .Await<LeaveGroupReply>(BackedUpCluster::Method(
                      &Broker::groups, &GroupService::LeaveGroup, {"left", "m", 7, {}}))
                  .ok());
  join("running", "t");
  join("unrelated", "other");
  EXPECT_EQ(RestoreTopic(cluster, {"t"}).value().groups, 3);
  EXPECT_EQ(cluster.CommittedOffset("left", "t").value(), Offset(1));
  EXPECT_EQ(cluster.CommittedOffset("stopped", "t").value(), Offset(3));
  EXPECT_EQ(cluster.CommittedOffset("running", "t").value(), Offset(1));
  EXPECT_EQ(cluster.CommittedOffset("unrelated", "t").value(), Offset(-1));

  EXPECT_EQ(RestoreTopic(cluster, {"t", "bare"}).value().groups, 0);
  ASSERT_TRUE(RestoreTopic(cluster, {.topic = "t", .new_name = "full", .offsets = true}).ok());
  EXPECT_EQ(cluster.CommittedOffset("stopped", "bare").value(), Offset(-1));
  EXPECT_EQ(cluster.CommittedOffset("stopped", "full").value(), Offset(3));
}

TEST_F(RestorePartsTest, SettingsActBeforeRetentionDoes) {
  TieredCluster& cluster = Begin({{"retention.ms", "10000"}});
  Write(cluster, "a", 2);
  BackUp(cluster);
  cluster.RunFor(60 * kSecond);
  EXPECT_THAT(RestoreTopic(cluster, {"t", "paused"}).value().warnings,
              ElementsAre(HasSubstr("is paused"), HasSubstr("partition 0 ends at offset 2;")));
  EXPECT_EQ(ReasonOf(RestoreTopic(cluster,
                                  {.topic = "t", .new_name = "u", .settings = {{"retention", "1"}}})
                         .status()),
            Reason::INVALID_CONFIG);
  EXPECT_THAT(
      RestoreTopic(cluster, {.topic = "t", .new_name = "u", .settings = {{"retention.ms", "-1"}}})
          .value()
          .warnings,
      ElementsAre(HasSubstr("without a gap")));
  cluster.RunFor(60 * kSecond);
  EXPECT_THAT(cluster.Values("u"), ElementsAre("a0", "a1"));
}

TEST_F(RestorePartsTest, ATopicComesFromAnotherGenerationButFromNoUnlistedStore) {
  BackUpHistory();
  TieredCluster& other = clusters_.back();
  const std::vector<std::string> values = other.Values("t");
  ASSERT_TRUE(other.Await<bool>(BackedUpCluster::Commit("g", "t", Offset(7))).ok());
  BackUp(other);
  DeleteTopic(other);
  const StoredObjects objects = BackUp(other);
  BackupSettings options = Manual();
  options.restore_sources = "file:///listed";
  options.open_source = [](const std::string& url) {
    ADD_FAILURE() << url << " was opened";
    return absl::StatusOr<ObjectStore*>(absl::UnknownError(url));
  };
  TieredCluster& cluster = clusters_.emplace_back(2, 3, options, std::nullopt, objects);
  cluster.sim.scheduler.SetWall(other.Wall());
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  cluster.RunFor(5 * kSecond);
  for (const char* url :
       {"file:///", "file:///listed/../other", "file:///listed2", "s3://bucket"}) {
    EXPECT_THAT(Text(RestoreTopic(cluster, {.topic = "t", .source = {url}}).status()),
                HasSubstr("restore.sources"));
    EXPECT_THAT(Text(RestoreQueue(cluster, {.queue = "q", .source = {url}}).status()),
                HasSubstr("restore.sources"));
  }
  ASSERT_EQ(
      RestoreTopic(cluster, {.topic = "t", .source = {"", Generation(other)}, .offsets = true})
          .status(),
      absl::OkStatus());
  for (const auto& [key, bytes] : objects) cluster.bucket().objects().erase(key);
  EXPECT_EQ(cluster.Values("t"), values);
  EXPECT_EQ(cluster.CommittedOffset("g", "t").value(), Offset(7));
}

TEST_F(RestorePartsTest, AQueueReturnsWithWhatWasNotAcknowledged) {
  TieredCluster& cluster = Begin();
  SimQueueClient client(cluster.sim, 0);
  // Two queues of one partition store a large message only once.
  std::string twin = "twin";
  while (PartitionForKey(twin, kQueuesPartitions) != PartitionForKey("q", kQueuesPartitions))
    twin += "n";
  for (const std::string& queue : {std::string("q"), twin}) {
    client.Declare(queue, {{"x-max-length", "5000"}});
    ASSERT_EQ(client.Call(&QueueChannel::Bind, {"amq.fanout", queue, false, "", {}}),
              absl::OkStatus());
  }
  client.Publish("", "q", "purged");
  ASSERT_TRUE(client.Call(&QueueChannel::PurgeQueue, "q").ok());
  std::vector<std::string> bodies;
  for (int i = 0; i < 1500; ++i) {
    client.Send("amq.fanout", "",
                bodies.emplace_back(StrCat(i, std::string(i % 2 == 0 ? 1000 : 0, 'x'))));
    if (i % 300 == 299) ASSERT_TRUE(client.AwaitOutcomes() && cluster.Backup().ok());
  }
  const GetReply got = client.Call(&QueueChannel::Get, {"q", false, 3}).value();
  client.channel().Settle({{Settlement::Kind::kAcknowledge, got.deliveries.at(1).tag}}, nullptr);
  bodies.erase(bodies.begin() + 1);
  std::vector<PublishRequest> delayed(1);
  delayed[0].message.set_routing_key("q");
  delayed[0].message.set_body("delayed");
  queues::SetField(delayed[0].message.mutable_headers(), "x-delay")->set_integer(30'000);
  ASSERT_TRUE(client.channel().Publish(std::move(delayed)));
  cluster.RunFor(kSecond);
  const WallTime point = cluster.Backup().value().time;
  EXPECT_EQ(ReasonOf(RestoreQueue(cluster, {"q"}).status()), Reason::ALREADY_EXISTS);
  ASSERT_TRUE(client.Call(&QueueChannel::DeleteQueue, {"q"}).ok());
  BackUp(cluster);
  EXPECT_EQ(ReasonOf(RestoreQueue(cluster, {"q"}).status()), Reason::UNKNOWN_QUEUE);

  const ShownPoint restored = RestoreQueue(cluster, {.queue = "q", .time = point}).value();
  EXPECT_EQ(restored.messages, bodies.size() + 1);
  EXPECT_EQ(restored.bindings, 1);
  SimQueueClient reader(cluster.sim, 0);
  reader.Declare("q", {{"x-max-length", "5000"}});
  reader.Publish("amq.fanout", "", bodies.emplace_back("after"));
  reader.Consume("q");
  EXPECT_TRUE(reader.Received(bodies.size()) == bodies);
  EXPECT_EQ(reader.seen->deliveries.front().message.exchange(), "amq.fanout");
  EXPECT_EQ(reader.Received(bodies.size() + 1).back(), "delayed");
}

TEST_F(RestorePartsTest, ARepeatedQueueRestoreSkipsNothingAndWarnsOfDuplicates) {
  TieredCluster& cluster = Begin();
  std::vector<std::string> bodies;
  {
    SimQueueClient client(cluster.sim, 0);
    client.Declare("q");
    for (int i = 0; i < 2200; ++i) {
      client.Send("", "q", bodies.emplace_back(StrCat(10'000 + i)));
      if (i % 200 == 199) ASSERT_TRUE(client.AwaitOutcomes());
    }
  }
  BackUp(cluster);
  // The broker dies after each write of the progress, at once or when the messages have arrived.
  for (int round = 0; round < 8; ++round) {
    SCOPED_TRACE(round);
    const RestoreQueueArguments request{"q", StrCat("new", round)};
    std::set<std::string> written;
    cluster.bucket().faults().delay = 200 * kMillisecond;
    RestoreQueueCall(request)(cluster.sim.node(0).broker(), cluster.sim.Context(60 * kSecond),
                              [](const absl::StatusOr<ShownPoint>&) {});
    ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
        [&] {
          for (const auto& [key, bytes] : cluster.bucket().objects())
            if (key.starts_with("restores/queues/")) written.insert(bytes);
          return std::cmp_greater(written.size(), round / 2);
        },
        60 * kSecond));
    while (round % 2 == 1) {
      SimQueueClient watcher(cluster.sim, 0);
      const auto last = QueueRestoreProgress::Decode(*written.rbegin());
      if (watcher.Call(&QueueChannel::DescribeQueue, request.new_name)
              .value()
              .info.statistics()
              .ready() >= last->stored + last->sent)
        break;
      cluster.RunFor(10 * kMillisecond);
    }
    cluster.sim.node(0).Crash(/*power_loss=*/true);
    cluster.sim.node(0).Start();
    cluster.bucket().faults() = {};
    ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
    const absl::StatusOr<ShownPoint> restored = RestoreQueue(cluster, request);
    ASSERT_EQ(restored.status(), absl::OkStatus());
    EXPECT_EQ(restored->messages, bodies.size());
    EXPECT_EQ(ReasonOf(RestoreQueue(cluster, request).status()), Reason::ALREADY_EXISTS);
    SimQueueClient reader(cluster.sim, 0);
    const uint64_t held = reader.Call(&QueueChannel::DescribeQueue, request.new_name)
                              .value()
                              .info.statistics()
                              .ready();
    EXPECT_EQ(restored->warnings.empty(), held == bodies.size());
    reader.Consume(request.new_name);
    std::vector<std::string> received = reader.Received(held);
    std::set<std::string> seen;
    std::erase_if(received, [&](const std::string& body) { return !seen.insert(body).second; });
    EXPECT_TRUE(received == bodies);
  }
}

TEST_F(RestorePartsTest, AClientsMessageIsNotTakenForARestoredOneOfItsSize) {
  TieredCluster& cluster = Begin();
  {
    SimQueueClient client(cluster.sim, 0);
    client.Declare("q");
    client.Send("", "q", "ours");
    ASSERT_TRUE(client.AwaitOutcomes());
  }
  BackUp(cluster);
  const RestoreQueueArguments request{"q", "new"};
  cluster.bucket().faults().delay = 200 * kMillisecond;
  RestoreQueueCall(request)(cluster.sim.node(0).broker(), cluster.sim.Context(60 * kSecond),
                            [](const absl::StatusOr<ShownPoint>&) {});
  ASSERT_TRUE(cluster.sim.scheduler.RunUntil(
      [&] {
        return std::ranges::any_of(cluster.bucket().objects(), [](const auto& object) {
          return object.first.starts_with("restores/queues/") &&
                 QueueRestoreProgress::Decode(object.second).value().sent == 1;
        });
      },
      60 * kSecond));
  cluster.sim.node(0).Crash(/*power_loss=*/true);
  cluster.sim.node(0).Start();
  cluster.bucket().faults() = {};
  ASSERT_EQ(cluster.AwaitStart(), absl::OkStatus());
  SimQueueClient client(cluster.sim, 0);
  client.Send("", "new", "live");
  ASSERT_TRUE(client.AwaitOutcomes());
  ASSERT_EQ(RestoreQueue(cluster, request).status(), absl::OkStatus());
  client.Consume("new");
  EXPECT_THAT(client.Received(2), ElementsAre("live", "ours"));
}

// These bytes are as release 0.3.0 writes them. Never change them.
TEST(RestorePartsFormatTest, ReadsTheFormatsOfFeatureLevel9) {
  stored::ObjectStoreValue store;
  ASSERT_TRUE(store.ParseFromString("\xd2\x05\x0a\x0a\x01u\x12\x01k\x1a\x02\x80\x10"));
  EXPECT_EQ(store.inherited().store_url() + store.inherited().point_key(), "uk");
  EXPECT_THAT(store.inherited().group_ids(), ElementsAre(2048));
  RestorePlan plan;
  ASSERT_TRUE(
      plan.ParseFromString("\x1a\x01k\x20\x07\x2a\x04\x08\x02\x30\x09\x32\x02\x02\x01\x38\x01"));
  EXPECT_EQ(plan.shares(0).free_bytes(), 9);
  EXPECT_THAT(plan.nodes(), ElementsAre(2, 1));
  EXPECT_TRUE(plan.defers_history());
  const std::string progress = "1800000000000 2000 200 2001\n0\n\n\n\njobs";
  EXPECT_EQ(QueueRestoreProgress::Decode(progress).value().sent, 200);
  EXPECT_EQ(QueueRestoreProgress::Decode(progress).value().Encode(), progress);
  const std::string key =
      "restores/126000000_126065536_125999000_00010203-0405-0607-0809-0a0b0c0d0e0f";
  EXPECT_EQ(ParseTermClaimKey(key).value().end, 126065536);
  EXPECT_EQ(TermClaimKey(ParseTermClaimKey(key).value()), key);
}

}  // namespace varve::server::restore_parts_test
