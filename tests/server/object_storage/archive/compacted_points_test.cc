// A restore point of a compacted topic uploads what has changed, and restores the newest values.
#include <map>
#include <random>

#include "server/object_storage/backup/upload_plan.h"
#include "server/partition/partition_host.h"
#include "storage/format/segment_names.h"
#include "storage/lost_entries.h"
#include "tests/server/object_storage/archive/store_fault_test.h"

namespace varve::server {
namespace {

class CompactedPointsTest : public StoreFaultTest {
 protected:
  using Table = std::map<std::string, std::string>;
  static constexpr uint64_t kTableBytes = 300'000;

  void Fill(size_t nodes, std::vector<TopicSetting> settings = {},
            const std::string& policy = "compact",
            const BackupSettings& options = {.interval = 0}) {
    settings.push_back({"cleanup.policy", policy});
    settings.push_back({"max.compaction.lag.ms", "1000"});
    Start(nodes, settings, options);
    for (int key = 0; key < 30; ++key) Put(StrCat(key), std::string(kTableBytes / 30, 'x'));
    live_->RunFor(15 * kSecond);
    ASSERT_TRUE(live_->Backup().ok());
  }
  void Put(const std::string& key, const std::optional<std::string>& value) {
    const auto request = [key, value] {
      ProduceRequest one = SentRecord{"t", "", key}.Request();
      std::get<ReadRecords>(one.items.front().data).front().value = value;
      return one;
    };
    ASSERT_EQ(
        (live_->AskLeader<ProduceReply, ProduceRequest>(&BrokerService::Produce, request)).status(),
        absl::OkStatus());
    table_.erase(key);
    if (value) table_[key] = *value;
  }
  // Lets compaction pass the last point, and returns the size of the next one's packs.
  uint64_t BytesOfNextPoint() {
    live_->RunFor(15 * kSecond);
    const std::vector<std::string> before = KeysWith("/packs/");
    EXPECT_TRUE(live_->Backup().value().complete);
    uint64_t bytes = 0;
    for (const std::string& key : KeysWith("/packs/"))
      if (std::ranges::count(before, key) == 0) bytes += objects().at(key).size();
    return bytes;
  }
  Table RestoredTable(Offset from) {
    Table table;
    const ReadRecords records = restored_->Read("t", from).value();
    for (const PlainRecord& record : records) {
      table.erase(record.key.value());
      if (record.value) table[*record.key] = *record.value;
    }
    return table;
  }
  void ExpectTableRestored(Offset from = {}) {
    ASSERT_EQ(Restore(), absl::OkStatus());
    EXPECT_TRUE(RestoredTable(from) == table_);
    restored_->sim.node(0).Crash();
    restored_->sim.node(0).Start();
    ASSERT_EQ(restored_->AwaitStart(), absl::OkStatus());
    restored_->RunFor(30 * kSecond);
    EXPECT_TRUE(RestoredTable(from) == table_);
  }
  void ExpectRestoredPoint() {
    ASSERT_TRUE(live_->Backup().value().complete);
    ExpectTableRestored();
  }
  stored::LogImage NewestImage() {
    return *FindImage(DecodeManifest(objects().at(KeysWith("/points/").back())).value(),
                      Place().group);
  }

