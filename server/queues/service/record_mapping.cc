#include "server/queues/service/record_mapping.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "server/queues/core/field_codec.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

using state::v1::FieldEntry;
using state::v1::FieldTable;
using state::v1::QueueMessage;

constexpr size_t kShortStringBytes = 255;
// Further entries of the header table go into amqp.table.
constexpr size_t kMaxMappedHeaders = 999;

struct TextProperty {
  std::string_view header;
  bool (QueueMessage::*has)() const;
  std::string* (QueueMessage::*value)();
};
constexpr TextProperty kTextProperties[] = {
    {"content-type", &QueueMessage::has_content_type, &QueueMessage::mutable_content_type},
    {"varve.id", &QueueMessage::has_message_id, &QueueMessage::mutable_message_id},
    {"amqp.content_encoding", &QueueMessage::has_content_encoding,
     &QueueMessage::mutable_content_encoding},
    {"amqp.correlation_id", &QueueMessage::has_correlation_id,
     &QueueMessage::mutable_correlation_id},
    {"amqp.reply_to", &QueueMessage::has_reply_to, &QueueMessage::mutable_reply_to},
    {"amqp.expiration", &QueueMessage::has_expiration, &QueueMessage::mutable_expiration},
    {"amqp.type", &QueueMessage::has_type, &QueueMessage::mutable_type},
    {"amqp.user_id", &QueueMessage::has_user_id, &QueueMessage::mutable_user_id},
    {"amqp.app_id", &QueueMessage::has_app_id, &QueueMessage::mutable_app_id},
    {"amqp.cluster_id", &QueueMessage::has_cluster_id, &QueueMessage::mutable_cluster_id},
};

bool NamesProperty(std::string_view header) {
  return header == "content-type" || header == "varve.id" || header.starts_with("amqp.");
}

std::optional<uint64_t> NumberUpTo(const std::string& text, uint64_t most) {
  const std::optional<uint64_t> number = units::ParseCount(text);
  return number && *number <= most ? number : std::nullopt;
}

bool SetNumericProperty(std::string_view header, const std::string& text, QueueMessage* message) {
  const auto number = NumberUpTo(text, header == "amqp.timestamp" ? UINT64_MAX : UINT8_MAX);
  if (!number) return false;
  if (header == "amqp.timestamp") {
    message->set_timestamp(*number);
  } else if (header == "amqp.priority") {
    message->set_priority(static_cast<uint32_t>(*number));
  } else if (header == "amqp.delivery_mode") {
    message->set_delivery_mode(static_cast<uint32_t>(*number));
  } else {
    return false;
  }
  return true;
}

bool SetProperty(std::string_view header, const std::string& text, QueueMessage* message) {
  if (header == "amqp.table") {
    FieldTable table;
    if (!queues::DecodeFieldTable(text, table).ok()) return false;
    message->mutable_headers()->MergeFrom(table);
    return true;
  }
  // Consumers trust user_id, and nothing has checked what a producer wrote into the record.
  if (text.size() > kShortStringBytes || header == "amqp.user_id") return false;
  if (header == "amqp.expiration" && !NumberUpTo(text, queues::kMaxQueueDurationMs)) return false;
  for (const TextProperty& property : kTextProperties) {
    if (property.header != header) continue;
    *(message->*property.value)() = text;
    return true;
  }
  if (header == "amqp.exchange") {
    message->set_exchange(text);
  } else if (header == "amqp.routing_key") {
    message->set_routing_key(text);
  } else {
    return SetNumericProperty(header, text, message);
  }
  return true;
}

}  // namespace

PlainRecord ToRecord(QueueMessage message) {
  PlainRecord record;
  if (!message.routing_key().empty()) record.key = message.routing_key();
  record.value = std::move(*message.mutable_body());
  auto& headers = record.headers;
  headers.emplace_back("amqp.exchange", message.exchange());
  headers.emplace_back("amqp.routing_key", message.routing_key());
  for (const TextProperty& property : kTextProperties)
    if ((message.*property.has)())
      headers.emplace_back(property.header, *(message.*property.value)());
  if (message.has_delivery_mode())
    headers.emplace_back("amqp.delivery_mode", StrCat(message.delivery_mode()));
  if (message.has_priority()) headers.emplace_back("amqp.priority", StrCat(message.priority()));
  if (message.has_timestamp()) headers.emplace_back("amqp.timestamp", StrCat(message.timestamp()));
  FieldTable others;
  for (const FieldEntry& entry : message.headers().entries()) {
    if (entry.value().has_text() && !NamesProperty(entry.name()) && IsUtf8(entry.name()) &&
        headers.size() < kMaxMappedHeaders) {
      headers.emplace_back(entry.name(), entry.value().text());
    } else {
      *others.add_entries() = entry;
    }
  }
  if (!others.entries().empty())
    headers.emplace_back("amqp.table", queues::EncodeFieldTable(others));
  return record;
}

QueueMessage ToMessage(PlainRecord record, const RecordOrigin& origin) {
  QueueMessage message;
  message.set_routing_key(std::string(origin.queue));
  if (!origin.content_type.empty()) message.set_content_type(std::string(origin.content_type));
  if (record.value) message.set_body(*std::move(record.value));
  for (auto& [name, value] : record.headers) {
    if (name.size() > kShortStringBytes) continue;
    if (value && NamesProperty(name) && SetProperty(name, *value, &message)) continue;
    FieldEntry& entry = *message.mutable_headers()->add_entries();
    entry.set_name(name);
    state::v1::FieldValue& field = *entry.mutable_value();
    if (value) field.set_text(*std::move(value));
  }
  FieldTable* headers = message.mutable_headers();
  queues::SetField(headers, "varve.topic")->set_text(std::string(origin.topic));
  queues::SetField(headers, "varve.partition")->set_integer(origin.partition);
  queues::SetField(headers, "varve.offset")->set_integer(record.offset.value());
  if (record.key) queues::SetField(headers, "varve.key")->set_text(*std::move(record.key));
  return message;
}

}  // namespace varve::server::queueing
