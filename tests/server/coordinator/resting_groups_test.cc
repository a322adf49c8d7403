// A Kafka group that rests for weeks: its offsets, its metrics and its expiry on a broker.
#include <gtest/gtest.h>

#include "server/api/broker_metrics.h"
#include "server/api/kafka_group_service.h"
#include "tests/support/server/sim_suspension.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

class RestingGroupsTest : public TransactionClusterTest {
 protected:
  void SetUp() override {
    Start(1, {"a"});
    Fill(10);
    CommitAsKafka(10);
  }

  Broker& broker() { return cluster_->node(0).broker(); }
  void Fill(int records) {
    for (int i = 0; i < records; ++i) ASSERT_TRUE(cluster_->Append("a", 0, "x").ok());
  }
  void CommitAsKafka(int64_t offset) {
    KafkaCommitRequest request;
    request.group = "g";
    request.offsets.push_back({"a", {}, PartitionId(0), Offset(offset), "", 0});
    const auto committed = std::make_shared<bool>(false);
    for (int attempt = 0; attempt < 20 && !*committed; ++attempt) {
      broker().groups().kafka().CommitOffsets(
          cluster_->Context(), request,
          [committed](const absl::StatusOr<CommitOffsetsReply>& got) { *committed = got.ok(); });
      cluster_->scheduler.RunFor(kSecond);
    }
    ASSERT_TRUE(*committed);
  }
  void Trim(int64_t before) {
    const auto reply = cluster_->Ask(0, kDeleteRecordsCall, TrimRequestOf("a", Offset(before)));
    ASSERT_EQ(ItemStatusOf(reply), absl::OkStatus());
  }
  void RestForDays(int64_t days) {
    Suspend(cluster_->node(0), broker(), days * 86'400'000);
    cluster_->scheduler.RunFor(3 * kExpiryInterval);
  }
  // -1 if the group does not exist.
  int64_t DescribedLag() {
    const auto group = AskAny<DescribeGroupReply>(&Broker::groups, &GroupService::DescribeGroup,
                                                  DescribeGroupRequest{"g", {}});
    return group.ok() ? group->partitions.at(0).lag_records.value() : -1;
  }
  // -1 if the group has no such series.
  int64_t ExportedLag() {
    int64_t lag = -1;
    size_t answers = 0;
    const size_t coordinators =
        broker().group_survey().Look([&](uint32_t, const std::vector<GroupSight>& groups) {
          ++answers;
          for (const GroupSight& group : groups)
            if (group.lag) lag = group.lag->records;
        });
    EXPECT_TRUE(cluster_->scheduler.RunUntil([&] { return answers == coordinators; }, kSecond));
    return lag;
  }
};

TEST_F(RestingGroupsTest, OneThatHadReadEverythingKeepsItsOffsetButNotItsSeries) {
  Trim(10);
  RestForDays(6);
  EXPECT_EQ(ExportedLag(), 0);
  RestForDays(30);
  Fill(3);
  EXPECT_EQ(DescribedLag(), 3);
  EXPECT_EQ(ExportedLag(), -1);
  EXPECT_FALSE(broker().metrics().groups.HasOwn("g"));
  CommitAsKafka(11);
  EXPECT_EQ(ExportedLag(), 2);
}

TEST_F(RestingGroupsTest, ItReportsItsLossAndExpiresWhenTheLogPassesItsOffset) {
  Fill(3);
  RestForDays(30);
  ASSERT_EQ(DescribedLag(), 3);
  Trim(12);
  RestForDays(1);
  EXPECT_EQ(DescribedLag(), -1);
  EXPECT_EQ(broker().metrics().groups.Of(kOtherSeries)->records_lost.value(), 2u);
}

}  // namespace
}  // namespace varve::server
