// The delay queue of an exchange against a model, with lost commits, failovers and refusals.
#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>
#include <utility>

#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::delay_queue_test {
namespace {

constexpr char kQueue[] = "amq.delayed.later";

class DelayQueueTest : public ::testing::TestWithParam<uint32_t> {
 protected:
  void Hold(const std::string& body, int64_t delay_ms) {
    pb::QueueCommand command = PublishOf(kQueue, body, "expiration: '1'");
    *command.mutable_publish() = MakeHeldPublish(command.publish(), {}, delay_ms);
    session_.Send({command});
    due_ms_[body] = host_.times.wall.value() + delay_ms;
    MaybeFailOver();
  }
  void MaybeFailOver() {
    if (random_() % 5 == 0) {
      host_.Cycle(/*commit=*/random_() % 2 == 0);
      host_.Restart();
      session_.Reattach();
    }
    session_.Sync();
  }
  // Plays the forwarder.
  void Pass(int64_t ms, bool refuses) {
    host_.Tick(ms);
    session_.Call(CreditOf(0, 1000));
    for (const pb::QueueDeadLetter& letter : std::exchange(session_.dead_letters, {})) {
      const pb::QueueMessage& message = letter.message();
      ASSERT_TRUE(due_ms_.contains(message.body())) << "it was routed before";
      EXPECT_LE(due_ms_[message.body()], host_.times.wall.value());
      EXPECT_TRUE(message.has_hold() && message.has_expiration() && !message.has_headers());
      session_.Send({SettleOf(letter.queue_id(), letter.id(),
                              refuses ? pb::QueueSettle::REQUEUE : pb::QueueSettle::ACKNOWLEDGE)});
      if (!refuses) due_ms_.erase(message.body());
    }
    MaybeFailOver();
  }
  pb::QueueReply Describe() {
    return session_.Call(CommandFrom(StrCat("queue: '", kQueue, "' describe {}")));
  }

  std::mt19937 random_{GetParam()};
  QueueHost host_;
  TestSession session_{host_, 1};
  std::map<std::string, int64_t> due_ms_;  // of the messages that the queue must have, by body
};

TEST_P(DelayQueueTest, EachMessageLeavesOnceAndNotEarly) {
  session_.Call(PolicyOf(1, {{"max-length", "integer: 1"}}));
  for (int i = 0; i < 200; ++i) {
    Hold(StrCat(i), static_cast<int64_t>(1 + random_() % 4000));
    const auto ms = static_cast<int64_t>(random_() % 200);
    Pass(ms, /*refuses=*/random_() % 3 == 0);
    const pb::QueueStatistics now = Describe().queues(0).statistics();
    ASSERT_EQ(now.delayed() + now.ready() + now.outbound(), due_ms_.size());
  }
  Pass(4000, /*refuses=*/false);
  EXPECT_TRUE(due_ms_.empty());
  EXPECT_TRUE(host_.drops.empty());
}

TEST_P(DelayQueueTest, ItExpiresOnlyWhenEmptyAndTakesOnlyHeldMessages) {
  constexpr int64_t kStepMs = 5000;
  Hold("late", 2 * kDelayQueueExpiresMs);
  EXPECT_EQ(ReasonIn(session_.Call(PublishOf(kQueue, "by name"))), Reason::UNKNOWN_QUEUE);
  const auto wait = [this](int64_t ms) {
    for (; ms > 0; ms -= kStepMs) {
      host_.Tick(kStepMs);
      session_.Call(CommandFrom("list {}"));
    }
  };
  wait(4 * kDelayQueueExpiresMs);
  Pass(0, /*refuses=*/false);
  EXPECT_TRUE(due_ms_.empty());
  EXPECT_EQ(ReasonIn(Describe()), Reason::OK);
  wait(kDelayQueueExpiresMs + kStepMs);
  EXPECT_EQ(ReasonIn(Describe()), Reason::UNKNOWN_QUEUE);
  EXPECT_TRUE(host_.drops.empty());
}

INSTANTIATE_TEST_SUITE_P(Seeds, DelayQueueTest, ::testing::Range(1U, 11U));

}  // namespace
}  // namespace varve::server::queues::delay_queue_test
