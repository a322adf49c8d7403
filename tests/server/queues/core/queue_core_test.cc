#include "server/queues/core/commands/queue_core.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "absl/strings/escaping.h"
#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"
#include "tests/support/source_path.h"

namespace varve::server::queues {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Settle = pb::QueueSettle;
using Notice = pb::QueueConsumerNotice;

template <class Deliveries>
std::vector<std::string> BodiesOf(const Deliveries& deliveries) {
  std::vector<std::string> bodies;
  bodies.reserve(static_cast<size_t>(deliveries.size()));
  for (const pb::QueueDelivery& delivery : deliveries) bodies.push_back(BodyOf(delivery));
  return bodies;
}

const std::pair<std::string, std::string> kDeadLetters = {"x-dead-letter-exchange", "text: 'dlx'"};

// Most tests use the queue "q" through the session `one_`.
class QueueCoreTest : public ::testing::Test {
 protected:
  Reason Try(const std::string& text) { return ReasonIn(one_.Call(CommandFrom(text))); }
  void Declare(const TestArguments& arguments = {}) {
    const pb::QueueReply reply = one_.Call(DeclareOf("q", arguments));
    ASSERT_EQ(ReasonIn(reply), Reason::OK) << reply.error().text();
    queue_ = reply.queue_id();
  }
  Reason Publish(const std::string& body, const std::string& properties = "",
                 int64_t delay_ms = 0) {
    return ReasonIn(one_.Call(PublishOf("q", body, properties, delay_ms)));
  }
  void PublishMany(int count, size_t bytes) {
    one_.Send(std::vector(static_cast<size_t>(count), PublishOf("q", std::string(bytes, 'x'))));
    one_.Sync();
  }
  void Consume(TestSession& session, uint64_t consumer, uint32_t credit,
               const std::string& options = "") {
    const std::string text = StrCat("queue: 'q' consume { consumer: ", consumer, " ", options, "}");
    ASSERT_EQ(ReasonIn(session.Call(CommandFrom(text))), Reason::OK);
    session.Call(CreditOf(consumer, credit));
  }
  pb::QueueDelivery Get() {
    const pb::QueueReply reply = one_.Call(CommandFrom("queue: 'q' get {}"));
    EXPECT_EQ(reply.deliveries_size(), 1);
    return reply.deliveries().empty() ? pb::QueueDelivery() : reply.deliveries(0);
  }
  void Finish(uint64_t id, Settle::Outcome outcome) { one_.Call(SettleOf(queue_, id, outcome)); }
  std::vector<std::string> Peek() {
    return BodiesOf(one_.Call(CommandFrom("queue: 'q' peek { max_messages: 100 }")).deliveries());
  }
  pb::QueueStatistics Statistics() {
    const pb::QueueReply reply = one_.Call(CommandFrom("queue: 'q' describe {}"));
    return reply.queues().empty() ? pb::QueueStatistics() : reply.queues(0).statistics();
  }
  // `one_` sends heartbeats meanwhile; other sessions are silent.
  void Pass(int64_t ms) {
    for (; ms > 0; ms -= 500) {
      host_.Tick(std::min<int64_t>(ms, 500));
      one_.Send({});
      one_.Sync();
    }
  }
  void FailOver() {
    host_.Restart();
    one_.Sync();
  }
  std::string DeathReasonOf(size_t letter) {
    return FindField(one_.dead_letters.at(letter).message().headers(), "x-last-death-reason")
        ->text();
  }

