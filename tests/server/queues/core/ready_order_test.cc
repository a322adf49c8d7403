// The order of deliveries, and what becomes of a message that keeps coming back.
#include <gmock/gmock.h>

#include <fstream>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"
#include "tests/support/source_path.h"

namespace varve::server::queues::ready_order_test {

using Argument = TestArguments::value_type;

const Argument kQuorum = {"x-queue-type", "text: 'quorum'"};
const Argument kDeadLetters = {"x-dead-letter-exchange", "text: 'dlx'"};

class ReadyOrderTest : public ::testing::Test {
 protected:
  void Recreate(const TestArguments& arguments) {
    session_.Call(CommandFrom("queue: 'q' remove {}"));
    ASSERT_TRUE(session_.Call(DeclareOf("q", arguments)).created());
  }
  // In one step. Bodies that begin with h have priority 5, and the others 4.
  void Publish(const std::string& bodies) {
    std::vector<pb::QueueCommand> commands;
    for (const auto body : absl::StrSplit(bodies, ' '))
      commands.push_back(
          PublishOf("q", std::string(body), body[0] == 'h' ? "priority: 5" : "priority: 4"));
    session_.Send(std::move(commands));
    session_.Sync();
  }
  // Works off up to `count` deliveries, and hands back those that begin with "bad".
  std::string Work(int count) {
    std::vector<std::string> bodies;
    for (; count > 0; --count) {
      const pb::QueueReply got = session_.Call(CommandFrom("queue: 'q' get {}"));
      if (got.deliveries().empty()) break;
      bodies.push_back(BodyOf(got.deliveries(0)));
      session_.Call(SettleOf(got.queue_id(), got.deliveries(0).id(),
                             bodies.back().starts_with("bad") ? pb::QueueSettle::REQUEUE
                                                              : pb::QueueSettle::ACKNOWLEDGE));
    }
    return absl::StrJoin(bodies, " ");
  }
  std::string Peek() {
    const pb::QueueReply got = session_.Call(CommandFrom("queue: 'q' peek { max_messages: 99 }"));
    std::vector<std::string> bodies;
    for (const pb::QueueDelivery& delivery : got.deliveries()) bodies.push_back(BodyOf(delivery));
    return absl::StrJoin(bodies, " ");
  }
  pb::QueueStatistics Statistics() {
    return session_.Call(CommandFrom("queue: 'q' describe {}")).queues(0).statistics();
  }
  void FailOver() {
    host_.Restart();
    session_.Sync();
  }

