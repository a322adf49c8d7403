// What a log with idempotent producers lets go of: files behind a trim, and producers that are
// idle.
#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "server/partition/producers/state_keeper.h"
#include "tests/support/server/sim_cluster.h"
#include "tests/support/server/sim_suspension.h"

namespace varve::server {
namespace {

class LogUpkeepTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.MakeSegments("t", 0);
    group = *node.broker().catalogue().FindGroup("t", PartitionId(0));
  }
  // By a new producer, whose id is returned. Six records fill a segment.
  int64_t Write(int records) {
    const int64_t producer =
        cluster.Ask(0, &BrokerService::InitProducer, InitProducerRequest{})->producer_id;
    PlainRecord record;
    record.value = std::string(10'000, 'x');
    for (int i = 0; i < records; ++i) {
      ProduceRequest request;
      request.topic = "t";
      request.items.push_back({PartitionId(0), std::vector{record}, {producer, 0}, i});
      EXPECT_EQ(cluster.Ask(0, &BrokerService::Produce, std::move(request))->results.at(0).status,
                absl::OkStatus());
    }
    cluster.scheduler.RunFor(10 * kSecond);
    return producer;
  }
  uint64_t BytesAfterTrim(Offset before) {
    const auto request = TrimRequestOf("t", before);
    EXPECT_EQ(ItemStatusOf(cluster.Ask(0, kDeleteRecordsCall, request)), absl::OkStatus());
    cluster.scheduler.RunFor(10 * kSecond);
    uint64_t bytes = 0;
    cluster.OnReplica(0, group, [&](Partition* replica) { bytes = replica->size_bytes(); });
    return bytes;
  }
  bool Remembers(int64_t producer) {
    bool known = false;
    cluster.OnReplica(0, group, [&](Partition* replica) {
      known = FindProducer(replica->state().items(), producer).has_value();
    });
    return known;
  }
  void PassDays(int64_t days) { Suspend(node, node.broker(), days * 24 * 3'600'000); }

  SimCluster cluster{
      5, 1, {.directory = {.dirty_budget_bytes = 1 << 20, .reserve_bytes = 4 << 20}}};
  SimNode& node = cluster.node(0);
  GroupId group;
};

TEST_F(LogUpkeepTest, TheActiveSegmentGoesWithItsLastRecord) {
  Write(5);
  EXPECT_LT(BytesAfterTrim(Offset{5}), 10'000u);
}

TEST_F(LogUpkeepTest, ATrimGivesRoomBackToAFullDisk) {
  Write(5);
  node.disk().SetCapacity(node.disk().used_bytes());
  EXPECT_LT(BytesAfterTrim(Offset{5}), 10'000u);
}

TEST_F(LogUpkeepTest, ATrimRemovesSegmentsFromBeforeTheStart) {
  Write(20);
  node.Stop();
  node.Start();
  ASSERT_TRUE(cluster.AwaitReady());
  EXPECT_LT(BytesAfterTrim(Offset{19}), 70'000u);
}

TEST_F(LogUpkeepTest, WhoSentNothingForAWeekIsForgottenWithTheNextSegment) {
  const int64_t first = Write(1);
  PassDays(6);
  const int64_t second = Write(7);
  EXPECT_TRUE(Remembers(first));
  PassDays(2);
  Write(7);
  EXPECT_FALSE(Remembers(first));
  EXPECT_TRUE(Remembers(second));
}

}  // namespace
}  // namespace varve::server
