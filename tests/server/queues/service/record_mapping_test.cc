#include "server/queues/service/record_mapping.h"

#include <gtest/gtest.h>

#include "server/queues/core/message.h"

namespace varve::server::queueing {
namespace {

TEST(RecordMappingTest, AMessageComesBackFromItsRecord) {
  state::v1::QueueMessage message;
  message.set_exchange("events");
  message.set_routing_key("order.paid");
  message.set_content_type("text/plain");
  message.set_message_id("");
  message.set_priority(3);
  message.set_timestamp(1'700'000'000);
  queues::SetField(message.mutable_headers(), "lang")->set_text("py");
  queues::SetField(message.mutable_headers(), "amqp.priority")->set_text("9");
  queues::SetField(message.mutable_headers(), "urgent")->set_boolean(true);
  const PlainRecord record = ToRecord(message);
  EXPECT_EQ(record.key, "order.paid");
  EXPECT_EQ(record.value, "");
  state::v1::QueueMessage back = ToMessage(record, {"t", 0, "q", "application/json"});
  for (const char* added : {"varve.topic", "varve.partition", "varve.offset", "varve.key"})
    queues::EraseField(back.mutable_headers(), added);
  EXPECT_EQ(back.DebugString(), message.DebugString());
}

TEST(RecordMappingTest, AProducerCannotForgeAUserOrAnInvalidProperty) {
  PlainRecord record;
  record.headers = {{"amqp.user_id", "admin"},
                    {"amqp.priority", "256"},
                    {"amqp.expiration", "soon"},
                    {"amqp.reply_to", std::string(256, 'r')},
                    {"amqp.table", "\xff"}};
  const state::v1::QueueMessage message = ToMessage(record, {"t", 0, "q", "application/json"});
  EXPECT_FALSE(message.has_user_id() || message.has_priority() || message.has_expiration() ||
               message.has_reply_to());
  for (const auto& [name, value] : record.headers)
    EXPECT_EQ(queues::FindField(message.headers(), name)->text(), value) << name;
  EXPECT_EQ(message.routing_key(), "q");
  EXPECT_EQ(message.content_type(), "application/json");
}

}  // namespace
}  // namespace varve::server::queueing
