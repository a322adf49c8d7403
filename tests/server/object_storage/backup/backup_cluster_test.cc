// Backup and restore on simulated brokers, one situation at a time.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "server/cluster/broker_watch.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/partition/partition_host.h"
#include "tests/server/object_storage/backup/backed_up_cluster.h"
#include "tests/support/server/sim_suspension.h"
#include "tests/support/source_path.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class BackupClusterTest : public testing::Test {
 protected:
  void Start(size_t nodes, BackupSettings options = {.interval = 0}) {
    live_.emplace(5, nodes, std::move(options));
    ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
    ASSERT_EQ(live_->CreateTopic("orders"), absl::OkStatus());
  }
  Offset Write(const SentRecord& record) {
    return live_->Await<Offset>(BackedUpCluster::Produce(record)).value();
  }
  // Returns the values, of which 6 fill a segment.
  std::vector<std::string> WriteLarge(const std::string& topic, size_t count) {
    std::vector<std::string> values;
    while (values.size() < count) {
      values.push_back(StrCat(values.size(), std::string(10'000, 'x')));
      Write({topic, values.back()});
    }
    return values;
  }
  ProducerPair Open(const std::string& id) {
    const auto reply = live_->Await<InitProducerReply>(BackedUpCluster::Init(id)).value();
    return {reply.producer_id, reply.producer_epoch};
  }
  void BeginRestore(size_t nodes, RestoreOptions options = {}) {
    restored_.emplace(6, nodes, BackupSettings{.interval = 0}, std::move(options),
                      live_->bucket().objects());
    restored_->sim.scheduler.SetWall(live_->Wall() + restore_after_ms_);
  }
  absl::Status Restore(size_t nodes, RestoreOptions options = {}) {
    BeginRestore(nodes, std::move(options));
    return restored_->AwaitStart();
  }
  absl::Status RestoreTopic(const RestoreTopicArguments& request) {
    return live_->Await<ShownPoint>(RestoreTopicCall(request)).status();
  }
  absl::Status DeleteTopic(const std::string& name) {
    return live_->sim.Ask(live_->sim.Controller().value(), kDeleteTopicCall, kDeletionOf(name))
        .status();
  }
  std::vector<std::string> Keys(std::string_view part) {
    std::vector<std::string> keys;
    for (const auto& [key, bytes] : live_->bucket().objects())
      if (key.find(part) != std::string::npos) keys.push_back(key);
    return keys;
  }
  BrokerSight SightOfController() {
    BrokerSight sight;
    live_->sim.node(live_->sim.Controller().value()).broker().backup().Describe(sight);
    return sight;
  }
  // Whether a producer whose transaction lost a record in the restore can commit the rest.
  bool SurvivorCommits() {
    Start(1);
    EXPECT_TRUE(live_->CreateTopic("payments").ok());
    const ProducerPair pair = Open("shop");
    Write({"orders", "order", {}, "shop", pair});
    EXPECT_TRUE(live_->Backup().ok());
    Write({"payments", "payment", {}, "shop", pair});
    EXPECT_EQ(Restore(1), absl::OkStatus());
    return restored_->Await<EndTransactionReply>(BackedUpCluster::End("shop", pair)).ok();
  }
  // The upload begins only after compaction has removed the value that a key had at the cut.
  bool KeyOutlivesLateUpload() {
    Start(3);
    std::string topic;
    for (int i = 0; topic.empty() || live_->sim.LeaderOf(topic, 0) == live_->sim.Controller(); ++i)
      EXPECT_TRUE(
          live_->CreateTopic(topic = StrCat("state-", i), {{"cleanup.policy", "compact"}}).ok());
    live_->sim.scheduler.RunFor(10 * kSecond);
    Write({topic, "old", "key"});
    Write({topic, "before the cut", "second"});
    const MonoTime late_until = live_->sim.scheduler.Now() + kSecond;
    live_->sim.calls().DelayBackupCalls([this, late_until](const BackupPeerRequest& request) {
      stored::BackupCall call;
      const bool uploads = call.ParseFromString(request.call) && call.tasks_size() > 0;
      return uploads && live_->sim.scheduler.Now() < late_until ? 15 * kSecond : 0;
    });
    live_->Send<ShownPoint>(CreateRestorePointCall(), [](const absl::StatusOr<ShownPoint>&) {});
    live_->sim.scheduler.RunFor(kSecond);
    Write({topic, "after the cut", "third"});
    for (int i = 0; i < 20; ++i) Write({topic, std::string(10'000, 'x'), "key"});
    live_->sim.scheduler.RunFor(20 * kSecond);
    EXPECT_EQ(Restore(1), absl::OkStatus());
    return std::ranges::any_of(restored_->Read(topic).value(),
                               [](const PlainRecord& record) { return record.key == "key"; });
  }
  // Verifies every point that is left after the first ones have expired.
  absl::Status OutliveRetention() {
    Start(1, {.interval = kSecond, .retention = 5 * kSecond});
    for (int i = 0; i < 40; ++i) {
      Write({"orders", StrCat(i)});
      live_->sim.scheduler.RunFor(kSecond);
    }
    const std::vector<ShownPoint> points = live_->Points();
    absl::Status status;
    for (size_t i = 0; i < 5; ++i) status.Update(live_->Verify(points.at(i).time).status());
    return status;
  }

  std::optional<BackedUpCluster> live_;
  std::optional<BackedUpCluster> restored_;
  int64_t restore_after_ms_ = 0;
};

TEST_F(BackupClusterTest, RestoresANamedPointAndRegainsItsReplicas) {
  Start(3);
  const std::vector<std::string> values = WriteLarge("orders", 20);
  const WallTime first = live_->Backup().value().time;
  Write({"orders", "later"});
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(3, RestoreOf(first)), absl::OkStatus());
  restored_->sim.scheduler.RunFor(20 * kSecond);
  restored_->sim.node(0).Crash();
  EXPECT_EQ(restored_->Values("orders"), values);
  EXPECT_EQ(restored_->Await<Offset>(BackedUpCluster::Produce({"orders", "new"})).value(),
            Offset(20));
  restored_->sim.node(0).Start();
  ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
  EXPECT_EQ(restored_->Values("orders").back(), "new");
}

TEST_F(BackupClusterTest, ARehearsalLeavesTheBackupAlone) {
  Start(1);
  Write({"orders", "first"});
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  ASSERT_EQ(restored_->Backup().status(), absl::OkStatus());
  const StoredObjects both = restored_->bucket().objects();
  for (const auto& [key, bytes] : live_->bucket().objects()) EXPECT_EQ(both.at(key), bytes);
  live_->bucket().objects() = both;
  EXPECT_THAT(std::string(MessageOf(Restore(1))), HasSubstr("set restore.generation"));
  RestoreOptions options;
  options.choice.generation = live_->sim.node(0).broker().catalogue().generation();
  ASSERT_EQ(Restore(1, options), absl::OkStatus());
  EXPECT_THAT(restored_->Values("orders"), ElementsAre("first"));
}

TEST_F(BackupClusterTest, ARestoreResumesAfterEveryPowerCut) {
  Start(1, {.interval = 0, .pack_bytes = 16 << 10});
  ASSERT_TRUE(live_->CreateTopic("wide", {}, 8).ok());
  const std::vector<std::string> values = WriteLarge("orders", 20);
  ASSERT_TRUE(live_->Backup().ok());
  BeginRestore(1);
  SimNode& node = restored_->sim.node(0);
  int cuts = 0;
  for (; node.waits_for() != "the broker's start" && node.failure().ok(); ++cuts) {
    node.Crash(/*power_loss=*/true);
    node.Start();
    restored_->sim.scheduler.RunUntil(
        [&] { return node.waits_for() == "the restore" || !node.failure().ok(); }, 10 * kSecond);
    restored_->sim.scheduler.RunFor(cuts * kMillisecond);
  }
  ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
  EXPECT_GT(cuts, 5);
  EXPECT_EQ(restored_->Values("orders"), values);
}

TEST_F(BackupClusterTest, AProducerThatSurvivesIsFenced) {
  EXPECT_FALSE(SurvivorCommits());
  EXPECT_THAT(restored_->Values("orders"), IsEmpty());
}

TEST_F(BackupClusterTest, CompactionBeyondTheCutLosesNoKey) {
  EXPECT_TRUE(KeyOutlivesLateUpload());
}

TEST_F(BackupClusterTest, ATrimmedLogKeepsItsStartAndHidesAbortedRecords) {
  Start(1);
  WriteLarge("orders", 20);
  ASSERT_TRUE(live_->Backup().ok());
  Write({"orders", "aborted", {}, "shop", Open("shop")});
  Open("shop");
  const std::vector<std::string> values = WriteLarge("orders", 10);
  const auto trim = TrimRequestOf("orders", Offset(20));
  ASSERT_TRUE(live_->sim.Ask(0, kDeleteRecordsCall, trim).ok());
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  EXPECT_EQ(restored_->Values("orders", Offset(20)), values);
  EXPECT_EQ(ReasonOf(restored_->Fetch("orders", Offset(19)).status()), Reason::OFFSET_OUT_OF_RANGE);
}

TEST_F(BackupClusterTest, AnOldPointDoesNotExpireOnArrival) {
  Start(1);
  const std::vector<std::string> values = WriteLarge("orders", 20);
  ASSERT_TRUE(live_->Backup().ok());
  restore_after_ms_ = int64_t{30} * 24 * 3600 * 1000;
  ASSERT_EQ(Restore(1), absl::OkStatus());
  restored_->sim.scheduler.RunFor(120 * kSecond);
  EXPECT_EQ(restored_->Values("orders"), values);
}

TEST_F(BackupClusterTest, APartitionWithoutALeaderDoesNotStopTheOthers) {
  Start(3);
  ASSERT_TRUE(live_->CreateTopic("lonely", {}, 1, 1).ok());
  Write({"lonely", "kept"});
  const WallTime complete = live_->Backup().value().time;
  live_->sim.node(live_->sim.LeaderOf("lonely", 0).value()).Crash();
  Write({"orders", "afterwards"});
  const ShownPoint partial = live_->Backup().value();
  EXPECT_THAT(partial.stale_partitions, ElementsAre(HasSubstr("lonely/0")));
  EXPECT_THAT(SightOfController().backup_failing, HasSubstr("lonely/0"));
  EXPECT_THAT(std::string(MessageOf(Restore(1))), HasSubstr(FormatPointTime(complete)));
  ASSERT_EQ(Restore(1, RestoreOf(partial.time)), absl::OkStatus());
  EXPECT_THAT(restored_->Values("orders"), ElementsAre("afterwards"));
  EXPECT_THAT(restored_->Values("lonely"), ElementsAre("kept"));
}

TEST_F(BackupClusterTest, AStoreThatIsDownIsReportedAndKeepsNoFiles) {
  Start(1, {.interval = kSecond});
  ASSERT_TRUE(live_->CreateTopic("short", {{"retention.bytes", "100000"}}).ok());
  ASSERT_TRUE(live_->Backup().ok());
  live_->bucket().faults().down = true;
  WriteLarge("short", 60);
  live_->sim.scheduler.RunFor(310 * kSecond);
  EXPECT_LT(live_->sim.node(0).broker().directory().log_stats().back().bytes, 200'000);
  EXPECT_NE(SightOfController().backup_failing, "");
  EXPECT_NE(SightOfController().backup_late, "");
  EXPECT_FALSE(live_->Backup().ok());
  live_->bucket().faults().down = false;
  EXPECT_TRUE(live_->Backup().ok());
  live_->sim.scheduler.RunFor(kSecond);
  EXPECT_EQ(SightOfController().backup_failing + SightOfController().backup_late, "");
  EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
}

TEST_F(BackupClusterTest, ASlowStoreGetsThereInSeveralRoundsAndDelaysNobody) {
  Start(1, {.interval = 0, .pack_bytes = 16 << 10, .upload_time = kSecond});
  std::vector<std::string> values = WriteLarge("orders", 400);
  live_->bucket().faults().delay = 2 * kSecond;
  live_->call_timeout = 200 * kSecond;
  std::optional<absl::Status> stored;
  live_->Send<ShownPoint>(CreateRestorePointCall(), [&](const absl::StatusOr<ShownPoint>& point) {
    stored = point.status();
  });
  live_->sim.scheduler.RunFor(5 * kSecond);
  Write({"orders", values.emplace_back("meanwhile")});
  EXPECT_FALSE(stored.has_value());
  live_->sim.scheduler.RunUntil([&] { return stored.has_value(); }, 200 * kSecond);
  EXPECT_EQ(stored, absl::OkStatus());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  EXPECT_EQ(restored_->Values("orders"), values);
}

TEST_F(BackupClusterTest, RequestsDoNotGrowWithPartitions) {
  Start(3);
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(live_->CreateTopic("wide", {}, 100).ok());
  live_->bucket().counts() = {};
  EXPECT_EQ(live_->Backup().value().partitions, 101);
  EXPECT_LE(live_->bucket().counts().puts, 5);
  EXPECT_LE(live_->bucket().counts().gets, 4);
  EXPECT_LE(live_->bucket().counts().lists, 4);
}

TEST_F(BackupClusterTest, DamageIsNamedAndTheNextPointIsWholeAgain) {
  Start(1);
  ASSERT_TRUE(live_->CreateTopic("other").ok());
  ASSERT_TRUE(live_->Backup().ok());
  Write({"orders", "first"});
  ASSERT_TRUE(live_->Backup().ok());
  const std::string pack = Keys("/packs/").back();
  live_->bucket().objects()[pack].back() ^= 1;
  EXPECT_THAT(std::string(MessageOf(Restore(1))), HasSubstr("orders/0 is damaged: object " + pack));
  live_->bucket().objects().erase(pack);
  EXPECT_THAT(std::string(MessageOf(Restore(1))), HasSubstr(pack + " is missing"));
  RestoreOptions without;
  without.without_topics = {"orders"};
  ASSERT_EQ(Restore(1, without), absl::OkStatus());
  EXPECT_EQ(restored_->sim.node(0).broker().catalogue().size(), 1);
  EXPECT_THAT(std::string(MessageOf(live_->Verify().status())), HasSubstr("orders/0"));
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_EQ(Restore(1), absl::OkStatus());
  EXPECT_THAT(restored_->Values("orders"), ElementsAre("first"));
}

TEST_F(BackupClusterTest, DamageIsNotForgottenInAPartialPoint) {
  Start(3);
  std::string topic;
  for (int i = 0; topic.empty() || live_->sim.LeaderOf(topic, 0) == live_->sim.Controller(); ++i)
    ASSERT_TRUE(live_->CreateTopic(topic = StrCat("lonely-", i), {}, 1, 1).ok());
  ASSERT_TRUE(live_->Backup().ok());
  Write({topic, "first"});
  ASSERT_TRUE(live_->Backup().ok());
  live_->bucket().objects().erase(Keys("/packs/").back());
  ASSERT_THAT(std::string(MessageOf(live_->Verify().status())), HasSubstr(topic));
  SimNode& leader = live_->sim.node(live_->sim.LeaderOf(topic, 0).value());
  leader.Crash();
  ASSERT_FALSE(live_->Backup().value().complete);
  leader.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  ASSERT_TRUE(live_->Backup().value().complete);
  EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
}

TEST_F(BackupClusterTest, ExpiredPointsAndTheirPacksAreDeleted) {
  EXPECT_EQ(OutliveRetention(), absl::OkStatus());
  EXPECT_LE(Keys("/points/").size(), 8);
  EXPECT_LT(Keys("/packs/").size(), 25);
}

TEST_F(BackupClusterTest, ADeletedTopicComesBackBesideItsSuccessor) {
  Start(3);
  std::vector<std::string> values = WriteLarge("orders", 10);
  Write({"orders", "undecided", {}, "shop", Open("shop")});
  Write({"orders", values.emplace_back("last")});
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(DeleteTopic("orders").ok());
  ASSERT_TRUE(live_->CreateTopic("orders").ok());
  ASSERT_TRUE(live_->Backup().ok());
  EXPECT_EQ(ReasonOf(RestoreTopic({"orders"})), Reason::TOPIC_EXISTS);
  EXPECT_EQ(ReasonOf(RestoreTopic({"never"})), Reason::UNKNOWN_TOPIC);
  ASSERT_EQ(RestoreTopic({"orders", "old"}), absl::OkStatus());
  EXPECT_EQ(live_->Values("old"), values);
  live_->sim.scheduler.RunFor(10 * kSecond);
  live_->sim.node(live_->sim.LeaderOf("old", 0).value()).Crash();
  EXPECT_EQ(live_->Values("old"), values);
  EXPECT_TRUE(live_->Backup().value().complete);
}

TEST_F(BackupClusterTest, ATopicThatWasDeletedTwiceComesBackAsItWasLast) {
  Start(1);
  Write({"orders", "first life"});
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(DeleteTopic("orders").ok());
  ASSERT_TRUE(live_->CreateTopic("orders").ok());
  Write({"orders", "second life"});
  ASSERT_TRUE(live_->Backup().ok());
  ASSERT_TRUE(DeleteTopic("orders").ok());
  ASSERT_EQ(RestoreTopic({"orders"}), absl::OkStatus());
  EXPECT_THAT(live_->Values("orders"), ElementsAre("second life"));
}

TEST_F(BackupClusterTest, ABrokerThatJoinsPausesRetentionOnlyOnTheDayOfTheRestore) {
  constexpr int64_t kDayMs = int64_t{24} * 3600 * 1000;
  Start(1);
  ASSERT_TRUE(live_->Backup().ok());
  restore_after_ms_ = 30 * kDayMs;
  ASSERT_EQ(Restore(3), absl::OkStatus());
  ASSERT_TRUE(restored_->Backup().ok());
  const auto pause_after_joining = [&](SimNode& node) {
    restored_->sim.scheduler.RunFor(20 * kSecond);
    node.Crash();
    node.Wipe();
    node.Start();
    EXPECT_EQ(restored_->AwaitStart(), absl::OkStatus());
    return node.broker().partitions().clock_watch().Check();
  };
  EXPECT_THAT(pause_after_joining(restored_->sim.node(2)), HasSubstr("restored"));
  restored_->sim.scheduler.SetWall(restored_->Wall() + 2 * kDayMs);
  EXPECT_THAT(pause_after_joining(restored_->sim.node(1)), HasSubstr("restored"))
      << "no broker has run for a day";
  for (size_t n = 0; n < 3; ++n) {
    ShortenHold(restored_->sim.node(n).broker());
    ForgetAbsences(restored_->sim.node(n).broker());
  }
  EXPECT_THAT(pause_after_joining(restored_->sim.node(0)), testing::Not(HasSubstr("restored")));
}

// Three voters, of which the first led in term 4 and has not heard of term 5.
bool DeposedLeaderCounts() {
  std::map<NodeId, stored::NotedCuts> noted;
  stored::LedCut& led = *noted[NodeId(1)].add_led();
  led.mutable_cut()->set_group_id(7);
  led.set_term(4);
  for (uint32_t node = 1; node <= 3; ++node) {
    led.add_voters()->set_node(node);
    if (node == 3) break;  // the new leader does not answer
    noted[NodeId(node)].add_group_ids(7);
    noted[NodeId(node)].add_epochs(0);
    noted[NodeId(node)].add_terms(node == 1 ? 4 : 5);
  }
  return !ConfirmCuts(noted).empty();
}

TEST(BackupCutTest, ADeposedLeaderDoesNotCount) { EXPECT_FALSE(DeposedLeaderCounts()); }

#if VARVE_PLANTED_DEFECTS
TEST_F(BackupClusterTest, NoticesPlantedDefects) {
  const WithDefect unconfirmed(Defect::kCutUnconfirmed);
  EXPECT_TRUE(DeposedLeaderCounts());
  const WithDefect compacted(Defect::kCompactedBeyondCut);
  EXPECT_FALSE(KeyOutlivesLateUpload());
  const WithDefect survivor(Defect::kProducerSurvives);
  EXPECT_TRUE(SurvivorCommits());
  const WithDefect collector(Defect::kCollectsNamedPacks);
  EXPECT_EQ(ReasonOf(OutliveRetention()), Reason::DATA_LOSS);
}
#endif

// The sample is a directory store that varved wrote. Never change it; add another one.
TEST(BackupFormatTest, RestoresTheStoredSample) {
  const std::filesystem::path root = SourcePath("tests/server/object_storage/backup/golden/v1");
  StoredObjects objects;
  for (const auto& file : std::filesystem::recursive_directory_iterator(root)) {
    std::ifstream in(file.path(), std::ios::binary);
    if (file.is_regular_file())
      objects[file.path().lexically_relative(root)] = {std::istreambuf_iterator<char>(in), {}};
  }
  BackedUpCluster restored(1, 1, {.interval = 0}, RestoreOf(), objects);
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  EXPECT_THAT(restored.Values("orders"), ElementsAre("first", "second"));
}

}  // namespace
}  // namespace varve::server