  QueueHost host_;
  TestSession session_{host_, 1};
};

TEST_F(ReadyOrderTest, AQuorumQueueWithADeadLetterExchangeHasADeliveryLimitOf20) {
  Recreate({kQuorum, kDeadLetters});
  Publish("bad good");
  Work(20);
  FailOver();
  EXPECT_EQ(Work(9), "bad good");
  EXPECT_EQ(Statistics().outbound(), 1U);
}

TEST_F(ReadyOrderTest, WithoutALimitALoopGetsOneDeliveryInTenAndIsNeverDropped) {
  for (const TestArguments& arguments :
       {TestArguments{}, TestArguments{kDeadLetters}, TestArguments{kQuorum},
        TestArguments{kQuorum, kDeadLetters, {"x-delivery-limit", "integer: -1"}}}) {
    Recreate(arguments);
    Publish("bad 1 2 3 4 5 6 7 8 9 10 11");
    Work(20);
    EXPECT_EQ(Work(4), "1 2 3 4");
    FailOver();
    EXPECT_EQ(Peek(), "5 6 7 8 9 bad 10 11");
    EXPECT_EQ(Work(10), "5 6 7 8 9 bad 10 11 bad bad");
    EXPECT_EQ(Statistics().ready(), 1U);
  }
}

TEST_F(ReadyOrderTest, LoopsTakeTurnsAndLetLowerPrioritiesPass) {
  Recreate({{"x-max-priority", "integer: 9"}});
  Publish("bad1 bad2");
  Work(60);
  session_.Call(PublishOf("q", "low"));
  EXPECT_THAT(Work(5), testing::AnyOf("low bad1 bad2 bad1 bad2", "low bad2 bad1 bad2 bad1"));
}

TEST_F(ReadyOrderTest, AnExplicitLimitKeepsALoopAtItsPlace) {
  Recreate({{"x-delivery-limit", "integer: 1000"}});
  Publish("bad good");
  Work(50);
  EXPECT_EQ(Peek(), "bad good");
}

TEST_F(ReadyOrderTest, ALoopStillExpiresAndOverflowsFirst) {
  Recreate({{"x-max-length", "integer: 2"}, {"x-message-ttl", "integer: 100"}});
  Publish("bad a");
  Work(20);
  Publish("bad2");
  EXPECT_EQ(Peek(), "a bad2");
  Work(30);
  host_.Tick(100);
  EXPECT_EQ(Statistics().counters().expired(), 1U);
}

TEST_F(ReadyOrderTest, AGetDoesNotCountTheExpiredMessagesBehindIt) {
  Recreate({});
  Publish("a");
  session_.Call(PublishOf("q", "b", "expiration: '10'"));
  host_.Tick(20);
  EXPECT_EQ(session_.Call(CommandFrom("queue: 'q' get {}")).messages(), 0U);
}

TEST_F(ReadyOrderTest, AQuorumQueueGivesEveryThirdTurnToTheOlderMessage) {
  Recreate({kQuorum});
  Publish("n1 n2 n3 h1 h2 h3 h4 h5");
  EXPECT_EQ(Work(1), "h1");
  FailOver();
  EXPECT_EQ(Peek(), "h2 n1 h3 h4 n2 h5 n3");
  EXPECT_EQ(Work(9), "h2 n1 h3 h4 n2 h5 n3");
  Recreate({kQuorum});
  Publish("h1 h2 h3 h4 n1 h5 h6 h7 n2");
  FailOver();
  EXPECT_EQ(Work(9), "h1 h2 h3 h4 h5 n1 h6 h7 n2");
}

TEST_F(ReadyOrderTest, AQuorumQueueWithAHighestPriorityStaysStrict) {
  Recreate({kQuorum, {"x-max-priority", "integer: 9"}});
  Publish("n h1 h2 h3");
  EXPECT_EQ(Work(9), "h1 h2 h3 n");
}

TEST_F(ReadyOrderTest, DeliveriesCarryTheConsumerTimeout) {
  for (const char* value : {"integer: 1500", "text: '1500'", "real: 1500"}) {
    Recreate({{"x-consumer-timeout", value}});
    Publish("a");
    EXPECT_EQ(session_.Call(CommandFrom("queue: 'q' get {}")).deliveries(0).timeout_ms(), 1500);
  }
  for (const char* value : {"integer: -1", "text: '1s'", "text: ''", "boolean: true"}) {
    const Argument timeout = {"x-consumer-timeout", value};
    EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("new", {timeout}))), Reason::INVALID_QUEUE_ARGUMENT);
    EXPECT_EQ(ReasonIn(session_.Call(DeclareOf("q", {timeout}))), Reason::OK);
  }
}

// The sample was written at feature level 7 and must never change.
TEST_F(ReadyOrderTest, TheStoredFormatStaysReadable) {
  std::ifstream sample(SourcePath("tests/server/queues/core/delivery_order_level_7.txt"));
  for (std::string key, value; sample >> key >> value;)
    host_.Apply(absl::HexStringToBytes(key), absl::HexStringToBytes(value.substr(1)));
  FailOver();
  EXPECT_EQ(Work(9), "h1 h2 loop h3 n1 h4 n2 n3");
}

}  // namespace varve::server::queues::ready_order_test
