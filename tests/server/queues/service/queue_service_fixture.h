// QueueServiceTest: three simulated brokers with three shards each, which are ready for queues.
#ifndef VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_SERVICE_FIXTURE_H_
#define VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_SERVICE_FIXTURE_H_

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "tests/server/queues/service/queue_client.h"

namespace varve::server {

class QueueServiceTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.AwaitReady());
    cluster_.scheduler.RunFor(3 * kSecond);
  }
  // Declares the queue, and returns the node that leads it once the leaders have settled.
  size_t DeclareAndLocate(const std::string& queue,
                          const std::vector<std::pair<std::string, std::string>>& arguments = {}) {
    SimQueueClient client(cluster_, 0);
    client.Declare(queue, arguments);
    cluster_.scheduler.RunFor(2 * kSecond);
    return client.Call(&QueueChannel::DescribeQueue, queue).value().leader_node - 1;
  }
  static std::vector<std::string> Numbers(size_t count) {
    std::vector<std::string> numbers(count);
    for (size_t i = 0; i < count; ++i) numbers[i] = StrCat(i);
    return numbers;
  }

  static state::v1::QueueStatistics StatisticsOf(SimQueueClient& client, const std::string& queue) {
    return client.Call(&QueueChannel::DescribeQueue, queue).value().info.statistics();
  }
  void SetFreeSpace(size_t node, uint64_t bytes) {
    const SpaceInfo space = cluster_.node(node).disk().Space("data").value();
    cluster_.node(node).disk().SetCapacity(space.total_bytes - space.free_bytes + bytes);
  }
  // Appends the records to partition 0 as one batch.
  void Produce(const std::string& topic, std::vector<PlainRecord> records) {
    ProduceRequest request;
    request.topic = topic;
    request.items.push_back({.partition = PartitionId(0), .data = std::move(records)});
    const auto reply = cluster_.Ask(cluster_.LeaderOf(topic, 0).value(), &BrokerService::Produce,
                                    std::move(request));
    ASSERT_EQ(reply.value().results.front().status, absl::OkStatus());
  }

  SimCluster cluster_{7, 3, {.shards = 3, .seeds = {}}};
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_SERVICE_FIXTURE_H_
