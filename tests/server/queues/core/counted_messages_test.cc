// Which messages count for a queue's length limits, its expiry and a deletion with if-empty.
#include <gtest/gtest.h>

#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::counted_messages_test {
namespace {

class CountedMessagesTest : public ::testing::Test {
 protected:
  void Declare(const TestArguments& arguments) {
    queue_ = session_.Call(DeclareOf("q", arguments)).queue_id();
  }
  void DeclareLimited(TestArguments arguments) {
    arguments.emplace_back("x-overflow", "text: 'reject-publish'");
    arguments.emplace_back("x-dead-letter-exchange", "text: 'dead'");
    Declare(arguments);
  }
  Reason Publish(int64_t delay_ms = 0) {
    return ReasonIn(session_.Call(PublishOf("q", "12345", "", delay_ms)));
  }
  uint64_t Get() { return session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).id(); }
  void Settle(uint64_t id, pb::QueueSettle::Outcome outcome) {
    session_.Call(SettleOf(queue_, id, outcome));
  }
  Reason Try(const std::string& command) {
    return ReasonIn(session_.Call(CommandFrom("queue: 'q' " + command)));
  }

  QueueHost host_;
  TestSession session_{host_, 1};
  uint64_t queue_ = 0;
};

TEST_F(CountedMessagesTest, DelayedMessagesAndRetriesCountForTheBytesAcrossAFailover) {
  DeclareLimited({{"x-max-length-bytes", "integer: 10"}, {"x-varve-backoff-ms", "integer: 500"}});
  ASSERT_EQ(Publish(500), Reason::OK);
  ASSERT_EQ(Publish(), Reason::OK);
  Settle(Get(), pb::QueueSettle::REQUEUE);
  host_.Restart();
  session_.Reattach();
  EXPECT_EQ(Publish(), Reason::QUEUE_FULL);
  host_.Tick(500);
  Get();
  EXPECT_EQ(Publish(), Reason::OK) << "an unacknowledged message does not count";
  EXPECT_EQ(Publish(), Reason::QUEUE_FULL);
}

