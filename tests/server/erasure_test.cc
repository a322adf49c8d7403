// Invariant: within the time that the manual states, no file of any broker holds a value that was
// deleted, and every other value is still there.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "storage/directory/set_aside.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class ErasureTest : public testing::Test {
 protected:
  static constexpr char kSecret[] = "the value that must go";
  static constexpr Nanos kForFiles = 15 * kSecond;
  static constexpr Nanos kForRewrites = 60 * kSecond;

  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
  }
  void Create(const std::string& name, const std::vector<TopicSetting>& settings = {}) {
    auto request = CreationOf(name, 1, 3, settings);
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
    cluster.scheduler.RunFor(kSecond);
  }
  // As one batch.
  void Produce(std::vector<PlainRecord> records) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(0), std::move(records)});
    const auto reply =
        cluster.Ask(cluster.LeaderOf("t", 0).value(), &BrokerService::Produce, std::move(request));
    ASSERT_EQ(reply->results.at(0).status, absl::OkStatus());
  }
  void DeleteTopic() {
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kDeleteTopicCall, kDeletionOf("t")).ok());
  }
  void RestartAll() {
    for (size_t i = 0; i < 3; ++i) cluster.node(i).Crash(/*power_loss=*/true);
    for (size_t i = 0; i < 3; ++i) cluster.node(i).Start();
    ASSERT_TRUE(cluster.AwaitReady());
  }
  std::vector<std::string> Holders() {
    std::vector<std::string> holders;
    for (size_t i = 0; i < 3; ++i) {
      if (!cluster.node(i).running()) continue;
      DiskImage image;
      TakeImage(cluster.node(i).disk(), "data", &image);
      for (const auto& [path, bytes] : image.files)
        if (bytes.find(kSecret) != bytes.npos) holders.push_back(StrCat(i, ":", path));
    }
    return holders;
  }
  void ExpectErasedWithin(Nanos time) {
    EXPECT_FALSE(Holders().empty());
    cluster.scheduler.RunFor(time);
    EXPECT_THAT(Holders(), IsEmpty());
  }

  SimCluster cluster{3,
                     3,
                     {.directory = {.journal = {.file_bytes = 256 << 10},
                                    .dirty_budget_bytes = 1 << 20,
                                    .reserve_bytes = 1 << 20,
                                    .trash_delay = 5 * kSecond}}};
};

