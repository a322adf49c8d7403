// Lag and shifts across the offset gaps of restores, on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "server/cluster/catalogue.h"
#include "server/partition/log/log_search.h"
#include "server/service/offset_lookup.h"
#include "tests/server/object_storage/backup/tiered_cluster.h"
#include "tests/support/server/group_calls.h"

namespace varve::server::offset_gap_test {

class OffsetGapTest : public testing::TestWithParam<int64_t> {
 protected:
  static BackupSettings Manual() { return {.interval = 0, .part_bytes = 32 << 10}; }
  TieredCluster& cluster() { return clusters_.back(); }

  // The topic "t" has three records, and the group "g" has read the first.
  void Begin(size_t nodes, const std::vector<TopicSetting>& settings = {}) {
    clusters_.emplace_back(1, nodes, Manual());
    cluster().sim.scheduler.SetWall(WallTime(1'800'000'000'000));
    ASSERT_EQ(cluster().AwaitStart(), absl::OkStatus());
    ASSERT_EQ(cluster().CreateTopic("t", settings), absl::OkStatus());
    Write(3);
    Commit(Offset(1));
  }
  void RestoreCluster(int64_t gap) {
    ASSERT_TRUE(cluster().Backup().value().complete);
    RestoreOptions options;
    options.offset_gap = gap;
    options.choice.generation = cluster().sim.node(0).broker().catalogue().generation();
    TieredCluster& former = cluster();
    clusters_.emplace_back(clusters_.size() + 1, former.sim.size(), Manual(), options,
                           former.bucket().objects());
    cluster().sim.scheduler.SetWall(former.Wall());
    ASSERT_EQ(cluster().AwaitStart(), absl::OkStatus());
  }
  void RestoreTopic(int64_t gap) {
    ASSERT_TRUE(cluster().Backup().value().complete);
    ASSERT_TRUE(cluster()
                    .sim.Ask(cluster().sim.Controller().value(), kDeleteTopicCall, kDeletionOf("t"))
                    .ok());
    const auto restore = RestoreTopicCall({.topic = "t", .offset_gap = gap});
    ASSERT_EQ(cluster().Await<ShownPoint>(restore).status(), absl::OkStatus());
  }

  // Each record has a key of its own. Returns the first offset.
  Offset Write(int count, size_t bytes = 1) {
    std::vector<Offset> offsets;
    for (int i = 0; i < count; ++i) {
      const SentRecord record{"t", std::string(bytes, 'x'), StrCat(++keys_)};
      offsets.push_back(cluster().Await<Offset>(BackedUpCluster::Produce(record)).value());
    }
    return offsets.front();
  }
  void Commit(Offset offset) {
    ASSERT_TRUE(cluster().Await<bool>(BackedUpCluster::Commit("g", "t", offset)).ok());
  }
  // -1 if it is unknown. The offset in a deleted topic may still be listed, without a lag.
  int64_t Lag() {
    cluster().RunFor(2 * kSecond);
    const auto described = cluster().Await<DescribeGroupReply>(
        BackedUpCluster::Method(&Broker::groups, &GroupService::DescribeGroup, {"g"}));
    for (const DescribedPartition& partition : described.value().partitions)
      if (partition.lag_records) return *partition.lag_records;
    return -1;
  }
  Offset Shift(int64_t by) {
    const auto reset = cluster().Await<v1::ResetOffsetsReply>(
        BackedUpCluster::Method(&Broker::groups, &GroupService::ResetOffsets,
                                GroupResetOf("g", "t", {0}, StrCat("shift: ", by))));
    EXPECT_EQ(ItemStatusOf(reset), absl::OkStatus());
    return Offset(reset->results(0).offset());
  }

