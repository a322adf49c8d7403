// Whenever the leader holds a queue's clients up, the queue's description names the cause.
#include <gmock/gmock.h>

#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::problems_test {

using ::testing::ElementsAre;
using ::testing::StartsWith;

class QueueProblemsTest : public ::testing::Test {
 protected:
  std::string Problems() {
    const pb::QueueReply reply = session_.Call(CommandFrom("queue: 'q' describe {}"));
    std::string text;
    for (const pb::QueueProblem& problem : reply.queues(0).statistics().problems())
      text += StrCat(problem.code(), ": ", problem.cause(), "\n");
    return text;
  }
  pb::QueueReply Get() {
    return session_.Call(CommandFrom("queue: 'q' get { max_messages: 1000 }"));
  }
  void Finish(const pb::QueueDelivery& delivery, pb::QueueSettle::Outcome outcome) {
    session_.Call(SettleOf(delivery.queue_id(), delivery.id(), outcome));
  }
  std::vector<std::string> Drain() {
    std::vector<std::string> bodies;
    for (pb::QueueReply got = Get(); !got.deliveries().empty(); got = Get()) {
      for (const pb::QueueDelivery& delivery : got.deliveries()) {
        bodies.push_back(BodyOf(delivery));
        Finish(delivery, pb::QueueSettle::ACKNOWLEDGE);
      }
    }
    return bodies;
  }
  void Pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      host_.Tick(1'000);
      session_.Call(CommandFrom("list {}"));
    }
  }
  void FailOver() {
    host_.Restart();
    session_.Sync();
  }
  void PublishWithDamage(int64_t delay_ms) {
    for (const char* body : {"before", "damaged", "after"})
      session_.Call(PublishOf("q", body, "", delay_ms));
    for (const auto& [key, value] : host_.records)
      if (value.find("damaged") != std::string::npos) host_.damaged.insert(key);
    FailOver();
    Pass(1);
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(QueueProblemsTest, ADamagedMessageLetsOthersPassAndComesAfterTheRepair) {
  session_.Call(DeclareOf("q"));
  for (const int64_t delay_ms : {0, 500}) {
    PublishWithDamage(delay_ms);
    EXPECT_EQ(session_.Call(CommandFrom("queue: 'q' peek { max_messages: 9 }")).deliveries_size(),
              2);
    EXPECT_THAT(Drain(), ElementsAre("before", "after"));
    FailOver();
    session_.Call(PublishOf("q", "later", "", delay_ms));
    Pass(31);
    EXPECT_THAT(Drain(), ElementsAre("later"));
    EXPECT_THAT(Problems(), StartsWith("queue_messages_unreadable: 1 message"));
    host_.damaged.clear();
    Pass(31);
    EXPECT_THAT(Drain(), ElementsAre("damaged"));
    EXPECT_EQ(Problems(), "");
  }
}

TEST_F(QueueProblemsTest, ALostMessageIsDroppedAndCounted) {
  session_.Call(DeclareOf("q"));
  for (const int64_t delay_ms : {0, 500}) {
    PublishWithDamage(delay_ms);
    EXPECT_THAT(Drain(), ElementsAre("before", "after"));
    host_.lost = std::exchange(host_.damaged, {});
    Pass(31);
    EXPECT_THAT(Drain(), ElementsAre());
    EXPECT_EQ(Problems(), "");
    EXPECT_EQ(std::exchange(host_.drops["damaged"], 0U), 1U);
    EXPECT_EQ(host_.CountKeys('m'), 0U);
  }
}

TEST_F(QueueProblemsTest, RecordsThatTheTopicHasDeletedAreReportedForAnHour) {
  session_.Call(DeclareOf("q"));
  session_.Call(CommandFrom("queue: 'q' feed { cursor { next_offset: 8 } records_lost: 7 }"));
  host_.Tick(3'590'000);
  FailOver();
  EXPECT_THAT(Problems(), testing::MatchesRegex("queue_lost_records: .* 7 since .*"));
  Pass(11);
  EXPECT_EQ(Problems(), "");
}

TEST_F(QueueProblemsTest, ADamagedDeadLetterLetsOthersPassAndCanBePurged) {
  session_.Call(
      DeclareOf("q", {{"x-message-ttl", "integer: 1"}, {"x-dead-letter-exchange", "text: 'x'"}}));
  PublishWithDamage(0);
  session_.Call(CreditOf(0, 10));
  EXPECT_EQ(session_.dead_letters.size(), 2U);
  EXPECT_THAT(Problems(), StartsWith("queue_messages_unreadable: 1 message"));
  EXPECT_EQ(session_.Call(CommandFrom("queue: 'q' purge {}")).messages(), 1U);
  EXPECT_EQ(Problems(), "");
}

TEST_F(QueueProblemsTest, ADeletedQueueKeepsAnUnreadableDeadLetterUntilItIsLost) {
  session_.Call(
      DeclareOf("q", {{"x-message-ttl", "integer: 1"}, {"x-dead-letter-exchange", "text: 'x'"}}));
  PublishWithDamage(0);
  session_.Call(CreditOf(0, 10));
  session_.Call(CommandFrom("queue: 'q' remove {}"));
  Pass(31);
  host_.Tick(kDeletedQueueRetryMs);
  Pass(31);
  EXPECT_TRUE(host_.records.contains(*host_.damaged.begin()));
  host_.lost = std::exchange(host_.damaged, {});
  Pass(31);
  EXPECT_FALSE(host_.records.contains(*host_.lost.begin()));
  EXPECT_EQ(host_.drops["damaged"], 1U);
}

TEST_F(QueueProblemsTest, ARedeliveryLoopIsNamedUntilItEnds) {
  session_.Call(DeclareOf("q"));
  session_.Call(PublishOf("q", "poison"));
  for (uint32_t i = 0; i < TakenMessages::kLoopingDeliveries; ++i) {
    EXPECT_EQ(Problems(), "");
    Finish(Get().deliveries(0), pb::QueueSettle::REQUEUE);
  }
  FailOver();
  EXPECT_THAT(Problems(), StartsWith("queue_redelivery_loop: a message was delivered 20 times"));
  Finish(Get().deliveries(0), pb::QueueSettle::REJECT);
  EXPECT_EQ(Problems(), "");
}

TEST_F(QueueProblemsTest, TheLimitOfUnacknowledgedMessagesIsNamed) {
  session_.Call(DeclareOf("q"));
  const pb::QueueCommand publish = PublishOf("q", "");
  pb::QueueReply got;
  for (size_t held = 0; held < kLowestTakenLimit;
       held += static_cast<size_t>(got.deliveries_size())) {
    session_.Send(std::vector(1'000, publish));
    got = Get();
    ASSERT_GT(got.deliveries_size(), 0);
  }
  session_.Call(publish);
  Pass(1);
  EXPECT_EQ(Get().deliveries_size(), 0);
  EXPECT_THAT(Problems(), StartsWith("queue_unacknowledged_limit: it has 250000 unacknowledged"));
  Finish(got.deliveries(0), pb::QueueSettle::ACKNOWLEDGE);
  EXPECT_EQ(Problems(), "");
}

}  // namespace varve::server::queues::problems_test
