// The ways out of a queue that the model test does not take, and the log's summary of drops.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/queues/core/drop_summary.h"
#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::drops_test {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

class QueueDropsTest : public ::testing::Test {
 protected:
  // The message expires in the step that deletes its queue.
  void DeleteWithADeadLetter() {
    pb::QueueCommand declare = DeclareOf(
        "q", {{"x-message-ttl", "integer: 0"}, {"x-dead-letter-exchange", "text: 'dlx'"}});
    declare.mutable_declare()->mutable_definition()->set_exclusive(true);
    session_.Call(declare);
    session_.Send({PublishOf("q", "letter"), CommandFrom("close_connection {}")});
    session_.Sync();
  }
  void SettleLastLetter(const std::string& how) {
    const pb::QueueDeadLetter& letter = session_.dead_letters.back();
    session_.Call(CommandFrom(
        StrCat("queue_id: ", letter.queue_id(), " settle { ids: ", letter.id(), " ", how, "}")));
  }
  Reason Commit(std::vector<pb::QueueCommand> commands) {
    for (pb::QueueCommand& command : commands) command.set_joined(true);
    const uint64_t last = session_.Send(std::move(commands));
    session_.Sync();
    return ReasonIn(session_.replies[last]);
  }
  uint64_t Depth() { return session_.Call(CommandFrom("queue: 'q' describe {}")).messages(); }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(QueueDropsTest, ARefusedLetterOfADeletedQueueIsRetriedForAnHour) {
  DeleteWithADeadLetter();
  session_.Call(CreditOf(0, 10));
  ASSERT_EQ(session_.dead_letters.size(), 1U);
  for (const int64_t wait_ms : {kDeletedQueueRetryMs - 1, kMaxForwardRetryMs}) {
    EXPECT_FALSE(session_.dead_letters.back().last_attempt());
    SettleLastLetter("outcome: REQUEUE refusal: 'full'");
    host_.Tick(wait_ms);
    session_.Sync();
  }
  EXPECT_TRUE(session_.dead_letters.at(2).last_attempt());
  SettleLastLetter("loss: ABANDONED");
  EXPECT_THAT(host_.drops, ElementsAre(Pair("dead_letter_abandoned", 1U)));
  EXPECT_EQ(host_.CountKeys('b') + host_.CountKeys('m'), 0U);
}

TEST_F(QueueDropsTest, ATransactionThatIsTooLargeGivesItsDeliveriesBack) {
  const uint64_t queue = session_.Call(DeclareOf("q")).queue_id();
  session_.Call(PublishOf("q", "job"));
  const uint64_t id = session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).id();
  const pb::QueueCommand large = PublishOf("q", std::string(17 * limits::kMiB, 'x'));
  EXPECT_EQ(Commit({large, large, SettleOf(queue, id, pb::QueueSettle::ACKNOWLEDGE)}),
            Reason::REQUEST_TOO_LARGE);
  EXPECT_EQ(Depth(), 1U);
}

TEST_F(QueueDropsTest, ATransactionFitsALimitIfConsumersTakeTheRest) {
  session_.Call(DeclareOf(
      "q", {{"x-max-length-bytes", "integer: 4"}, {"x-overflow", "text: 'reject-publish'"}}));
  session_.Call(CommandFrom("queue: 'q' consume { consumer: 1 }"));
  session_.Call(CreditOf(1, 3));
  EXPECT_EQ(Commit(std::vector(6, PublishOf("q", "ab"))), Reason::QUEUE_FULL);
  EXPECT_EQ(Commit(std::vector(5, PublishOf("q", "ab"))), Reason::OK);
  EXPECT_EQ(session_.deliveries.size(), 3U);
  EXPECT_EQ(Depth(), 2U);
}

TEST(DeadLetterCycleTest, OnlyDeathsSinceTheLastPublishOfAClientMakeACycle) {
  pb::QueueMessage message;
  const auto expire_in = [&message](std::string_view queue) {
    RecordDeath({queue, DeathReason::kExpired, WallTime{0}, "", std::nullopt}, &message);
  };
  for (int round = 0; round < 3; ++round) {
    expire_in("long");
    EXPECT_FALSE(IsDeadLetterCycle(message, "short"));
    expire_in("short");
    EXPECT_TRUE(IsDeadLetterCycle(message, "long"));
    message.clear_verified_deaths();  // A client publishes it again with its headers.
  }
}

TEST(DropSummaryTest, EveryMessageIsInOneLineAndTheLinesAreBounded) {
  DropSummary summary;
  uint64_t lines = 0, messages = 0;
  const auto take = [&](MonoTime now) {
    for (const Drop& drop : summary.TakeDue(now)) {
      ++lines;
      messages += drop.messages;
    }
  };
  const MonoTime start{kSecond};
  for (int i = 0; i < 1'000; ++i) {
    summary.Add({DropReason::kExpired, {StrCat("q", i % 100)}, 2}, start);
    take(start);
  }
  EXPECT_EQ(lines, DropSummary::kMaxPlaces + 1);
  summary.Add({DropReason::kDeadLetterCycle, {"rare"}}, start);
  EXPECT_EQ(summary.TakeDue(start).at(0).place.name, "rare");
  take(start + DropSummary::kInterval);
  const MonoTime later = start + 2 * DropSummary::kInterval;
  take(later);
  EXPECT_EQ(lines, 2 * (DropSummary::kMaxPlaces + 1));
  EXPECT_EQ(messages, 2'000U);
  summary.Add({DropReason::kExpired, {"new"}}, later);
  EXPECT_EQ(summary.TakeDue(later).at(0).place.name, "new");
}

}  // namespace
}  // namespace varve::server::queues::drops_test
