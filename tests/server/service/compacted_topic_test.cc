// Topics that keep the newest record of each key: on one broker, and on three of which one is away.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>

#include "common/base/error.h"
#include "server/cluster/topic_settings.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_cluster.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server {
namespace {

using Fold = std::map<std::string, std::string>;
constexpr char kTopic[] = "t";

class CompactedTopicTest : public ::testing::Test {
 protected:
  void Start(size_t brokers, const SimNodeOptions& options = {}, const char* lag_ms = "0") {
    cluster.emplace(7, brokers, options);
    ASSERT_TRUE(cluster->AwaitReady());
    auto request = CreationOf(kTopic, 1, static_cast<uint32_t>(brokers),
                              {{"cleanup.policy", "compact"},
                               {"segment.bytes", "65536"},
                               {"delete.retention.ms", "1000"},
                               {"min.compaction.lag.ms", lag_ms}});
    const auto created = cluster->Ask(*cluster->Controller(), kCreateTopicCall, std::move(request));
    ASSERT_TRUE(created.ok()) << created.status();
    group = GroupId(created->topic().partitions(0).group_id());
  }
  absl::Status Put(std::optional<std::string> key, std::optional<std::string> value) {
    ProduceRequest request;
    request.topic = kTopic;
    PlainRecord record;
    record.key = key;
    record.value = value;
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
    if (!cluster->scheduler.RunUntil([&] { return cluster->LeaderOf(kTopic, 0).has_value(); },
                                     10 * kSecond))
      return absl::UnavailableError("no leader");
    const auto reply =
        cluster->Ask(*cluster->LeaderOf(kTopic, 0), &BrokerService::Produce, std::move(request));
    if (!reply.ok()) return reply.status();
    if (!reply->results[0].status.ok()) return reply->results[0].status;
    if (value) {
      wanted[*key] = *value;
    } else {
      wanted.erase(*key);
    }
    return absl::OkStatus();
  }
  // Some segments of a few keys, one of which is deleted in the end.
  void PutMany(int rounds) {
    for (int i = 0; i < rounds; ++i)
      for (const char* key : {"a", "b", "c", "d"})
        ASSERT_TRUE(Put(key, StrCat(i, std::string(5000, 'x'))).ok());
    ASSERT_TRUE(Put("d", std::nullopt).ok());
  }
  // As a consumer from the beginning on: each fetch goes on where the one before says.
  void ReadAll() {
    read.clear();
    records = 0;
    Offset next;
    for (;;) {
      FetchRequest request;
      request.partitions.push_back({kTopic, PartitionId(0), next, 0});
      request.plain_records = true;
      const auto reply =
          cluster->Ask(*cluster->LeaderOf(kTopic, 0), &BrokerService::Fetch, std::move(request));
      ASSERT_TRUE(reply.ok()) << reply.status();
      const FetchResult& result = reply->results.at(0);
      ASSERT_TRUE(result.status.ok()) << result.status;
      for (const PlainRecord& record : result.records) {
        ASSERT_GE(record.offset, next);
        ++records;
        if (record.value) {
          read[*record.key] = *record.value;
        } else {
          read.erase(*record.key);
        }
      }
      if (next == result.bounds.high_watermark) return;
      ASSERT_GT(result.next_offset, next);
      next = result.next_offset;
    }
  }
  Index CompactedAt(size_t node) {
    Index out;
    cluster->OnReplica(node, group, [&](Partition* partition) {
      out = partition->log().compacted_through();
      consistent_from = partition->log().consistent_from();
      backlog = partition->compaction_backlog();
    });
    return out;
  }

  std::optional<SimCluster> cluster;
  GroupId group;
  Fold wanted, read;
  int records = 0;
  Index consistent_from;
  CompactionBacklog backlog;
};

TEST_F(CompactedTopicTest, KeepsTheNewestRecordOfEachKey) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  ASSERT_NO_FATAL_FAILURE(PutMany(40));
  EXPECT_GT(CompactedAt(0).value() + backlog.waiting, 0u);
  cluster->scheduler.RunFor(60 * kSecond);
  EXPECT_GT(CompactedAt(0), Index{100});
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(read, wanted);
  EXPECT_LT(records, 40) << "of 161";
  cluster->node(0).Crash(/*power_loss=*/true);
  cluster->node(0).Start();
  ASSERT_TRUE(cluster->AwaitReady());
  ASSERT_NO_FATAL_FAILURE(PutMany(3));
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(read, wanted);
}

