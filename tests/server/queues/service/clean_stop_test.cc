// A broker that stops cleanly finishes the dead letters that it is forwarding.
#include <algorithm>

#include "server/api/pending_forwards.h"
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::clean_stop_test {
namespace {

using CleanStopTest = QueueServiceTest;

TEST_F(CleanStopTest, EachDeadLetterArrivesOnce) {
  DeclareAndLocate("dead");
  const size_t leader = DeclareAndLocate("work", {{"x-message-ttl", "1000"},
                                                  {"x-dead-letter-exchange", ""},
                                                  {"x-dead-letter-routing-key", "dead"}});
  SimQueueClient client(cluster_, (leader + 1) % 3);
  const std::vector<std::string> sent = Numbers(2'000);
  for (const std::string& body : sent) client.Send("", "work", body);
  ASSERT_TRUE(client.AwaitOutcomes());
  client.Consume("dead");
  for (size_t node = 0; node < 3; ++node)
    cluster_.node(node).disk().AddFault({.kind = SimFault::Kind::kStall,
                                         .path_prefix = "data/journal",
                                         .stall = 30 * kMillisecond});
  ASSERT_TRUE(client.Await([&] { return !client.seen->deliveries.empty(); }));
  ASSERT_LT(client.seen->deliveries.size(), sent.size());
  cluster_.node(leader).Stop();
  cluster_.scheduler.RunFor(15 * kSecond);
  EXPECT_EQ(StatisticsOf(client, "dead").counters().published(), sent.size());
  EXPECT_TRUE(std::ranges::is_permutation(client.Received(sent.size()), sent));
}

TEST(PendingForwardsTest, AStopWaitsForTicketsButNotForEver) {
  PendingForwards forwards;
  PendingForwards::Ticket ticket = forwards.Begin();
  const MonoTime began = MonoTime() + kSecond;
  EXPECT_FALSE(forwards.Drain(began));
  EXPECT_EQ(forwards.Begin(), nullptr);
  EXPECT_FALSE(forwards.Drain(began + 4 * kSecond));
  EXPECT_TRUE(forwards.Drain(began + 5 * kSecond));
  ticket.reset();
  EXPECT_TRUE(forwards.Drain(began));
}

}  // namespace
}  // namespace varve::server::clean_stop_test
