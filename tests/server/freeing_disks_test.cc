// A full disk is freed by what `varve doctor` advises, although no partition has filled a segment.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/server/queues/service/queue_client.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

// The parameter is the number of brokers, each of which has a replica of every partition.
class FreeingDisksTest : public testing::TestWithParam<uint32_t> {
 protected:
  static constexpr uint32_t kPartitions = 4;
  static constexpr int64_t kOldRecords = 24, kNewRecords = 8;
  static constexpr int64_t kRecordBytes = 32 << 10;

  void SetUp() override {
    SimNodeOptions options;
    // The reserve cannot hold the new records of all partitions at once.
    options.directory.dirty_budget_bytes = 256 << 10;
    options.directory.reserve_bytes = 768 << 10;
    options.directory.trash_delay = 5 * kSecond;  // as in varved
    cluster_ = std::make_unique<SimCluster>(29, GetParam(), options);
    ASSERT_TRUE(cluster_->AwaitReady());
    cluster_->scheduler.RunFor(3 * kSecond);
    ASSERT_TRUE(cluster_->CreateTopic("events", kPartitions, GetParam()).ok());
    ASSERT_TRUE(cluster_->CreateTopic("orders", 1, GetParam()).ok());
    AppendEvents(kOldRecords);
    cluster_->scheduler.RunFor(60 * kSecond);
    AppendEvents(kNewRecords);
    cluster_->scheduler.RunFor(2 * kSecond);
  }
  void AppendEvents(int64_t records) {
    for (uint32_t partition = 0; partition < kPartitions; ++partition)
      for (int64_t i = 0; i < records; ++i)
        ASSERT_TRUE(cluster_->Append("events", partition, std::string(kRecordBytes, 'e')).ok());
  }
  bool TakesOrder(Nanos patience) {
    return cluster_->Append("orders", 0, std::string(kRecordBytes, 'o'), patience).ok();
  }
  // Something else takes the space of the files that a broker deletes by itself.
  void FillDisks() {
    for (int round = 0; round < 6; ++round) {
      for (size_t i = 0; i < cluster_->size(); ++i)
        cluster_->node(i).disk().SetCapacity(cluster_->node(i).disk().used_bytes());
      TakesOrder(100 * kMillisecond);
      cluster_->scheduler.RunFor(kSecond);
    }
    ASSERT_FALSE(TakesOrder(100 * kMillisecond));
  }
  void Set(const std::string& name, int64_t value) {
    auto request = AlterationOf("events", {{name, StrCat(value)}});
    ASSERT_TRUE(cluster_->Ask(*cluster_->Controller(), kAlterTopicCall, request).ok());
  }
  void Trim(Offset before) {
    for (uint32_t partition = 0; partition < kPartitions; ++partition) {
      const auto request = TrimRequestOf("events", before, PartitionId(partition));
      const auto reply =
          cluster_->Ask(*cluster_->LeaderOf("events", partition), kDeleteRecordsCall, request);
      ASSERT_EQ(ItemStatusOf(reply), absl::OkStatus());
    }
  }
  // Every replica has shrunk to about the new records, and these can be read.
  void ExpectOnlyNewRecords() {
    cluster_->scheduler.RunFor(10 * kSecond);
    EXPECT_TRUE(TakesOrder(kSecond));
    for (uint32_t number = 0; number < kPartitions; ++number) {
      const PartitionId partition(number);
      const GroupId group = *cluster_->node(0).broker().catalogue().FindGroup("events", partition);
      for (size_t i = 0; i < cluster_->size(); ++i)
        cluster_->OnReplica(i, group, [](Partition* replica) {
          EXPECT_LT(replica->size_bytes(), (kNewRecords + 4) * kRecordBytes);
        });
      FetchRequest request;
      request.plain_records = true;
      request.partitions.push_back({"events", partition, Offset{kOldRecords}, 0});
      const auto reply =
          cluster_->Ask(*cluster_->LeaderOf("events", number), &BrokerService::Fetch, request);
      ASSERT_TRUE(reply.ok());
      EXPECT_EQ(reply->results[0].records.size(), kNewRecords) << reply->results[0].status;
    }
  }

  std::unique_ptr<SimCluster> cluster_;
};

TEST_P(FreeingDisksTest, ByATrim) {
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  Trim(Offset{kOldRecords});
  ExpectOnlyNewRecords();
}

