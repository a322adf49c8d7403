// How a partition forgets producers: docs/internals/idempotence.md, "What the leader decides".
#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/partition/producers/client_limits.h"
#include "tests/support/server/sim_broker.h"
#include "tests/support/server/sim_suspension.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

constexpr int64_t kMinuteMs = 60'000;
constexpr int64_t kDayMs = 24 * 60 * kMinuteMs;

std::string BatchBy(int64_t producer, int32_t sequence, size_t bytes = 1) {
  RecordBatchBuilder builder;
  EXPECT_TRUE(builder.Add(WallTime{5}, {}, std::string(bytes, 'x')).ok());
  builder.SetProducer(producer, 0, sequence);
  return *builder.Build();
}

class ProducerExpiryTest : public testing::Test {
 protected:
  ProducerExpiryTest() {
    auto request = CreationOf("t", 1, 0, {{"segment.bytes", "1048576"}});
    EXPECT_TRUE(broker.Ask(kCreateTopicCall, std::move(request)).ok());
  }

  std::vector<absl::Status> Produce(const std::vector<std::string>& batches) {
    ProduceRequest request;
    request.topic = "t";
    for (const std::string& batch : batches)
      request.items.push_back({PartitionId(0), FrameBuffer::Copy(batch)});
    const auto reply = broker.Ask(&BrokerService::Produce, std::move(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    std::vector<absl::Status> out;
    for (const ProduceResult& result : reply->results) out.push_back(result.status);
    return out;
  }
  absl::Status Produce(int64_t producer, int32_t sequence, size_t bytes = 1) {
    return Produce({BatchBy(producer, sequence, bytes)}).at(0);
  }
  // One record by each of [first, end).
  void ProduceByAll(int64_t first, int64_t end, int32_t sequence) {
    constexpr int64_t kAtOnce = 100;
    for (int64_t from = first; from < end; from += kAtOnce) {
      std::vector<std::string> batches;
      for (int64_t i = from; i < std::min(end, from + kAtOnce); ++i)
        batches.push_back(BatchBy(i, sequence));
      for (const absl::Status& status : Produce(batches)) ASSERT_TRUE(status.ok()) << status;
    }
  }
  bool Remembers(int64_t producer) {
    const auto reply = broker.Ask(kDescribeProducerCall, ProducerLookUpOf("t", producer));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->known();
  }

  SimBroker broker{11};
};

TEST_F(ProducerExpiryTest, AWeekOfSilenceIsForgottenWhenASegmentBegins) {
  constexpr int64_t kQuiet = 1;
  constexpr int64_t kBusy = 2;
  ASSERT_TRUE(Produce(kQuiet, 0).ok());
  const auto fill_segments = [&](int32_t from) {
    for (int32_t i = from; i < from + 10; ++i) ASSERT_TRUE(Produce(kBusy, i, 300'000).ok());
    broker.scheduler.RunFor(kSecond);
  };
  fill_segments(0);
  EXPECT_TRUE(Remembers(kQuiet)) << "it was silent for a second";

  broker.scheduler.StepWall(8 * kDayMs);
  ClockWatch& watch = broker.broker().partitions().clock_watch();
  ASSERT_NE(watch.Check(), "");
  fill_segments(10);
  EXPECT_TRUE(Remembers(kQuiet)) << "by a clock that nobody trusts";
  ASSERT_TRUE(watch.Confirm());
  fill_segments(20);
  EXPECT_TRUE(Remembers(kQuiet)) << "the step has not held for an hour";
  Suspend(broker.scheduler, broker.broker(), 8 * kDayMs);
  fill_segments(30);
  EXPECT_FALSE(Remembers(kQuiet));
  EXPECT_TRUE(Remembers(kBusy));
  EXPECT_EQ(ReasonOf(Produce(kQuiet, 1)), Reason::PRODUCER_STATE_LOST);
}

TEST_F(ProducerExpiryTest, TheOldestMakeRoomButNobodyWhoIsAtWork) {
  constexpr int64_t kAll = kUsualProducersPerPartition;
  constexpr int64_t kRecent = 100;  // of them: the first ones
  ProduceByAll(0, kAll, 0);
  EXPECT_TRUE(Produce(kAll, 0).ok());
  broker.scheduler.RunFor(61 * kSecond);
  EXPECT_TRUE(Remembers(kRecent)) << "it may still retry";

  broker.scheduler.StepWall(8 * kDayMs);
  broker.scheduler.RunFor(61 * kSecond);
  EXPECT_TRUE(Remembers(kRecent)) << "by a clock that nobody trusts";
  ASSERT_TRUE(broker.broker().partitions().clock_watch().Confirm());
  Suspend(broker.scheduler, broker.broker(), 16 * kMinuteMs);
  ProduceByAll(0, kRecent, 1);
  broker.scheduler.RunFor(61 * kSecond);
  EXPECT_TRUE(Remembers(0));
  EXPECT_TRUE(Remembers(kRecent - 1));
  EXPECT_FALSE(Remembers(kRecent));
}

// Its batches say nothing of it any more, but its marker is still to come.
class OpenTransactionExpiryTest : public TransactionClusterTest {};

TEST_F(OpenTransactionExpiryTest, WhoseTransactionIsOpenIsAtWork) {
  Start(1, {});
  cluster_->MakeSegments("t", 1);
  const auto before = Open("before");
  const auto open = Open("open");
  ASSERT_TRUE(before.ok() && open.ok());
  const auto remembers = [&](const ProducerPair& pair) {
    const auto reply =
        cluster_->Ask(0, kDescribeProducerCall, ProducerLookUpOf("t", pair.producer));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->known();
  };
  ASSERT_TRUE(Send("before", *before, "t", "a").ok());
  ASSERT_TRUE(End("before", *before, true).ok());
  cluster_->scheduler.RunFor(kSecond);
  ASSERT_TRUE(Send("open", *open, "t", "b").ok());

  Suspend(cluster_->node(0), cluster_->node(0).broker(), 8 * kDayMs);
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(cluster_->Append("t", 0, std::string(20'000, 'x')).ok());
  EXPECT_FALSE(remembers(*before));
  EXPECT_TRUE(remembers(*open));
  const auto next = End("open", *open, true);
  ASSERT_TRUE(next.ok()) << next.status();
}

}  // namespace
}  // namespace varve::server