 private:
  std::deque<TieredCluster> clusters_;
  int keys_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Sizes, OffsetGapTest, testing::Values(2, kRandomOffsetGap));

TEST_P(OffsetGapTest, LagAndShiftsLeaveOutTheGapsOfSeveralRestores) {
  Begin(3);
  RestoreCluster(GetParam());
  EXPECT_EQ(Lag(), 2);
  const Offset second = Write(2);
  RestoreTopic(1000);
  const Offset third = Write(2);
  RestoreCluster(0);
  cluster().RunFor(30 * kSecond);  // The other brokers get their replicas.
  cluster().sim.node(cluster().Leader("t")).Crash();
  cluster().RunFor(10 * kSecond);
  EXPECT_EQ(Lag(), 6);
  EXPECT_EQ(Shift(3), second + 1);
  EXPECT_EQ(Lag(), 3);
  EXPECT_EQ(Shift(1), third);
  EXPECT_EQ(Shift(-3), Offset(2));
  EXPECT_EQ(Shift(100), third + 2);
  Commit(second - 1);
  EXPECT_EQ(Lag(), 4);
  EXPECT_EQ(Shift(-1), Offset(2));

  ASSERT_TRUE(cluster().Trim("t", second - 1).ok());
  EXPECT_EQ(Lag(), 4);
  EXPECT_EQ(Shift(-1), second - 1);
  EXPECT_EQ(Shift(1), second + 1);
}

TEST_P(OffsetGapTest, TheGapIsKnownAfterItsSegmentWasEvicted) {
  Begin(1, Tiered());
  RestoreCluster(GetParam());
  const Offset next = Write(20, 10'000);
  cluster().RunFor(20 * kSecond);
  ASSERT_GT(cluster().LocalStart("t"), next);
  EXPECT_EQ(Lag(), 22);
  EXPECT_EQ(Shift(2), next);
}

TEST_P(OffsetGapTest, TheGapIsKnownAfterCompaction) {
  Begin(1, {{"cleanup.policy", "compact"}});
  RestoreCluster(GetParam());
  const Offset next = Write(20, 10'000);
  cluster().RunFor(20 * kSecond);
  EXPECT_EQ(Lag(), 22);
  EXPECT_EQ(Shift(2), next);
}

TEST(FindOffsetGapsTest, RecordsAfterManyFailedElectionsAreNoGap) {
  const std::vector<EpochStart> epochs{{Term(200'000), Index(1), Offset(0)},
                                       {Term(200'050), Index(3), Offset(1000)},
                                       {Term(200'051), Index(5), Offset(2000)}};
  EXPECT_EQ(FindOffsetGaps({}, epochs, Index{}), UnusedOffsets());
  EXPECT_EQ(FindOffsetGaps({.compacts = true}, epochs, Index(4)), UnusedOffsets());
  EXPECT_EQ(FindOffsetGaps({}, epochs, Index(4)).Count({Offset(0), Offset(3000)}), 1000);
}

TEST(LagOfTest, AShareGroupCountsEachOffsetOfAGapOnce) {
  LookUpResult found{.offset = Offset(0), .append_time = WallTime(1), .unused_offsets = 4};
  found.bounds.high_watermark = Offset(24);
  found.gaps.Add({Offset(10), Offset(14)});
  const auto lag_after = [&](int64_t last_completed) {
    const ShareProgress progress{
        Offset(0), {{Offset(1), Offset(last_completed), StoredRecordState::kAcknowledged}}};
    return LagOf(found, WallTime(2), progress.completed()).records;
  };
  EXPECT_EQ(lag_after(6), 14);
  EXPECT_EQ(lag_after(11), 11);
  EXPECT_EQ(lag_after(15), 9);
}

TEST(RecordGapTest, ALogThatEndsEarlierLosesItsLaterGaps) {
  TopicEntry topic;
  topic.partitions.resize(1);
  topic.RecordGap(0, Offset(10), 5);
  topic.RecordGap(0, Offset(20), 5);
  topic.RecordGap(0, Offset(17), 0);
  EXPECT_THAT(topic.GapsOf(0).gaps(), testing::ElementsAre(OffsetRange{Offset(10), Offset(15)}));
}

}  // namespace varve::server::offset_gap_test
