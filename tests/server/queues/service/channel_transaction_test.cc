// A worker acknowledges a job and publishes its successor in one transaction.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::channel_transaction_test {
namespace {

class ChannelTransactionTest : public QueueServiceTest {
 protected:
  void SetUp() override {
    QueueServiceTest::SetUp();
    ASSERT_NE(PartitionForKey("jobs", kQueuesPartitions),
              PartitionForKey("next", kQueuesPartitions));
    SimQueueClient client(cluster_, 0);
    client.Declare("jobs");
    client.Declare("next");
    client.Publish("", "jobs", "job");
  }
  void SetDisks(uint64_t free_bytes) {
    for (size_t i = 0; i < cluster_.size(); ++i) SetFreeSpace(i, free_bytes);
    cluster_.scheduler.RunFor(3 * kSecond);
  }
  void BeginCommit(SimQueueClient& worker, const std::string& target) {
    worker.channel().SelectTransactions();
    GetRequest get;
    get.queue = "jobs";
    ASSERT_EQ(worker.Call(&QueueChannel::Get, get).value().deliveries.size(), 1U);
    worker.Send("", target, "successor");
    worker.channel().Settle({{.tag = 1}}, nullptr);
    outcome_.reset();
    worker.channel().Commit([this](const absl::Status& status) { outcome_ = ReasonOf(status); });
  }

  std::optional<Reason> outcome_;
};

TEST_F(ChannelTransactionTest, ACommitWaitsForDiskSpaceAndAWorkerThatGivesUpLosesNothing) {
  SetDisks(4 << 20);
  SimQueueClient worker(cluster_, 0);
  for (const char* target : {"jobs", "next"}) {
    SimQueueClient impatient(cluster_, 0);
    BeginCommit(impatient, target);
    ASSERT_TRUE(impatient.Await([&] { return impatient.seen->blocked; }));
    impatient.channel().Close(nullptr);
    cluster_.scheduler.RunFor(kSecond);
    EXPECT_EQ(outcome_, Reason::NO_SPACE);
    EXPECT_EQ(StatisticsOf(worker, "jobs").ready(), 1U);
  }
  BeginCommit(worker, "next");
  ASSERT_TRUE(worker.Await([&] { return worker.seen->blocked; }));
  SetDisks(uint64_t{1} << 40);
  EXPECT_EQ(outcome_, Reason::OK);
  EXPECT_FALSE(worker.seen->blocked);
  EXPECT_EQ(StatisticsOf(worker, "jobs").counters().acknowledged(), 1U);
  EXPECT_EQ(StatisticsOf(worker, "next").ready(), 1U);
}

}  // namespace
}  // namespace varve::server::channel_transaction_test