// The last write of a burst carries a commit index from before the segments that the burst closed.
TEST_F(CompactedTopicTest, CompactsABurstThatNoWriteFollows) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  ASSERT_TRUE(Put("a", "first").ok());
  int stored = 0;
  for (int i = 0; i < 4; ++i) {
    ProduceRequest request;
    request.topic = kTopic;
    PlainRecord record;
    record.key = "a";
    record.value = std::string(40'000, 'x');
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
    cluster->node(*cluster->LeaderOf(kTopic, 0))
        .broker()
        .service()
        .Produce(cluster->Context(), std::move(request),
                 [&](const absl::StatusOr<ProduceReply>& reply) {
                   stored += reply.ok() && reply->results[0].status.ok() ? 1 : 0;
                 });
  }
  cluster->scheduler.RunFor(60 * kSecond);
  ASSERT_EQ(stored, 4);
  for (size_t node = 0; node < 3; ++node) {
    EXPECT_GT(CompactedAt(node), Index{});
    EXPECT_EQ(backlog.waiting, 0u) << "node " << node;
  }
}

// The machine runs for 70 minutes a day. One new record is far below the dirty ratio.
TEST_F(CompactedTopicTest, ADeletedKeyLeavesAQuietTopicInAboutAWeek) {
  constexpr int64_t kDailyMs = 70 * 60'000;
  ASSERT_NO_FATAL_FAILURE(Start(1));
  auto alter = AlterationOf(kTopic);
  alter.add_unset("delete.retention.ms");
  ASSERT_TRUE(cluster->Ask(0, kAlterTopicCall, alter).ok());
  ASSERT_NO_FATAL_FAILURE(PutMany(10));
  ASSERT_TRUE(Put("ann", "address").ok());
  ASSERT_TRUE(Put("ann", std::nullopt).ok());
  SimNode& node = cluster->node(0);
  std::vector<int> records_by_day;
  for (int day = 0; day < 10; ++day) {
    for (int64_t ms = 0; ms < kDailyMs; ms += 60'000) {
      node.broker().NoteConditions();
      cluster->scheduler.RunFor(60 * kSecond);
    }
    ASSERT_NO_FATAL_FAILURE(ReadAll());
    EXPECT_EQ(read, wanted);
    records_by_day.push_back(records);
    node.Stop();
    node.Reboot();
    node.StepWall(24 * 3'600'000 - kDailyMs);
    node.Start();
    ASSERT_TRUE(cluster->AwaitReady());
  }
  EXPECT_EQ(records_by_day[7], 5) << "three values and two tombstones";
  EXPECT_EQ(records_by_day[9], 3);
}

TEST_F(CompactedTopicTest, EveryReplicaRemovesTheTombstonesOfAQuietTopic) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  ASSERT_TRUE(Put("ann", "address").ok());
  ASSERT_TRUE(Put("ann", std::nullopt).ok());
  for (size_t n = 0; n < 3; ++n) Suspend(cluster->node(n), cluster->node(n).broker(), 604'800'000);
  for (int second = 0; second < 15; ++second) {
    for (size_t n = 0; n < 3; ++n) cluster->node(n).broker().NoteConditions();
    cluster->scheduler.RunFor(kSecond);
  }
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(records, 0);
  for (size_t n = 0; n < 3; ++n)
    cluster->OnReplica(n, group, [](Partition* replica) {
      EXPECT_GT(replica->log().TombstonesRemovedThrough(), Index{});
    });
}

TEST_F(CompactedTopicTest, RefusesRecordsWithoutAKey) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  const absl::Status refused = Put(std::nullopt, "x");
  EXPECT_EQ(ReasonOf(refused), Reason::INVALID_BATCH) << refused;
}

