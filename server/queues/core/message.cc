#include "server/queues/core/message.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

bool NestsWithin(const pb::FieldValue& value, int levels);

bool NestsWithin(const pb::FieldTable& table, int levels) {
  return std::all_of(table.entries().begin(), table.entries().end(),
                     [&](const pb::FieldEntry& each) { return NestsWithin(each.value(), levels); });
}

bool NestsWithin(const pb::FieldValue& value, int levels) {
  if (!value.has_table() && !value.has_array()) return true;
  if (levels == 0) return false;
  if (value.has_table()) return NestsWithin(value.table(), levels - 1);
  return std::all_of(value.array().values().begin(), value.array().values().end(),
                     [&](const pb::FieldValue& each) { return NestsWithin(each, levels - 1); });
}

std::optional<int64_t> ParseMilliseconds(std::string_view text) {
  int64_t value = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, value);
  if (error != std::errc() || stop != end) return std::nullopt;
  return value;
}

absl::Status CheckMessageSize(const pb::QueueMessage& message, PublishOrigin origin) {
  const size_t body = message.body().size();
  if (body > kMaxMessageBodyBytes)
    return MakeError(Reason::MESSAGE_TOO_LARGE, "the message body has ", body,
                     " bytes; the limit is ", kMaxMessageBodyBytes);
  const size_t properties = message.ByteSizeLong() - body;
  const size_t limit =
      origin == PublishOrigin::kClient ? kMaxMessagePropertyBytes : kMaxStoredMessageBytes - body;
  if (properties > limit)
    return MakeError(Reason::MESSAGE_TOO_LARGE, "the message's properties and headers have ",
                     properties, " bytes; the limit is ", limit);
  return absl::OkStatus();
}

}  // namespace

const pb::FieldValue* FindField(const pb::FieldTable& table, std::string_view name) {
  for (const pb::FieldEntry& entry : table.entries())
    if (entry.name() == name) return &entry.value();
  return nullptr;
}

pb::FieldValue* SetField(pb::FieldTable* table, std::string_view name) {
  for (pb::FieldEntry& entry : *table->mutable_entries()) {
    if (entry.name() != name) continue;
    entry.clear_value();
    return entry.mutable_value();
  }
  pb::FieldEntry* const added = table->add_entries();
  added->set_name(std::string(name));
  return added->mutable_value();
}

void EraseField(pb::FieldTable* table, std::string_view name) {
  auto& entries = *table->mutable_entries();
  entries.erase(std::remove_if(entries.begin(), entries.end(),
                               [&](const pb::FieldEntry& entry) { return entry.name() == name; }),
                entries.end());
}

bool IsWithinFieldDepth(const pb::FieldTable& table) { return NestsWithin(table, kMaxFieldDepth); }

// As in RabbitMQ's plugin, x-delay may be a number or text. A negative or null one is no delay.
absl::StatusOr<int64_t> DelayOf(const pb::QueueMessage& message) {
  const pb::FieldValue* const header = FindField(message.headers(), "x-delay");
  if (header == nullptr || header->kind_case() == pb::FieldValue::KIND_NOT_SET) return 0;
  std::optional<int64_t> delay;
  if (header->has_integer()) delay = header->integer();
  if (header->has_text()) delay = ParseMilliseconds(header->text());
  if (header->has_real() && header->real() <= static_cast<double>(kMaxQueueDurationMs))
    delay = static_cast<int64_t>(std::max(header->real(), 0.0));
  if (!delay || *delay > kMaxQueueDurationMs)
    return MakeError(Reason::INVALID_MESSAGE,
                     "the header x-delay must be a number of milliseconds up to ",
                     kMaxQueueDurationMs);
  return std::max<int64_t>(*delay, 0);
}

void NegateDelay(pb::QueueMessage* message) {
  const int64_t delay_ms = DelayOf(*message).value_or(0);
  if (delay_ms == 0) return;
  pb::FieldValue* const header = SetField(message->mutable_headers(), "x-delay");
  header->set_integer(-delay_ms);
  // Some clients read AMQP's 64-bit integer as unsigned.
  if (std::in_range<int32_t>(header->integer())) header->set_wire_type('I');
}

pb::QueuePublish MakeHeldPublish(const pb::QueuePublish& publish, const pb::QueueHold& hold,
                                 int64_t delay_ms) {
  pb::QueueMessage addition;
  *addition.mutable_hold() = hold;
  pb::QueuePublish held;
  // Parsing merges the two parts.
  held.set_message(addition.SerializeAsString() + publish.message());
  held.set_body_bytes(publish.body_bytes());
  held.set_delay_ms(delay_ms);
  held.set_held(true);
  return held;
}

absl::StatusOr<pb::QueuePublish> MakePublish(const pb::QueueMessage& message,
                                             PublishOrigin origin) {
  if (!IsWithinFieldDepth(message.headers()))
    return MakeError(Reason::INVALID_MESSAGE, "the headers nest more than ", kMaxFieldDepth,
                     " tables or arrays");
  VARVE_RETURN_IF_ERROR(CheckMessageSize(message, origin));
  pb::QueuePublish out;
  if (message.has_expiration()) {
    const std::optional<int64_t> ttl = ParseMilliseconds(message.expiration());
    if (!ttl || *ttl < 0 || *ttl > kMaxQueueDurationMs)
      return MakeError(Reason::INVALID_MESSAGE, "invalid expiration '",
                       EscapeText(message.expiration(), kMaxQueueNameBytes),
                       "': it must be a number of milliseconds from 0 to ", kMaxQueueDurationMs);
    out.set_ttl_ms(*ttl);
  }
  if (origin == PublishOrigin::kClient) {
    VARVE_ASSIGN_OR_RETURN(const int64_t delay, DelayOf(message));
    if (message.message_id().size() > kMaxMessageIdBytes)
      return MakeError(Reason::INVALID_MESSAGE, "the message id has ", message.message_id().size(),
                       " bytes; the limit is ", kMaxMessageIdBytes);
    out.set_delay_ms(delay);
    if (!message.message_id().empty()) out.set_deduplication_id(message.message_id());
  }
  out.set_kept_if_refused(origin == PublishOrigin::kBroker);
  out.set_body_bytes(static_cast<uint32_t>(message.body().size()));
  out.set_priority(message.priority());
  message.SerializeToString(out.mutable_message());
  return out;
}

absl::Status UnknownQueue(std::string_view stored) {
  return MakeError(Reason::UNKNOWN_QUEUE, "no queue ", NameInMessage(stored));
}

pb::QueueError ToQueueError(const absl::Status& status) {
  pb::QueueError out;
  out.set_reason(static_cast<uint32_t>(ReasonOf(status)));
  out.set_text(std::string(MessageOf(status)));
  return out;
}

absl::Status FromQueueError(const pb::QueueError& error) {
  if (error.reason() == 0) return absl::OkStatus();
  const ErrorInfo& info = InfoOf(static_cast<Reason>(error.reason()));
  return MakeErrorText(info.reason, error.text().empty() ? info.name : error.text());
}

}  // namespace varve::server::queues