  Table table_;
};

TEST_F(CompactedPointsTest, APointCostsWhatChanged) {
  Fill(3);
  for (int i = 0; i < 40; ++i) {
    Put(StrCat(i % 7), i % 5 == 0 ? std::nullopt : std::optional(StrCat("value ", i)));
    if (i % 3 == 0) Put(StrCat(i % 7), StrCat("later value ", i));
    if (i == 20) Restart(live_->Leader("t"));
    EXPECT_LT(BytesOfNextPoint(), kTableBytes / 10) << i;
    if (i % 13 == 0) ExpectTableRestored();
  }
  EXPECT_LT(NewestImage().extents_size(), 25);
}

TEST_F(CompactedPointsTest, ATombstoneThatNoPointHasSeenStillDeletesItsKey) {
  Fill(1, {{"delete.retention.ms", "1"}});
  for (const bool restarts : {false, true}) {
    Put(restarts ? "3" : "4", std::nullopt);
    for (int i = 0; i < 3; ++i) {
      live_->RunFor(15 * kSecond);
      Put("0", StrCat(i));
    }
    if (restarts) Restart(0);
    EXPECT_GT(BytesOfNextPoint(), kTableBytes / 2);
    ExpectTableRestored();
  }
}

TEST_F(CompactedPointsTest, ATransactionKeepsItsOutcomeWhenItsMarkerIsCompacted) {
  Fill(1);
  for (const bool commits : {false, true}) {
    const ProducerPair pair = live_->Open("shop").value();
    const SentRecord record{"t", "pending", commits ? "1" : "2", "shop", pair};
    ASSERT_TRUE(live_->Await<Offset>(BackedUpCluster::Produce(record)).ok());
    ASSERT_TRUE(live_->Backup().ok());
    ASSERT_TRUE(live_->Finish("shop", pair, commits).ok());
    if (commits) table_["1"] = "pending";
    Put("0", "later");
    EXPECT_LT(BytesOfNextPoint(), kTableBytes / 10);
    ExpectTableRestored();
  }
}

TEST_F(CompactedPointsTest, EveryPointHasTheTableDespiteShortTombstonesAndNewLeaders) {
  for (const uint32_t seed : {1U, 2U}) {
    std::mt19937 random(seed);
    table_.clear();
    Fill(3, {{"delete.retention.ms", seed == 1 ? "1" : "20000"}});
    for (int step = 0; step < 30; ++step) {
      SCOPED_TRACE(StrCat("seed ", seed, ", step ", step));
      const std::string key = StrCat(random() % 6);
      const std::string value = StrCat("value ", step);
      const auto action = random() % 10;
      if (action < 5) {
        Put(key, action < 2 ? std::optional(value) : std::nullopt);
      } else if (action < 7) {
        const ProducerPair pair = live_->Open("shop").value();
        ASSERT_TRUE(
            live_->Await<Offset>(BackedUpCluster::Produce({"t", value, key, "shop", pair})).ok());
        if (random() % 2 == 0) ExpectRestoredPoint();
        ASSERT_TRUE(live_->Finish("shop", pair, action == 5).ok());
        if (action == 5) table_[key] = value;
      } else if (action == 7) {
        Restart(live_->Leader("t"));
      } else {
        ExpectRestoredPoint();
      }
      if (random() % 2 == 0) live_->RunFor(12 * kSecond);
    }
  }
}

TEST_F(CompactedPointsTest, ACutThatEndsWithCompactedEntriesIsNotUploaded) {
  Fill(1);
  std::optional<absl::Status> planned;
  live_->sim.node(0).broker().partitions().With(Place().group, [&](Partition* partition) {
    const storage::PartitionLog& log = partition->log();
    stored::UploadTask task;
    task.mutable_cut()->set_start_index(log.start().index.value());
    task.mutable_cut()->set_last_index(log.consistent_from().value());
    task.mutable_cut()->set_last_term(log.TermAt(log.consistent_from()).value().value());
    planned = PlanUpload(log, task, {}).status();
  });
  live_->RunFor(kSecond);
  EXPECT_THAT(TextOf(planned.value()), testing::HasSubstr("compaction has passed the cut"));
}

TEST_F(CompactedPointsTest, APointWithoutTheStateBehindCompactionIsNotComplete) {
  Fill(1, {{"delete.retention.ms", "1"}});
  const ProducerPair pair = live_->Open("shop").value();
  ASSERT_TRUE(live_->Await<Offset>(BackedUpCluster::Produce({"t", "v", "1", "shop", pair})).ok());
  ASSERT_TRUE(live_->Finish("shop", pair, /*commit=*/false).ok());
  for (int i = 0; i < 2; ++i) {
    Put("0", StrCat(i));
    live_->RunFor(15 * kSecond);
  }
  SimNode& node = live_->sim.node(0);
  std::string newest;
  for (const auto& [path, bytes] : node.TakeImage().files)
    if (path.ends_with(".state") &&
        path.find(storage::GroupDirectoryName(Place().group)) != path.npos)
      newest = std::max(newest, path);
  ASSERT_TRUE(node.disk().Corrupt(newest, 0, "????????").ok());
  for (int i = 0; i < 2; ++i) EXPECT_FALSE(live_->Backup().value().complete);
  Put("0", "later");
  BytesOfNextPoint();
  ExpectTableRestored();
}

TEST_F(CompactedPointsTest, AnErasedValueLeavesTheStoreAfterTwiceTheRetention) {
  Fill(1, {}, "compact",
       {.interval = 0, .retention = 100 * kSecond, .collection_interval = 10 * kSecond});
  const auto stored = [&] {
    return std::ranges::any_of(objects(), [](const auto& object) {
      return object.second.find("the secret") != std::string::npos;
    });
  };
  Put("1", "the secret" + std::string(kTableBytes / 10, 'x'));
  BytesOfNextPoint();
  Put("1", "erased");
  BytesOfNextPoint();
  ASSERT_TRUE(stored());
  int whole_uploads = 0;
  for (int i = 0; i < 17; ++i) whole_uploads += BytesOfNextPoint() > kTableBytes / 2 ? 1 : 0;
  EXPECT_FALSE(stored());
  EXPECT_EQ(whole_uploads, 1);
  ExpectTableRestored();
}

TEST_F(CompactedPointsTest, ATrimDoesNotUploadTheRestAgain) {
  Fill(1, {}, "compact,delete");
  ASSERT_TRUE(live_->Trim("t", Offset(10)).ok());
  for (int key = 0; key < 10; ++key) table_.erase(StrCat(key));
  Put("20", "later");
  EXPECT_LT(BytesOfNextPoint(), kTableBytes / 10);
  ExpectTableRestored(Offset(10));
}

TEST(JoinExtentTest, APlaceholderMustBeginWhereTheImageEnds) {
  stored::LogExtent extent;
  extent.set_last_index(10);
  extent.set_next_offset(105);
  EntryHeader header;
  header.group = kFirstTopicGroup;
  header.term = Term(1);
  header.first_index = header.last_index = Index(11);
  header.base_offset = Offset(101);
  header.last_offset = Offset(109);
  Entry entry = storage::MakePlaceholder(header, WallTime(1));
  EXPECT_FALSE(JoinExtent(extent, &entry));
  header.first_index = Index(9);
  entry = storage::MakePlaceholder(header, WallTime(1));
  ASSERT_TRUE(JoinExtent(extent, &entry));
  EXPECT_TRUE(storage::IsPlaceholder(entry));
  EXPECT_EQ(entry.header.first_index, Index(11));
  EXPECT_EQ(entry.header.base_offset, Offset(105));
}

}  // namespace
}  // namespace varve::server