TEST_F(ErasureTest, ADeletedTopicLeavesJournalFilesThatWereReused) {
  Create("t");
  Create("other");
  for (int i = 0; i < 100; ++i) Produce({{.value = kSecret + std::string(9'000, 'x')}});
  ASSERT_TRUE(cluster.Append("other", 0, "kept").ok());
  DeleteTopic();
  ExpectErasedWithin(kForFiles);
  RestartAll();
  EXPECT_THAT(cluster.ReadAll("other", 0).value(), ElementsAre("kept"));
}

TEST_F(ErasureTest, PowerLossesDuringTheErasureLoseNothingAndOnlyDelayIt) {
  Create("other");
  std::vector<std::string> kept;
  for (Nanos wait = 4'900 * kMillisecond; wait < 5'200 * kMillisecond; wait += 23 * kMillisecond) {
    Create("t");
    ASSERT_TRUE(cluster.Append("t", 0, kSecret).ok());
    DeleteTopic();
    cluster.scheduler.RunFor(wait);
    kept.push_back(StrCat(wait));
    ASSERT_TRUE(cluster.Append("other", 0, kept.back()).ok());
    RestartAll();
    cluster.scheduler.RunFor(kForFiles);
    EXPECT_THAT(Holders(), IsEmpty());
  }
  EXPECT_EQ(cluster.ReadAll("other", 0).value(), kept);
}

TEST_F(ErasureTest, SteadyWritesDoNotHoldUpAnErasure) {
  Create("t");
  Create("other");
  Produce({{.value = kSecret}});
  DeleteTopic();
  for (int i = 0; i < 150; ++i) {
    ASSERT_TRUE(cluster.Append("other", 0, "more").ok());
    cluster.scheduler.RunFor(100 * kMillisecond);
  }
  EXPECT_THAT(Holders(), IsEmpty());
}

TEST_F(ErasureTest, Retention) {
  Create("t", {{"retention.ms", "2000"}});
  Produce({{.value = kSecret}});
  ExpectErasedWithin(4 * kSecond + kForFiles);
}

TEST_F(ErasureTest, Compaction) {
  Create("t", {{"cleanup.policy", "compact"}, {"max.compaction.lag.ms", "2000"}});
  Produce({{.key = "a", .value = kSecret}, {.key = "b", .value = "kept"}});
  Produce({{.key = "a"}});
  ExpectErasedWithin(2 * kSecond + kForRewrites);
  EXPECT_THAT(cluster.ReadAll("t", 0).value(), ElementsAre("kept", ""));
}

TEST_F(ErasureTest, ATrimWithinABatchOfTheActiveSegment) {
  Create("t");
  Produce({{.value = kSecret}});
  Produce({{.value = kSecret}, {.value = "kept"}});
  Produce({{.value = "last"}});
  const auto trim = TrimRequestOf("t", Offset{2});
  ASSERT_TRUE(cluster.Ask(*cluster.LeaderOf("t", 0), kDeleteRecordsCall, trim).ok());
  RestartAll();
  ExpectErasedWithin(kForRewrites);
  RestartAll();
  ASSERT_TRUE(cluster.Append("t", 0, "new").ok());
  FetchRequest fetch;
  fetch.plain_records = true;
  fetch.partitions.push_back({"t", PartitionId(0), Offset{2}, 0});
  const auto read = cluster.Ask(*cluster.LeaderOf("t", 0), &BrokerService::Fetch, std::move(fetch));
  ASSERT_GE(read->results.at(0).records.size(), 2u) << read->results.at(0).status;
  EXPECT_EQ(read->results[0].records[0].value, "kept");
  EXPECT_EQ(read->results[0].records[0].offset, Offset{2});
}

TEST_F(ErasureTest, QueueMessagesThatWereAcknowledgedPurgedExpiredOrDeleted) {
  SimQueueClient client(cluster, 0);
  for (const char* queue : {"acknowledged", "purged", "deleted", "kept"}) client.Declare(queue);
  client.Declare("expired", {{"x-message-ttl", "1000"}});
  for (const char* queue : {"acknowledged", "purged", "deleted", "expired"})
    ASSERT_EQ(client.Publish("", queue, kSecret), PublishOutcome::Kind::kStored);
  ASSERT_EQ(client.Publish("", "kept", "kept"), PublishOutcome::Kind::kStored);
  client.Consume("acknowledged");
  ASSERT_THAT(client.Received(1), ElementsAre(kSecret));
  ASSERT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = client.seen->deliveries[0].tag}}).ok());
  ASSERT_TRUE(client.Call(&QueueChannel::PurgeQueue, "purged").ok());
  ASSERT_TRUE(client.Call(&QueueChannel::DeleteQueue, {"deleted"}).ok());
  ExpectErasedWithin(kForRewrites);
  client.Consume("kept");
  EXPECT_THAT(client.Received(2), ElementsAre(kSecret, "kept"));
}

TEST_F(ErasureTest, AQueueMessageBesideOneThatStays) {
  SimQueueClient client(cluster, 0);
  client.Declare("q");
  for (const char* body : {"first", "kept", kSecret, "last"}) client.Send("", "q", body);
  ASSERT_TRUE(client.AwaitOutcomes());
  client.Consume("q");
  ASSERT_EQ(client.Received(4).size(), 4U);
  ASSERT_TRUE(client.Call(&QueueChannel::Settle, {{.tag = client.seen->deliveries[2].tag}}).ok());
  ExpectErasedWithin(kForRewrites);
}

TEST_F(ErasureTest, ABrokerThatIsDownDoesNotKeepQueueMessagesOnTheOthers) {
  SimQueueClient client(cluster, 0);
  client.Declare("q");
  ASSERT_EQ(client.Publish("", "q", kSecret), PublishOutcome::Kind::kStored);
  cluster.scheduler.RunFor(kSecond);  // The confirm has waited only for a majority.
  cluster.node(2).Crash();
  cluster.scheduler.RunFor(5 * kSecond);
  ASSERT_TRUE(client.Call(&QueueChannel::PurgeQueue, "q").ok());
  ExpectErasedWithin(kForRewrites);
  cluster.node(2).Start();
  ExpectErasedWithin(kForRewrites);
}

}  // namespace
}  // namespace varve::server