TEST_P(FreeingDisksTest, ByASizeLimit) {
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  Set("retention.bytes", kNewRecords * kRecordBytes);
  ExpectOnlyNewRecords();
}

TEST_P(FreeingDisksTest, ByAnAgeLimit) {
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  Set("retention.ms", 45'000);
  ExpectOnlyNewRecords();
}

TEST_P(FreeingDisksTest, ByDeletingATopic) {
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  auto request = kDeletionOf("events");
  ASSERT_TRUE(cluster_->Ask(*cluster_->Controller(), kDeleteTopicCall, request).ok());
  EXPECT_TRUE(TakesOrder(15 * kSecond));
}

TEST_P(FreeingDisksTest, ByPurgingAQueue) {
  SimQueueClient client(*cluster_, 0);
  client.Declare("jobs");
  for (int i = 0; i < 64; ++i) client.Send("", "jobs", std::string(kRecordBytes, 'j'));
  ASSERT_TRUE(client.AwaitOutcomes());
  cluster_->scheduler.RunFor(45 * kSecond);
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  ASSERT_TRUE(client.Call(&QueueChannel::PurgeQueue, "jobs").ok());
  cluster_->scheduler.RunFor(60 * kSecond);
  EXPECT_TRUE(TakesOrder(kSecond));
}

TEST_P(FreeingDisksTest, ASizeLimitSplitsASegmentOnlyWhenTheDiskFillsUp) {
  Set("retention.bytes", kNewRecords * kRecordBytes);
  cluster_->scheduler.RunFor(5 * kSecond);
  const auto all = cluster_->ReadAll("events", 0);
  ASSERT_TRUE(all.ok()) << all.status();
  EXPECT_EQ(all->size(), kOldRecords + kNewRecords);
  for (size_t i = 0; i < cluster_->size(); ++i)
    cluster_->node(i).disk().SetCapacity(cluster_->node(i).disk().used_bytes());
  for (int i = 0; i < 8; ++i) TakesOrder(100 * kMillisecond);
  ExpectOnlyNewRecords();
}

TEST_P(FreeingDisksTest, ARewriteThatDoesNotFitReturnsWhatItBorrowed) {
  ASSERT_NO_FATAL_FAILURE(FillDisks());
  Trim(Offset{1});
  cluster_->scheduler.RunFor(10 * kSecond);
  EXPECT_FALSE(TakesOrder(100 * kMillisecond));
  Trim(Offset{kOldRecords});
  ExpectOnlyNewRecords();
}

INSTANTIATE_TEST_SUITE_P(Brokers, FreeingDisksTest, testing::Values(1, 3));

// One disk fills first, and the other two brokers go on without it.
class FreeingALaggingDiskTest : public FreeingDisksTest {};

TEST_P(FreeingALaggingDiskTest, ByATrimThatItCannotReceive) {
  const auto is_full = [this] { return !cluster_->node(0).broker().directory().AdmitData().ok(); };
  SimFileSystem& disk = cluster_->node(0).disk();
  for (int round = 0; round < 6; ++round) {
    disk.SetCapacity(disk.used_bytes());
    AppendEvents(2);
    cluster_->scheduler.RunFor(kSecond);
  }
  const int64_t end = kOldRecords + kNewRecords + 12;
  const GroupId group = *cluster_->node(0).broker().catalogue().FindGroup("events", PartitionId(0));
  ReplicaId before;
  cluster_->OnReplica(0, group, [&](Partition* replica) {
    before = replica->self();
    EXPECT_LT(replica->core().end().next_offset, Offset{end});
  });
  Trim(Offset{2});
  cluster_->scheduler.RunFor(10 * kSecond);
  cluster_->OnReplica(0, group, [&](Partition* replica) { EXPECT_EQ(replica->self(), before); });
  ASSERT_TRUE(is_full());
  Trim(Offset{end - kNewRecords});
  cluster_->scheduler.RunFor(30 * kSecond);
  EXPECT_FALSE(is_full());
  cluster_->node(1).Crash();
  for (uint32_t partition = 0; partition < kPartitions; ++partition)
    EXPECT_TRUE(cluster_->Append("events", partition, "needs the first broker").ok());
}

INSTANTIATE_TEST_SUITE_P(Brokers, FreeingALaggingDiskTest, testing::Values(3));

}  // namespace
}  // namespace varve::server