// Less than a segment, which would wait for ever: when asked it is closed and compacted everywhere.
TEST_F(CompactedTopicTest, IsCompactedWhenAsked) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  ASSERT_NO_FATAL_FAILURE(PutMany(2));
  cluster->scheduler.RunFor(60 * kSecond);
  ASSERT_EQ(CompactedAt(0), Index{});
  const auto totals = [&] { return cluster->node(0).broker().partitions().Totals(); };
  const PartitionTotals before = totals();
  for (size_t node = 0; node < 3; ++node) {
    const auto asked = cluster->Ask(node, kCompactTopicCall, kCompactionOf(kTopic));
    ASSERT_TRUE(asked.ok()) << asked.status();
    EXPECT_EQ(asked->replicas(), 1u);
    EXPECT_GT(asked->waiting_bytes(), 30'000u);
  }
  const auto reads = [&] { return totals().compaction_bytes_read > before.compaction_bytes_read; };
  ASSERT_TRUE(cluster->scheduler.RunUntil(reads, kSecond / 2));
  EXPECT_EQ(totals().records_compacted, before.records_compacted) << "the pass is under way";
  cluster->scheduler.RunFor(kSecond / 2);
  for (size_t node = 0; node < 3; ++node) EXPECT_GT(CompactedAt(node), Index{8}) << node;
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(read, wanted);
  EXPECT_LE(records, 5) << "of 9";
  const auto refused = cluster->Ask(0, kCompactTopicCall, kCompactionOf("no"));
  EXPECT_EQ(ReasonOf(refused.status()), Reason::UNKNOWN_TOPIC);
}

TEST_F(CompactedTopicTest, ARequestDoesNotWaitForThePeriodicSync) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  for (int round = 0; round < 3; ++round) {
    const Index before = CompactedAt(0);
    ASSERT_NO_FATAL_FAILURE(PutMany(2));
    for (size_t node = 0; node < 3; ++node)
      ASSERT_TRUE(cluster->Ask(node, kCompactTopicCall, kCompactionOf(kTopic)).ok());
    cluster->scheduler.RunFor(kSecond);
    for (size_t node = 0; node < 3; ++node) EXPECT_GT(CompactedAt(node), before + 8) << node;
    EXPECT_EQ(cluster->node(0).broker().partitions().Totals().compactions, round + 1U);
  }
}

// It holds the others back for ten minutes; then it is installed, and knows from where its log is
// consistent. Then the others go, and it leads.
TEST_F(CompactedTopicTest, AReplicaThatWasAwayIsInstalled) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  const size_t away = (*cluster->LeaderOf(kTopic, 0) + 1) % 3;
  ASSERT_TRUE(Put("a", "first").ok());
  cluster->scheduler.RunFor(kSecond);
  cluster->node(away).Crash();
  ASSERT_NO_FATAL_FAILURE(PutMany(30));
  cluster->scheduler.RunFor(300 * kSecond);
  const size_t leader = *cluster->LeaderOf(kTopic, 0);
  EXPECT_EQ(CompactedAt(leader), Index{0}) << "it may come back for these entries";
  EXPECT_GT(backlog.waiting, 0u);
  ASSERT_TRUE(Put("a", "later").ok());
  cluster->scheduler.RunFor(1200 * kSecond);
  EXPECT_GT(CompactedAt(leader), Index{50});
  const Index through = consistent_from;
  // What was compacted is known after a start, too, before any of them asks.
  for (size_t i = 0; i < 3; ++i) {
    if (i == away) continue;
    cluster->node(i).Crash();
    cluster->node(i).Start();
  }
  ASSERT_TRUE(cluster->AwaitReady());

  cluster->node(away).Start();
  ASSERT_TRUE(cluster->AwaitReady());
  cluster->scheduler.RunFor(60 * kSecond);
  CompactedAt(away);
  EXPECT_GE(consistent_from, through);
  ASSERT_TRUE(Put("b", "last").ok());
  cluster->scheduler.RunFor(5 * kSecond);
  cluster->OnReplica(*cluster->LeaderOf(kTopic, 0), group, [&](Partition* partition) {
    EXPECT_TRUE(partition->TransferTo(cluster->node(away).id()).ok());
  });
  cluster->scheduler.RunFor(5 * kSecond);
  ASSERT_EQ(cluster->LeaderOf(kTopic, 0), away);
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(read, wanted);
  EXPECT_LT(records, 40);
}

