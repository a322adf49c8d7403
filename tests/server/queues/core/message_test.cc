#include "server/queues/core/message.h"

#include <gtest/gtest.h>

#include "server/queues/core/dead_letter.h"
#include "server/queues/core/queue_limits.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues {
namespace {

Reason ReasonForPublishOf(const std::string& text) {
  return ReasonOf(MakePublish(MessageFrom(text)).status());
}

const pb::FieldValue& DeathField(const pb::QueueMessage& message, int entry, const char* name) {
  return *FindField(FindField(message.headers(), "x-death")->array().values(entry).table(), name);
}

TEST(QueueMessageTest, BadPropertiesAreRefused) {
  for (const char* expiration : {"", "soon", "-1", "5 ", "315360000001", "99999999999999999999"})
    EXPECT_EQ(ReasonForPublishOf(StrCat("expiration: '", expiration, "'")),
              Reason::INVALID_MESSAGE);
  for (const char* delay : {"text: 'soon'", "real: nan", "real: 1e30", "boolean: true"})
    EXPECT_EQ(
        ReasonForPublishOf(StrCat("headers { entries { name: 'x-delay' value {", delay, "} } }")),
        Reason::INVALID_MESSAGE);
  pb::QueueMessage message;
  pb::FieldTable* table = message.mutable_headers();
  for (int i = 0; i <= kMaxFieldDepth; ++i) table = SetField(table, "deeper")->mutable_table();
  EXPECT_EQ(ReasonOf(MakePublish(message).status()), Reason::INVALID_MESSAGE);
  message.Clear();
  message.mutable_body()->resize(kMaxMessageBodyBytes + 1);
  EXPECT_EQ(ReasonOf(MakePublish(message).status()), Reason::MESSAGE_TOO_LARGE);
}

TEST(QueueMessageTest, OnlyAClientsPublishIsDelayedAndDeduplicated) {
  const pb::QueueMessage message =
      MessageFrom("message_id: 'm' headers { entries { name: 'x-delay' value { text: '250' } } }");
  EXPECT_EQ(MakePublish(message)->delay_ms(), 250);
  EXPECT_EQ(MakePublish(message)->deduplication_id(), "m");
  EXPECT_EQ(MakePublish(message, PublishOrigin::kBroker)->delay_ms(), 0);
  EXPECT_EQ(MakePublish(message, PublishOrigin::kBroker)->deduplication_id(), "");
}

TEST(DeadLetterTest, TheHistoryCountsRepeatsAndKeepsTheFirstDeath) {
  pb::QueueMessage message = MessageFrom("exchange: 'in' routing_key: 'job' expiration: '5'");
  RecordDeath({"work", DeathReason::kRejected, WallTime{7'000}, "retry", "later"}, &message);
  EXPECT_EQ(DeathField(message, 0, "original-expiration").text(), "5");
  RecordDeath({"wait", DeathReason::kExpired, WallTime{8'000}, "in", "job"}, &message);
  EXPECT_FALSE(IsDeadLetterCycle(message, "work")) << "a client has rejected it there";
  EXPECT_TRUE(IsDeadLetterCycle(message, "wait"));
  RecordDeath({"work", DeathReason::kRejected, WallTime{9'000}, "retry", std::nullopt}, &message);
  EXPECT_EQ(DeathField(message, 0, "count").integer(), 2);
  EXPECT_EQ(DeathField(message, 0, "time").timestamp(), 7U);
  EXPECT_EQ(DeathField(message, 1, "queue").text(), "wait");
  EXPECT_EQ(FindField(message.headers(), "x-first-death-exchange")->text(), "in");
  EXPECT_EQ(message.routing_key(), "job");

  EXPECT_EQ(PrepareRedrive(&message), "work");
  EXPECT_EQ(message.exchange(), "in");
  EXPECT_EQ(message.headers().entries_size(), 0);
  EXPECT_EQ(PrepareRedrive(&message), std::nullopt);
}

TEST(DeadLetterTest, AHistoryOfTheWrongTypeIsReplaced) {
  pb::QueueMessage message =
      MessageFrom("headers { entries { name: 'x-death' value { text: 'none' } } }");
  EXPECT_FALSE(IsDeadLetterCycle(message, "work"));
  RecordDeath({"work", DeathReason::kMaxLength, WallTime{0}, "", std::nullopt}, &message);
  EXPECT_EQ(DeathField(message, 0, "reason").text(), "maxlen");
}

}  // namespace
}  // namespace varve::server::queues
