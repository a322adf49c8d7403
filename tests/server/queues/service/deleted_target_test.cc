// A message that is routed to a queue that is already gone takes the route that is left.
#include "tests/server/queues/service/queue_service_fixture.h"

namespace varve::server::deleted_target_test {
namespace {

class DeletedTargetTest : public QueueServiceTest {
 protected:
  static void Exchange(SimQueueClient& client, const std::string& name, const std::string& type,
                       bool with_alternate = false) {
    DeclareExchangeRequest request{.name = name, .type = type, .arguments = {}};
    if (with_alternate)
      queues::SetField(&request.arguments, "alternate-exchange")->set_text("rest");
    ASSERT_EQ(client.Call(&QueueChannel::DeclareExchange, request), absl::OkStatus());
  }
  static void Bind(SimQueueClient& client, const std::string& exchange, const std::string& queue) {
    ASSERT_EQ(client.Call(&QueueChannel::Bind, {exchange, queue, false, "1", {}}),
              absl::OkStatus());
  }
  // Returns as soon as the queue is deleted, while its binding still exists.
  static void BindAndLose(SimQueueClient& client, const std::string& exchange,
                          const std::string& queue) {
    DeclareQueueRequest request;
    request.definition.set_name(queue);
    request.definition.set_auto_delete(true);
    ASSERT_TRUE(client.Call(&QueueChannel::DeclareQueue, request).ok());
    Bind(client, exchange, queue);
    client.Consume(queue);
    client.Call(&QueueChannel::ListExchanges, {}).IgnoreError();  // This renews the route lease.
    ASSERT_EQ(client.Call(&QueueChannel::Cancel, queue), absl::OkStatus());
  }
  static constexpr uint64_t kRounds = 12;
};

TEST_F(DeletedTargetTest, TheAlternateExchangeGetsItUnlessAnotherQueueIsBound) {
  SimQueueClient client(cluster_, 0);
  Exchange(client, "rest", "fanout");
  Exchange(client, "events", "direct", /*with_alternate=*/true);
  for (const char* queue : {"kept", "other"}) client.Declare(queue);
  Bind(client, "rest", "kept");
  for (uint64_t round = 0; round < 2 * kRounds; ++round) {
    if (round == kRounds) Bind(client, "events", "other");
    BindAndLose(client, "events", StrCat("q", round));
    ASSERT_EQ(client.Publish("events", "1"), PublishOutcome::Kind::kStored);
  }
  EXPECT_EQ(StatisticsOf(client, "kept").ready(), kRounds);
  EXPECT_EQ(StatisticsOf(client, "other").ready(), kRounds);
}

TEST_F(DeletedTargetTest, AConsistentHashExchangeChoosesAnotherQueue) {
  SimQueueClient client(cluster_, 1);
  Exchange(client, "shards", "x-consistent-hash");
  client.Declare("kept");
  Bind(client, "shards", "kept");
  for (uint64_t round = 0; round < kRounds; ++round) {
    BindAndLose(client, "shards", StrCat("q", round));
    for (const std::string& key : Numbers(8)) client.Send("shards", key, "");
    ASSERT_TRUE(client.AwaitOutcomes());
  }
  EXPECT_EQ(StatisticsOf(client, "kept").ready(), 8 * kRounds);
}

TEST_F(DeletedTargetTest, ADeadLetterReachesTheAlternateExchangeToo) {
  SimQueueClient client(cluster_, 2);
  Exchange(client, "rest", "fanout");
  Exchange(client, "dead", "fanout", /*with_alternate=*/true);
  client.Declare("kept");
  Bind(client, "rest", "kept");
  client.Declare("work", {{"x-message-ttl", "0"}, {"x-dead-letter-exchange", "dead"}});
  for (uint64_t round = 0; round < kRounds; ++round) {
    BindAndLose(client, "dead", StrCat("q", round));
    ASSERT_EQ(client.Publish("", "work"), PublishOutcome::Kind::kStored);
    cluster_.scheduler.RunFor(2 * kSecond);
  }
  EXPECT_EQ(StatisticsOf(client, "kept").ready(), kRounds);
}

}  // namespace
}  // namespace varve::server::deleted_target_test