// Another replica's copy stands for all closed segments, not for the damaged one alone.
TEST_F(CompactedTopicTest, ADamagedReplicaIsRepairedFromOneCopy) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  ASSERT_NO_FATAL_FAILURE(PutMany(40));
  cluster->scheduler.RunFor(60 * kSecond);
  const size_t damaged = (*cluster->LeaderOf(kTopic, 0) + 1) % 3;
  ASSERT_GT(CompactedAt(damaged), Index{100});
  cluster->node(damaged).Stop();
  const std::string directory = "data/groups/" + storage::GroupDirectoryName(group);
  const auto files = cluster->node(damaged).disk().List(directory);
  ASSERT_TRUE(files.ok()) << files.status();
  const auto oldest = std::find_if(files->begin(), files->end(), [](const DirectoryEntry& file) {
    return file.name.ends_with(".log");
  });
  ASSERT_TRUE(cluster->node(damaged)
                  .disk()
                  .Corrupt(JoinPath(directory, oldest->name), 4096 + 8, "damage")
                  .ok());
  cluster->node(damaged).Start();
  ASSERT_TRUE(cluster->AwaitReady());
  EXPECT_EQ(cluster->node(damaged).broker().directory().recovery().damaged, 1u);
  cluster->scheduler.RunFor(30 * kSecond);
  cluster->OnReplica(damaged, group, [&](Partition* partition) {
    EXPECT_TRUE(partition->log().damaged_ranges().empty());
    EXPECT_GT(partition->log().consistent_from(), Index{100});
  });
  cluster->OnReplica(*cluster->LeaderOf(kTopic, 0), group, [&](Partition* partition) {
    EXPECT_TRUE(partition->TransferTo(cluster->node(damaged).id()).ok());
  });
  cluster->scheduler.RunFor(5 * kSecond);
  ASSERT_EQ(cluster->LeaderOf(kTopic, 0), damaged);
  ASSERT_NO_FATAL_FAILURE(ReadAll());
  EXPECT_EQ(read, wanted);
}

TEST(CleanupPolicy, IsGivenInWords) {
  TopicConfig config;
  EXPECT_FALSE(IsCompacted(config));
  ASSERT_TRUE(SetTopicSetting("cleanup.policy", "delete,compact", &config).ok());
  EXPECT_EQ(PolicyIn(config), CleanupPolicy::kCompactAndDelete);
  EXPECT_EQ(DescribeTopicConfig(config)[0].value, "compact,delete");
  const absl::Status unknown = SetTopicSetting("cleanup.policy", "keep", &config);
  EXPECT_EQ(ReasonOf(unknown), Reason::INVALID_CONFIG);
  EXPECT_NE(MessageOf(unknown).find("\"compact\""), std::string::npos) << unknown;
}

// Each segment that is closed brings a pass, which finds all of them too young.
TEST_F(CompactedTopicTest, PassesThatChangeNothingLetAnInstallGoOn) {
  ASSERT_NO_FATAL_FAILURE(Start(3, {.recovery_rate = 256 << 10}, "86400000"));
  ASSERT_NO_FATAL_FAILURE(PutMany(200));
  cluster->scheduler.RunFor(10 * kSecond);
  const size_t wiped = (*cluster->LeaderOf(kTopic, 0) + 1) % 3;
  cluster->node(wiped).Crash();
  cluster->node(wiped).Wipe();
  cluster->node(wiped).Start();
  ASSERT_TRUE(cluster->AwaitReady());
  bool installed = false;
  for (int i = 0; i < 25 && !installed; ++i) {
    ASSERT_NO_FATAL_FAILURE(PutMany(4));
    cluster->scheduler.RunFor(2 * kSecond);
    cluster->OnReplica(wiped, group, [&](Partition* replica) {
      installed = replica != nullptr && replica->log().end().next_offset > Offset{800};
    });
  }
  EXPECT_TRUE(installed);
}

}  // namespace
}  // namespace varve::server