TEST_F(CountedMessagesTest, ADeadLetterCountsOnceItsTargetHasRefusedIt) {
  DeclareLimited({{"x-max-length", "integer: 1"}});
  ASSERT_EQ(Publish(), Reason::OK);
  const uint64_t id = Get();
  Settle(id, pb::QueueSettle::REJECT);
  ASSERT_EQ(Publish(), Reason::OK);
  Settle(Get(), pb::QueueSettle::ACKNOWLEDGE);
  session_.Call(CreditOf(0, 9));
  pb::QueueCommand refusal = SettleOf(queue_, id, pb::QueueSettle::REQUEUE);
  refusal.mutable_settle()->set_refusal("the target is full");
  session_.Call(refusal);
  EXPECT_EQ(Publish(), Reason::QUEUE_FULL);
  host_.Tick(1'000);
  EXPECT_EQ(Publish(), Reason::QUEUE_FULL);
  Settle(id, pb::QueueSettle::ACKNOWLEDGE);
  EXPECT_EQ(Publish(), Reason::OK);
}

TEST_F(CountedMessagesTest, TheLettersOfAFullQueueDoNotKeepThemselvesFromComingBack) {
  DeclareLimited(
      {{"x-max-length", "integer: 1"}, {"x-dead-letter-strategy", "text: 'at-least-once'"}});
  ASSERT_EQ(Publish(), Reason::OK);
  Settle(Get(), pb::QueueSettle::REJECT);
  session_.Call(CreditOf(0, 1));
  const auto publish_letter = [this](const pb::QueueMessage& letter) {
    pb::QueueCommand command = CommandFrom("queue: 'q'");
    *command.mutable_publish() = MakePublish(letter, PublishOrigin::kBroker).value();
    return ReasonIn(session_.Call(command));
  };
  EXPECT_EQ(publish_letter(MessageFrom("body: 'from elsewhere'")), Reason::QUEUE_FULL);
  EXPECT_EQ(publish_letter(session_.dead_letters.at(0).message()), Reason::OK);
}

TEST_F(CountedMessagesTest, AQueueWithAnyMessageIsNotEmpty) {
  DeclareLimited({});
  ASSERT_EQ(Publish(), Reason::OK);
  const uint64_t id = Get();
  EXPECT_EQ(Try("remove { if_empty: true }"), Reason::QUEUE_NOT_EMPTY);
  Settle(id, pb::QueueSettle::REJECT);
  EXPECT_EQ(Try("remove { if_empty: true }"), Reason::QUEUE_NOT_EMPTY);
  session_.Call(CreditOf(0, 1));
  Settle(id, pb::QueueSettle::ACKNOWLEDGE);
  EXPECT_EQ(Try("remove { if_empty: true }"), Reason::OK);
}

TEST_F(CountedMessagesTest, TheWaitForExpiryBeginsWhenNoMessageIsDelayedOrHeld) {
  Declare({{"x-expires", "integer: 500"}});
  ASSERT_EQ(Publish(1'000), Reason::OK);
  host_.Tick(1'000);
  host_.Tick(400);
  const uint64_t id = Get();
  host_.Tick(2'000);
  Settle(id, pb::QueueSettle::REQUEUE);
  host_.Tick(400);
  EXPECT_EQ(Try("describe {}"), Reason::OK);
  host_.Tick(100);
  EXPECT_EQ(Try("describe {}"), Reason::UNKNOWN_QUEUE);
}

TEST_F(CountedMessagesTest, AfterAMovedMessageTheWaitForExpiryBeginsWhenTheQueueIsEmpty) {
  Declare({{"x-expires", "integer: 500"}});
  pb::QueueCommand moved = PublishOf("q", "12345", "", 0);
  moved.mutable_publish()->set_moved(true);
  ASSERT_EQ(ReasonIn(session_.Call(moved)), Reason::OK);
  host_.Tick(1'000);
  host_.Restart();
  session_.Reattach();
  host_.Tick(1'000);
  Settle(Get(), pb::QueueSettle::ACKNOWLEDGE);
  ASSERT_EQ(Publish(), Reason::OK);
  host_.Tick(400);
  EXPECT_EQ(Try("describe {}"), Reason::OK);
  host_.Tick(100);
  EXPECT_EQ(Try("describe {}"), Reason::UNKNOWN_QUEUE);
}

TEST_F(CountedMessagesTest, AKeptQueueExpiresAfterItsFirstConsumerOrAfterAWeek) {
  constexpr int64_t kDayMs = 86'400'000;
  constexpr char kKeep[] = "declare { passive: true keeps: true definition { name: 'q' } }";
  Declare({{"x-expires", "integer: 500"}});
  ASSERT_EQ(Try(kKeep), Reason::OK);
  ASSERT_EQ(Try("consume { consumer: 1 }"), Reason::OK);
  ASSERT_EQ(Try("cancel { consumer: 1 }"), Reason::OK);
  host_.Tick(500);
  EXPECT_EQ(Try("describe {}"), Reason::UNKNOWN_QUEUE);

  Declare({{"x-expires", "integer: 500"}});
  ASSERT_EQ(Try(kKeep), Reason::OK);
  host_.Restart();
  const pb::QueueCommand describe = CommandFrom("queue: 'q' describe {}");
  host_.Tick(7 * kDayMs);
  EXPECT_EQ(ReasonIn(TestSession(host_, 2).Call(describe)), Reason::OK);
  host_.Tick(kDayMs);
  EXPECT_EQ(ReasonIn(TestSession(host_, 3).Call(describe)), Reason::UNKNOWN_QUEUE);
}

TEST(QueueProgressSample, FieldsOfAMove) {
  pb::QueueProgressValue progress;
  ASSERT_TRUE(progress.ParseFromString("\xa0\x10\x01\xa8\x10\x07"));
  EXPECT_TRUE(progress.holds_moved());
  EXPECT_EQ(progress.kept_until_ms(), 7);
}

}  // namespace
}  // namespace varve::server::queues::counted_messages_test
