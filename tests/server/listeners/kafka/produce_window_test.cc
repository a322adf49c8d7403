#include "server/listeners/kafka/produce_window.h"

#include <gtest/gtest.h>

#include <deque>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>

#include "tests/support/server/kafka_records.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

constexpr size_t kWholeWindow = ProduceWindow::kPartitionBytes;

ProduceWindow::PartitionKey WindowKey(uint32_t partition) {
  return {TopicId{}, PartitionId(partition)};
}

TEST(KafkaProduceWindow, ClaimsWaitInOrderForTheirPartitionsAndForTheTotal) {
  ProduceWindow window(2 * kWholeWindow);
  std::string granted;
  std::deque<std::optional<ProduceWindow::Claim>> claims;
  const auto acquire = [&](char name, std::initializer_list<uint32_t> partitions, size_t bytes) {
    ProduceWindow::Claim& claim = claims.emplace_back().emplace(window);
    for (const uint32_t partition : partitions) claim.Add(WindowKey(partition), bytes);
    return claim.Acquire([&granted, name] { granted += name; });
  };
  EXPECT_TRUE(acquire('a', {0}, kWholeWindow - 1));
  EXPECT_FALSE(acquire('b', {1, 0}, 2));
  EXPECT_FALSE(acquire('c', {0}, 1));                   // It would fit, but b came first.
  EXPECT_TRUE(acquire('d', {2, 2}, kWholeWindow / 2));  // Other partitions are not held up.
  EXPECT_FALSE(acquire('e', {3}, 50'000));              // The total is used up.
  EXPECT_TRUE(acquire('s', {4}, 100));                  // A small request passes.
  claims[0].reset();
  EXPECT_EQ(granted, "bce");
  claims.clear();
  EXPECT_TRUE(acquire('f', {0, 0, 0}, kWholeWindow));  // Alone, any size fits.
}

// Together, the connections' own windows exceed the partition's limit of uncommitted bytes.
TEST(KafkaProduceWindow, ManyFullConnectionsWithAcksZeroLoseNothing) {
  SimBroker sim(1);
  sim.CreateTopic("t", 1);
  const std::string large = BatchAtTimes({1}, {}, std::string(1'000'000, 'x'));
  std::deque<KafkaConnection> producers;
  std::deque<KafkaConnection::Ticket<wire::ProduceResponse>> lasts;
  const auto shared = std::make_shared<SessionShared>(AllApis(), sim.broker().services(),
                                                      sim.scheduler.clock(), HandlerOptions{});
  for (int i = 0; i < 10; ++i) {
    KafkaConnection& producer = producers.emplace_back(sim.scheduler, shared);
    for (int j = 0; j < 5; ++j) producer.Send(9, ProduceOf("t", large, /*acks=*/0));
    lasts.push_back(producer.Send(9, ProduceOf("t", BatchAtTimes({1}))));
  }
  for (size_t i = 0; i < producers.size(); ++i) producers[i].Await(lasts[i]);
  const auto fetched = producers.front().Ask(12, FetchOf("t", 0));
  EXPECT_EQ(fetched.responses.at(0).partitions.at(0).high_watermark, 60);
}

}  // namespace
}  // namespace varve::server::kafka