  QueueHost host_;
  TestSession one_{host_, 1};
  uint64_t queue_ = 0;
};

TEST_F(QueueCoreTest, AnEquivalentRedeclarationWritesNothing) {
  Declare({{"x-max-length", "integer: 5 wire_type: 73"}});
  const size_t batches = host_.batches;
  const pb::QueueReply again =
      one_.Call(DeclareOf("q", {{"x-max-length", "integer: 5"}, {"note", "text: 'x'"}}));
  EXPECT_EQ(again.queue_id(), queue_);
  EXPECT_FALSE(again.created());
  EXPECT_THAT(one_.Call(DeclareOf("q")).error().text(),
              testing::StartsWith("inequivalent arg 'x-max-length' for queue 'q'"));
  EXPECT_EQ(Try("declare { passive: true definition { name: 'other' } }"), Reason::UNKNOWN_QUEUE);
  EXPECT_EQ(host_.batches, batches);
}

TEST_F(QueueCoreTest, BadNamesAndArgumentsAreRefused) {
  for (const std::string& name :
       {std::string(), std::string(256, 'a'), std::string("a\nb"), std::string("\xff")})
    EXPECT_EQ(ReasonIn(one_.Call(DeclareOf(name))), Reason::INVALID_QUEUE_NAME);
  const TestArguments wrong = {
      {"x-message-ttl", "integer: -1"},    {"x-expires", "integer: 0"},
      {"x-max-length", "text: '5'"},       {"x-overflow", "text: 'spill'"},
      {"x-max-priority", "integer: 256"},  {"x-dead-letter-routing-key", "text: 'k'"},
      {"x-queue-type", "text: 'stream'"},  {"x-varve-dedupe-ms", "integer: 1"},
      {"x-varve-topic", "text: '@queues'"}};
  for (const auto& argument : wrong) {
    const pb::QueueReply reply = one_.Call(DeclareOf("q", {argument}));
    EXPECT_EQ(ReasonIn(reply), Reason::INVALID_QUEUE_ARGUMENT) << argument.first;
    EXPECT_THAT(reply.error().text(), testing::HasSubstr(argument.first));
  }
}

TEST_F(QueueCoreTest, DeleteChecksItsConditionsAndLeavesNoRecords) {
  Declare({{"x-varve-dedup-ms", "integer: 60000"}});
  Publish("held", "message_id: 'a'");
  Publish("ready");
  Publish("delayed", "", 60'000);
  Consume(one_, 7, 1);
  one_.Call(CreditOf(0, 10));
  EXPECT_EQ(Try("queue: 'q' remove { if_unused: true }"), Reason::QUEUE_IN_USE);
  EXPECT_EQ(Try("queue: 'q' remove { if_empty: true }"), Reason::QUEUE_NOT_EMPTY);
  EXPECT_EQ(one_.Call(CommandFrom("queue: 'q' remove {}")).messages(), 2U);
  EXPECT_EQ(one_.notices.back().kind(), Notice::CANCELLED);
  FailOver();
  one_.Call(CreditOf(0, 10));
  ASSERT_EQ(one_.deleted.size(), 2U) << "it is reported until it is forgotten";
  Try(StrCat("queue_id: ", queue_, " forget_deleted {}"));
  EXPECT_EQ(host_.records.size(), 2U) << "the totals and the session";
  EXPECT_NE(one_.Call(DeclareOf("q")).queue_id(), queue_);
}

TEST_F(QueueCoreTest, ConsumersTakeTurnsWithinTheirPriority) {
  Declare();
  Consume(one_, 1, 9);
  Consume(one_, 2, 9);
  Consume(one_, 3, 1, "priority: 5");
  PublishMany(5, 0);
  std::vector<uint64_t> consumers;
  consumers.reserve(one_.deliveries.size());
  for (const pb::QueueDelivery& each : one_.deliveries) consumers.push_back(each.consumer());
  EXPECT_THAT(consumers, ElementsAre(3U, 1U, 2U, 1U, 2U));
}

TEST_F(QueueCoreTest, OnlyTheOldestConsumerOfASingleActiveQueueIsServed) {
  Declare({{"x-single-active-consumer", "boolean: true"}});
  Consume(one_, 9, 0);
  Consume(one_, 2, 0);
  FailOver();
  one_.Call(CreditOf(2, 5));
  Publish("a");
  EXPECT_THAT(one_.deliveries, IsEmpty());
  EXPECT_EQ(Try("queue: 'q' consume { consumer: 4 exclusive: true }"), Reason::EXCLUSIVE_CONSUMER);
  Try("cancel { consumer: 9 }");
  EXPECT_THAT(BodiesOf(one_.deliveries), ElementsAre("a"));
}

TEST_F(QueueCoreTest, DrainReturnsUnusedCreditAndReadyAsksForMore) {
  Declare();
  Publish("a");
  Consume(one_, 1, 0);
  ASSERT_EQ(one_.notices.size(), 1U);
  EXPECT_EQ(one_.notices[0].kind(), Notice::READY);
  one_.Call(CreditOf(1, 3, /*drain=*/true));
  EXPECT_EQ(one_.notices.back().kind(), Notice::DRAINED);
  EXPECT_EQ(one_.notices.back().unused_credit(), 2U);
  Publish("b");
  EXPECT_EQ(one_.notices.back().kind(), Notice::READY);
  EXPECT_THAT(BodiesOf(one_.deliveries), ElementsAre("a"));
}

TEST_F(QueueCoreTest, ASilentSessionLosesItsDeliveriesAndTemporaryQueues) {
  Declare();
  TestSession two(host_, 2);
  two.Call(CommandFrom("connection: 1 declare { definition { name: 'mine' exclusive: true } }"));
  two.Call(CommandFrom("declare { definition { name: 'auto' auto_delete: true } }"));
  two.Call(CommandFrom("queue: 'auto' consume { consumer: 5 }"));
  Consume(two, 1, 1);
  Publish("a");
  const uint64_t redeclare = one_.Send(
      {CommandFrom("connection: 1 declare { definition { name: 'mine' exclusive: true } }")});
  Pass(9'000);
  EXPECT_FALSE(one_.replies.contains(redeclare)) << "the owner may be gone";
  EXPECT_EQ(Statistics().unacknowledged(), 1U);
  Pass(1'500);
  EXPECT_TRUE(one_.replies[redeclare].created());
  EXPECT_EQ(Try("queue: 'auto' describe {}"), Reason::UNKNOWN_QUEUE);
  EXPECT_EQ(Get().earlier_deliveries(), 1U);
  two.Sync();
  EXPECT_TRUE(two.ended);
}

TEST_F(QueueCoreTest, AnExclusiveQueueLocksOthersOutUntilItsConnectionCloses) {
  const std::string declare = "declare { definition { name: 'q' exclusive: true } }";
  EXPECT_EQ(Try("connection: 1 " + declare), Reason::OK);
  EXPECT_EQ(Try("connection: 2 queue: 'q' get {}"), Reason::QUEUE_LOCKED);
  TestSession two(host_, 2);
  const uint64_t redeclare = two.Send({CommandFrom("connection: 1 " + declare)});
  two.Sync();
  EXPECT_EQ(Publish("anybody may publish"), Reason::OK);
  two.Sync();
  EXPECT_EQ(ReasonIn(two.replies[redeclare]), Reason::QUEUE_LOCKED);
  Try("connection: 1 close_connection {}");
  EXPECT_EQ(Publish("late"), Reason::UNKNOWN_QUEUE);
}

TEST_F(QueueCoreTest, AnotherShardOfTheOwnersBrokerIsLockedOutAtOnce) {
  const std::string declare = "connection: 1 declare { definition { name: 'q' exclusive: true } }";
  TestSession owner(host_, 2, /*node=*/2);
  TestSession neighbour(host_, 3, /*node=*/2);
  owner.Call(CommandFrom(declare));
  EXPECT_EQ(ReasonIn(neighbour.Call(CommandFrom(declare))), Reason::QUEUE_LOCKED);
  Pass(3'000);
  const uint64_t late = neighbour.Send({CommandFrom(declare)});
  neighbour.Sync();
  EXPECT_FALSE(neighbour.replies.contains(late)) << "the owner's session may be over";
}

TEST_F(QueueCoreTest, AfterALeadersPauseAnotherShardWaitsForTheOwnersSession) {
  const std::string declare = "connection: 1 declare { definition { name: 'q' exclusive: true } }";
  TestSession owner(host_, 2, /*node=*/2);
  TestSession neighbour(host_, 3, /*node=*/2);
  owner.Call(CommandFrom(declare));
  host_.Tick(8'500);
  const uint64_t again = neighbour.Send({CommandFrom(declare)});
  neighbour.Sync();
  EXPECT_FALSE(neighbour.replies.contains(again)) << "the owner's shard may have given up";
  owner.Send({CommandFrom("end_session {}")});
  neighbour.Sync();
  EXPECT_TRUE(neighbour.replies[again].created());
}

TEST_F(QueueCoreTest, ARestartedBrokerEndsItsFormerSessionAtOnce) {
  Declare();
  Publish("a");
  Get();
  host_.Tick(1);
  TestSession restarted(host_, 77, /*node=*/1);
  EXPECT_THAT(BodiesOf(restarted.Call(CommandFrom("queue: 'q' get {}")).deliveries()),
              ElementsAre("a"));
}

TEST_F(QueueCoreTest, APausedLeaderEndsNoSession) {
  host_.Tick(60'000);
  one_.Sync();
  EXPECT_FALSE(one_.ended);
}

TEST_F(QueueCoreTest, AnUnusedQueueExpires) {
  Declare({{"x-expires", "integer: 1000"}});
  Pass(900);
  Declare({{"x-expires", "integer: 1000"}});
  Pass(900);
  Consume(one_, 1, 0);
  Pass(3'000);
  Try("cancel { consumer: 1 }");
  Pass(999);
  EXPECT_EQ(Try("queue: 'q' describe {}"), Reason::OK);
  Pass(1);
  EXPECT_EQ(Try("queue: 'q' describe {}"), Reason::UNKNOWN_QUEUE);
}

TEST_F(QueueCoreTest, ALostRedeliveryIsNotMistakenForOneInHand) {
  Declare();
  Publish("a");
  Consume(one_, 1, 2);
  one_.Send({SettleOf(queue_, one_.deliveries.at(0).id(), Settle::REQUEUE)});
  host_.Settle();
  one_.Reattach();
  one_.Sync();
  EXPECT_EQ(Get().earlier_deliveries(), 1U);
}

TEST_F(QueueCoreTest, TheBackoffDoublesUntilTheDeliveryLimit) {
  Declare({{"x-varve-backoff-ms", "integer: 100"},
           {"x-varve-backoff-max-ms", "integer: 300"},
           {"x-delivery-limit", "integer: 3"},
           kDeadLetters});
  Publish("a");
  for (const int64_t wait_ms : {100, 200, 300}) {
    Finish(Get().id(), Settle::REQUEUE);
    FailOver();
    Pass(wait_ms - 1);
    EXPECT_EQ(Statistics().delayed(), 1U);
    Pass(1);
  }
  Finish(Get().id(), Settle::REQUEUE);
  one_.Call(CreditOf(0, 1));
  EXPECT_EQ(DeathReasonOf(0), "delivery_limit");
  EXPECT_EQ(Statistics().counters().redelivered(), 3U);
}

TEST_F(QueueCoreTest, MessagesExpireAtTheHeadByTheShorterTtl) {
  Declare({{"x-message-ttl", "integer: 300"}, kDeadLetters});
  one_.Call(CreditOf(0, 9));
  Publish("short", "expiration: '100'");
  Publish("long", "expiration: '5000'");
  Pass(99);
  EXPECT_EQ(Statistics().oldest_age_ms(), 99);
  EXPECT_THAT(Peek(), ElementsAre("short", "long"));
  Pass(1);
  EXPECT_THAT(Peek(), ElementsAre("long"));
  Pass(200);
  EXPECT_EQ(DeathReasonOf(1), "expired");
  EXPECT_FALSE(one_.dead_letters[1].message().has_expiration());
}

TEST_F(QueueCoreTest, ATtlOfZeroReachesOnlyAWaitingConsumer) {
  Declare({{"x-message-ttl", "integer: 0"}});
  Consume(one_, 1, 200);
  PublishMany(201, 1);
  EXPECT_EQ(one_.deliveries.size(), 200U);
  EXPECT_EQ(Statistics().counters().expired(), 1U);
}

TEST_F(QueueCoreTest, DropHeadKeepsTheNewestBytes) {
  Declare({{"x-max-length-bytes", "integer: 4"}});
  for (const char* body : {"aa", "bb", "c"}) EXPECT_EQ(Publish(body), Reason::OK);
  EXPECT_THAT(Peek(), ElementsAre("bb", "c"));
}

TEST_F(QueueCoreTest, ABurstIsTrimmedBeforeItIsConfirmed) {
  Declare({{"x-max-length", "integer: 100"}});
  std::vector commands(1'000, PublishOf("q", "a"));
  commands.push_back(CommandFrom("queue: 'q' describe {}"));
  const uint64_t describe = one_.Send(commands);
  one_.Sync();
  EXPECT_EQ(one_.replies[describe].messages(), 100U);
}

TEST_F(QueueCoreTest, ARefusalIsRepeatedAfterAFailoverAndIsNoDuplicate) {
  Declare({{"x-max-length", "integer: 1"},
           {"x-overflow", "text: 'reject-publish-dlx'"},
           {"x-varve-dedup-ms", "integer: 60000"},
           kDeadLetters});
  const uint64_t refused = one_.Send({PublishOf("q", "a"), PublishOf("q", "b", "message_id: 'b'")});
  host_.Settle();
  host_.events.clear();
  FailOver();
  EXPECT_EQ(ReasonIn(one_.replies[refused]), Reason::QUEUE_FULL);
  one_.Call(CreditOf(0, 9));
  ASSERT_EQ(one_.dead_letters.size(), 1U);
  EXPECT_EQ(one_.dead_letters[0].message().body(), "b");
  Finish(one_.dead_letters[0].id(), Settle::ACKNOWLEDGE);
  Finish(Get().id(), Settle::ACKNOWLEDGE);
  EXPECT_EQ(Publish("b", "message_id: 'b'"), Reason::OK);
  EXPECT_THAT(Peek(), ElementsAre("b"));
}

TEST_F(QueueCoreTest, ADeadLetterStaysUntilItsPublishIsConfirmed) {
  Declare({kDeadLetters, {"x-dead-letter-routing-key", "text: 'failed'"}});
  Publish("a");
  Finish(Get().id(), Settle::REJECT);
  TestSession two(host_, 2);
  two.Call(CreditOf(0, 1));
  EXPECT_EQ(two.dead_letters.size(), 1U);
  Pass(12'000);
  one_.Call(CreditOf(0, 9));
  ASSERT_EQ(one_.dead_letters.size(), 1U);
  EXPECT_EQ(one_.dead_letters[0].message().routing_key(), "failed");
  Finish(one_.dead_letters[0].id(), Settle::REQUEUE);
  Pass(1'000);
  ASSERT_EQ(one_.dead_letters.size(), 2U);
  EXPECT_EQ(Statistics().outbound(), 1U);
  Finish(one_.dead_letters[1].id(), Settle::ACKNOWLEDGE);
  EXPECT_EQ(host_.CountKeys('m') + host_.CountKeys('g'), 0U);
}

TEST_F(QueueCoreTest, QueuesTakeTurnsAtTheCreditForDeadLetters) {
  for (const char* name : {"first", "second"}) {
    one_.Call(DeclareOf(name, {kDeadLetters, {"x-max-length", "integer: 0"}}));
    one_.Send(std::vector(2, PublishOf(name, name)));
    one_.Sync();
  }
  one_.Call(CreditOf(0, 1));
  one_.Call(CreditOf(0, 1));
  EXPECT_NE(one_.dead_letters.at(0).queue_id(), one_.dead_letters.at(1).queue_id());
}

TEST_F(QueueCoreTest, AFeedMovesItsCursorWithItsRecords) {
  Declare({{"x-varve-topic", "text: 'orders'"}});
  pb::QueueCommand feed =
      CommandFrom("queue: 'q' feed { cursor { partition: 2 next_offset: 8 } records_lost: 7 }");
  *feed.mutable_feed()->add_records() = PublishOf("q", "a").publish();
  EXPECT_EQ(ReasonIn(one_.Call(feed)), Reason::OK);
  FailOver();
  EXPECT_EQ(ReasonIn(one_.Call(feed)), Reason::STALE_QUEUE_CURSOR);
  feed.mutable_feed()->set_expected_offset(8);
  EXPECT_EQ(one_.Call(feed).messages(), 2U);
  EXPECT_EQ(Statistics().counters().topic_records_lost(), 14U);
}

TEST_F(QueueCoreTest, AFullDiskRefusesPublishesButNotAcknowledgements) {
  Declare();
  Publish("a");
  host_.room = MakeError(Reason::NO_SPACE, "full");
  EXPECT_EQ(Publish("b"), Reason::NO_SPACE);
  EXPECT_TRUE(one_.blocked);
  Finish(Get().id(), Settle::ACKNOWLEDGE);
  EXPECT_EQ(host_.CountKeys('m'), 0U);
}

TEST_F(QueueCoreTest, JoinedCommandsShareOneBatch) {
  Declare();
  std::vector commands(6, PublishOf("q", std::string(600'000, 'x')));
  for (pb::QueueCommand& command : commands) command.set_joined(true);
  one_.Send(commands);
  host_.Cycle();
  EXPECT_EQ(host_.CountKeys('m'), 6U);
}

TEST_F(QueueCoreTest, TheLargestMessagesFitTheirBatches) {
  Declare();
  Consume(one_, 1, 9);
  const std::string body(kMaxMessageBodyBytes, 'x');
  one_.Send({PublishOf("q", body, "", 10), PublishOf("q", body, "", 10), PublishOf("q", "small"),
             PublishOf("q", body)});
  one_.Sync();
  Pass(10);
  ASSERT_EQ(one_.deliveries.size(), 4U);
  EXPECT_TRUE(BodyOf(one_.deliveries[3]) == body);
}

TEST_F(QueueCoreTest, ANewLeaderDoesNotReadTheBacklogAndAHeldMessagePinsOneChunk) {
  Declare();
  PublishMany(20'000, 100);
  Get();
  host_.rows_read = 0;
  FailOver();
  EXPECT_LT(host_.rows_read, 30U);
  Consume(one_, 1, 20'000);
  ASSERT_EQ(one_.deliveries.size(), 19'999U);
  std::vector<pb::QueueCommand> acknowledgements;
  acknowledgements.reserve(one_.deliveries.size());
  for (const auto& each : one_.deliveries)
    acknowledgements.push_back(SettleOf(queue_, each.id(), Settle::ACKNOWLEDGE));
  one_.Send(acknowledgements);
  one_.Sync();
  EXPECT_EQ(host_.CountKeys('m'), 1U);
  EXPECT_LT(host_.LiveBytes(), 300'000U);
}

TEST_F(QueueCoreTest, APurgeTakesEffectAtOnceAndANewLeaderFinishesIt) {
  Declare();
  PublishMany(1'000, 100);
  const uint64_t held = Get().id();
  const uint64_t purge =
      one_.Send({CommandFrom("queue: 'q' purge {}"), PublishOf("q", "after")}) - 1;
  host_.Cycle();
  host_.events.clear();
  FailOver();
  EXPECT_EQ(one_.replies[purge].messages(), 999U);
  Finish(held, Settle::REQUEUE);
  EXPECT_THAT(Peek(), ElementsAre(std::string(100, 'x'), "after"));
  EXPECT_EQ(host_.CountKeys('m'), 2U);
}

// The sample has a record of each kind. It was written at feature level 4 and must never change.
TEST_F(QueueCoreTest, TheStoredFormatStaysReadable) {
  std::ifstream sample(SourcePath("tests/server/queues/core/feature_level_4.txt"));
  for (std::string key, value; sample >> key >> value;)
    host_.Apply(absl::HexStringToBytes(key), absl::HexStringToBytes(value.substr(1)));
  FailOver();
  const pb::QueueReply described = one_.Call(CommandFrom("queue: 'q' describe {}"));
  ASSERT_EQ(described.queues_size(), 1);
  EXPECT_EQ(described.queues(0).cursors(0).next_offset(), 8);
  EXPECT_EQ(Statistics().unacknowledged(), 1U);
  EXPECT_EQ(Statistics().consumers(), 1U);
  Publish("duplicate", "message_id: 'seen'");
  one_.Call(CreditOf(0, 1));
  EXPECT_EQ(one_.dead_letters.at(0).message().body(), "rejected");
  EXPECT_EQ(one_.deleted.at(0).name(), "gone");
  Pass(11'000);
  EXPECT_THAT(Peek(), ElementsAre("urgent", "held", "ready", "delayed"));
  EXPECT_EQ(host_.CountKeys('h'), 0U);
}

}  // namespace
}  // namespace varve::server::queues
