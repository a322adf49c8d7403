#include "server/listeners/grpc/queues/queue_convert.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "server/queues/core/field_codec.h"
#include "server/queues/core/message.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/property_codec.h"
#include "server/queues/core/queue_health.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server {
namespace {

using QueueValueMap = google::protobuf::Map<std::string, varve::v1::QueueValue>;

// AMQP consumers get properties and header names as short strings.
constexpr size_t kMaxShortStringBytes = 255;
constexpr uint32_t kMaxMessagePriority = 255;
constexpr uint32_t kPersistentDelivery = 2;
constexpr size_t kMaxDescribedBindings = 1000;

// Fills field tables, and reports what AMQP could not carry with one reason.
class FieldTableReader {
 public:
  explicit FieldTableReader(Reason reason) : reason_(reason) {}

  // The entries are sorted, because a protobuf map has no stable order.
  absl::Status Read(const QueueValueMap& fields, state::v1::FieldTable* out, int depth = 1) const {
    VARVE_RETURN_IF_ERROR(CheckDepth(depth));
    std::vector<const QueueValueMap::value_type*> sorted;
    sorted.reserve(fields.size());
    for (const auto& field : fields) sorted.push_back(&field);
    std::ranges::sort(sorted, [](const auto* a, const auto* b) { return a->first < b->first; });
    for (const auto* field : sorted) {
      if (field->first.size() > kMaxShortStringBytes)
        return MakeError(reason_, "the name ", QuoteText(field->first, 32), " has more than ",
                         kMaxShortStringBytes, " bytes");
      state::v1::FieldEntry* entry = out->add_entries();
      entry->set_name(field->first);
      VARVE_RETURN_IF_ERROR(ReadValue(field->second, entry->mutable_value(), depth));
    }
    return absl::OkStatus();
  }

 private:
  [[nodiscard]] absl::Status CheckDepth(int depth) const {
    if (depth <= queues::kMaxFieldDepth) return absl::OkStatus();
    return MakeError(reason_, "tables and arrays nest more than ", queues::kMaxFieldDepth, " deep");
  }

  absl::Status ReadValue(const varve::v1::QueueValue& value, state::v1::FieldValue* out,
                         int depth) const {
    if (value.has_text()) out->set_text(value.text());
    if (value.has_integer()) out->set_integer(value.integer());
    if (value.has_boolean()) out->set_boolean(value.boolean());
    if (value.has_real()) out->set_real(value.real());
    if (value.has_timestamp()) out->set_timestamp(value.timestamp());
    if (value.has_binary()) out->set_binary(value.binary());
    if (value.has_table()) return Read(value.table().fields(), out->mutable_table(), depth + 1);
    if (!value.has_array()) return absl::OkStatus();
    VARVE_RETURN_IF_ERROR(CheckDepth(depth + 1));
    state::v1::FieldArray* array = out->mutable_array();
    for (const varve::v1::QueueValue& item : value.array().values())
      VARVE_RETURN_IF_ERROR(ReadValue(item, array->add_values(), depth + 1));
    return absl::OkStatus();
  }

  const Reason reason_;
};

void FieldValueToProto(const state::v1::FieldValue& value, varve::v1::QueueValue* out) {
  if (value.has_text())
    IsUtf8(value.text()) ? out->set_text(value.text()) : out->set_binary(value.text());
  if (value.has_integer()) out->set_integer(value.integer());
  if (value.has_boolean()) out->set_boolean(value.boolean());
  if (value.has_real()) out->set_real(value.real());
  if (value.has_timestamp()) out->set_timestamp(value.timestamp());
  if (value.has_binary()) out->set_binary(value.binary());
  if (value.has_decimal())
    out->set_real(value.decimal().unscaled() / std::pow(10.0, value.decimal().scale()));
  if (value.has_table()) ArgumentsToProto(value.table(), out->mutable_table()->mutable_fields());
  if (!value.has_array()) return;
  varve::v1::QueueArray* array = out->mutable_array();
  for (const state::v1::FieldValue& item : value.array().values())
    FieldValueToProto(item, array->add_values());
}

absl::Status CheckQueueDuration(std::string_view name, int64_t ms) {
  if (ms >= 0 && ms <= queues::kMaxQueueDurationMs) return absl::OkStatus();
  return MakeError(Reason::INVALID_MESSAGE, name, " is ", ms, ", but must be from 0 to ",
                   queues::kMaxQueueDurationMs);
}

absl::Status TextPropertiesFromProto(const varve::v1::QueueMessage& message,
                                     state::v1::QueueMessage* out) {
  using Stored = state::v1::QueueMessage;
  struct Property {
    std::string_view name;
    const std::string& value;
    std::string* (Stored::*target)();
  };
  const Property properties[] = {
      {"message_id", message.message_id(), &Stored::mutable_message_id},
      {"content_type", message.content_type(), &Stored::mutable_content_type},
      {"content_encoding", message.content_encoding(), &Stored::mutable_content_encoding},
      {"correlation_id", message.correlation_id(), &Stored::mutable_correlation_id},
      {"reply_to", message.reply_to(), &Stored::mutable_reply_to},
      {"type", message.type(), &Stored::mutable_type},
      {"app_id", message.app_id(), &Stored::mutable_app_id},
      {"user_id", message.user_id(), &Stored::mutable_user_id},
      {"routing_key", message.routing_key(), &Stored::mutable_routing_key}};
  for (const Property& property : properties) {
    if (property.value.size() > kMaxShortStringBytes)
      return MakeError(Reason::INVALID_MESSAGE, property.name, " has ", property.value.size(),
                       " bytes, more than ", kMaxShortStringBytes);
    if (!property.value.empty()) *(out->*property.target)() = property.value;
  }
  return absl::OkStatus();
}

absl::Status QueueMessageFromProto(const varve::v1::QueueMessage& message,
                                   state::v1::QueueMessage* out) {
  if (message.body().size() > queues::kMaxMessageBodyBytes)
    return MakeError(Reason::MESSAGE_TOO_LARGE, "the body has ", message.body().size(),
                     " bytes, more than ", queues::kMaxMessageBodyBytes);
  if (message.priority() > kMaxMessagePriority)
    return MakeError(Reason::INVALID_MESSAGE, "priority is ", message.priority(), ", more than ",
                     kMaxMessagePriority);
  VARVE_RETURN_IF_ERROR(CheckQueueDuration("ttl_ms", message.ttl_ms()));
  VARVE_RETURN_IF_ERROR(CheckQueueDuration("delay_ms", message.delay_ms()));
  VARVE_RETURN_IF_ERROR(TextPropertiesFromProto(message, out));
  if (!message.headers().empty()) {
    VARVE_RETURN_IF_ERROR(
        FieldTableReader(Reason::INVALID_MESSAGE).Read(message.headers(), out->mutable_headers()));
  }
  if (message.delay_ms() > 0)
    queues::SetField(out->mutable_headers(), "x-delay")->set_integer(message.delay_ms());
  if (message.priority() > 0) out->set_priority(message.priority());
  if (message.has_ttl_ms()) out->set_expiration(std::to_string(message.ttl_ms()));
  if (message.timestamp() > 0) out->set_timestamp(message.timestamp());
  out->set_delivery_mode(kPersistentDelivery);
  if (out->ByteSizeLong() > queues::kMaxMessagePropertyBytes)
    return MakeError(Reason::MESSAGE_TOO_LARGE, "the headers and properties have more than ",
                     queues::kMaxMessagePropertyBytes, " bytes");
  out->set_body(message.body());
  return absl::OkStatus();
}

absl::Status MovedMessageFromProto(const varve::v1::MovedQueueMessage& message,
                                   state::v1::QueueMessage* out) {
  if (message.exchange().size() > kMaxShortStringBytes ||
      message.routing_key().size() > kMaxShortStringBytes)
    return MakeError(Reason::INVALID_MESSAGE, "an exchange name or routing key may have at most ",
                     kMaxShortStringBytes, " bytes");
  queues::FieldReader properties(message.properties());
  queues::TableBytes headers;
  if (!queues::ReadProperties(properties, *out, headers))
    return MakeError(Reason::INVALID_MESSAGE, "the properties do not match their flags");
  if (out->has_headers())
    VARVE_RETURN_IF_ERROR(queues::DecodeFieldTable(headers.bytes, *out->mutable_headers()));
  out->set_exchange(message.exchange());
  out->set_routing_key(message.routing_key());
  out->set_body(message.body());
  // One message that fails later would let those behind it pass.
  return queues::MakePublish(*out, queues::PublishOrigin::kBroker).status();
}

varve::v1::QueueDelivery::Fate FateToProto(state::v1::QueueFate fate) {
  if (fate == state::v1::QUEUE_FATE_DEAD_LETTER) return varve::v1::QueueDelivery::DEAD_LETTER;
  return fate == state::v1::QUEUE_FATE_DROPPED ? varve::v1::QueueDelivery::DROPPED
                                               : varve::v1::QueueDelivery::RETRIED;
}

void StatisticsToProto(const state::v1::QueueStatistics& from, varve::v1::QueueStatistics* out) {
  out->set_ready(from.ready());
  out->set_ready_bytes(from.ready_bytes());
  out->set_unacknowledged(from.unacknowledged());
  out->set_unacknowledged_bytes(from.unacknowledged_bytes());
  out->set_delayed(from.delayed());
  out->set_dead_letters(from.outbound());
  out->set_consumers(from.consumers());
  out->set_oldest_age_ms(from.oldest_age_ms());
  out->set_topic_lag(from.topic_lag());
  out->set_topic_lag_ms(from.topic_lag_ms());
  for (const state::v1::QueueProblem& problem : from.problems()) {
    varve::v1::QueueProblem* const added = out->add_problems();
    added->set_code(problem.code());
    added->set_cause(ToValidUtf8(problem.cause()));
    added->set_age_ms(problem.age_ms());
  }
  out->set_refused_dead_letters(from.refused_dead_letters());
  out->set_refused_dead_letters_ms(from.refused_dead_letters_ms());
  out->set_dead_letter_refusal(ToValidUtf8(from.dead_letter_refusal()));
  out->set_idle_ms(from.idle_ms());
  varve::v1::QueueRates* const rates = out->mutable_rates();
  rates->set_published(from.rates().published());
  rates->set_delivered(from.rates().delivered());
  rates->set_acknowledged(from.rates().acknowledged());
  rates->set_redelivered(from.rates().redelivered());
  const state::v1::QueueCounters& counters = from.counters();
  out->set_published(counters.published());
  out->set_delivered(counters.delivered());
  out->set_redelivered(counters.redelivered());
  out->set_acknowledged(counters.acknowledged());
  out->set_dead_lettered(counters.dead_lettered());
  out->set_dropped(counters.dropped());
  out->set_expired(counters.expired());
  out->set_duplicates(counters.duplicates());
  out->set_refused(counters.refused());
  out->set_topic_records_lost(counters.topic_records_lost());
}

}  // namespace

absl::StatusOr<state::v1::QueueDefinition> DefinitionFromProto(
    const varve::v1::CreateQueueRequest& request) {
  state::v1::QueueDefinition definition;
  definition.set_name(request.queue());
  definition.set_durable(!request.transient());
  definition.set_auto_delete(request.auto_delete());
  definition.set_safe_defaults(!request.classic_by_default());
  VARVE_RETURN_IF_ERROR(FieldTableReader(Reason::INVALID_QUEUE_ARGUMENT)
                            .Read(request.arguments(), definition.mutable_arguments()));
  return definition;
}

absl::Status ArgumentsFromProto(const QueueValueMap& fields, Reason reason,
                                state::v1::FieldTable* out) {
  return FieldTableReader(reason).Read(fields, out);
}

// Of entries with the same name, the first one counts.
void ArgumentsToProto(const state::v1::FieldTable& table, QueueValueMap* out) {
  for (const state::v1::FieldEntry& entry : table.entries()) {
    const std::string name = ToValidUtf8(entry.name());
    if (!out->contains(name)) FieldValueToProto(entry.value(), &(*out)[name]);
  }
}

absl::StatusOr<std::vector<PublishRequest>> PublishesFromProto(
    const varve::v1::SendMessagesRequest& request) {
  std::vector<PublishRequest> publishes;
  publishes.reserve(static_cast<size_t>(request.messages_size()));
  for (const varve::v1::QueueMessage& message : request.messages()) {
    PublishRequest& publish = publishes.emplace_back();
    publish.mandatory = true;
    if (absl::Status read = QueueMessageFromProto(message, &publish.message); !read.ok()) {
      if (request.messages_size() == 1) return read;
      return AddContext(read, StrCat("message ", publishes.size(), " of the request"));
    }
    publish.message.set_exchange(request.exchange());
    if (request.exchange().empty()) publish.message.set_routing_key(request.queue());
  }
  if (!request.moved().empty() && (request.queue().empty() || !publishes.empty()))
    return MakeError(Reason::INVALID_REQUEST, "moved messages need a queue, and no other messages");
  for (const varve::v1::MovedQueueMessage& message : request.moved()) {
    PublishRequest& publish = publishes.emplace_back();
    publish.mandatory = true;
    publish.moved_to = request.queue();
    if (absl::Status read = MovedMessageFromProto(message, &publish.message); !read.ok())
      return AddContext(read, StrCat("message ", publishes.size(), " of the request"));
  }
  return publishes;
}

absl::StatusOr<state::v1::QueuePolicy> PolicyFromProto(const varve::v1::SetPolicyRequest& request) {
  const varve::v1::Policy& policy = request.policy();
  state::v1::QueuePolicy out;
  VARVE_ASSIGN_OR_RETURN(*out.mutable_name(),
                         queues::MakePolicyName(policy.name(), request.operator_policy()));
  out.set_rabbitmq_rules(true);
  out.set_pattern(policy.pattern());
  out.set_priority(policy.priority());
  VARVE_ASSIGN_OR_RETURN(const auto target, queues::ParsePolicyTarget(policy.apply_to()));
  out.set_apply_to(target);
  VARVE_RETURN_IF_ERROR(
      FieldTableReader(Reason::INVALID_POLICY).Read(policy.definition(), out.mutable_definition()));
  VARVE_RETURN_IF_ERROR(queues::CheckPolicy(out, request.keep_unknown_keys()));
  return out;
}

void PolicyToProto(const state::v1::QueuePolicy& policy, varve::v1::Policy* out) {
  out->set_name(std::string(queues::PolicyNameIn(policy.name())));
  out->set_virtual_host(std::string(queues::VirtualHostNameOf(policy.name())));
  out->set_pattern(policy.pattern());
  out->set_apply_to(std::string(queues::PolicyTargetName(policy.apply_to())));
  out->set_priority(policy.priority());
  ArgumentsToProto(policy.definition(), out->mutable_definition());
}

void QueueToProto(const state::v1::QueueInfo& info, varve::v1::Queue* out) {
  const state::v1::QueueDefinition& definition = info.definition();
  out->set_name(ToValidUtf8(queues::PlainName(definition.name())));
  out->set_virtual_host(ToValidUtf8(queues::VirtualHostNameOf(definition.name())));
  out->set_created_ms(info.created_ms());
  if (info.has_partition()) out->set_partition(info.partition());
  out->set_durable(definition.durable());
  out->set_exclusive(definition.exclusive());
  out->set_auto_delete(definition.auto_delete());
  out->set_safe_defaults(definition.safe_defaults());
  ArgumentsToProto(definition.arguments(), out->mutable_arguments());
  out->set_policy(std::string(queues::PlainName(info.policy().name())));
  out->set_operator_policy(std::string(queues::PolicyNameIn(info.operator_policy())));
  out->set_type(std::string(queues::QueueTypeName(queues::TypeOf(definition))));
  ArgumentsToProto(info.policy().definition(), out->mutable_effective_policy());
  StatisticsToProto(info.statistics(), out->mutable_statistics());
  out->mutable_statistics()->set_stalled_ms(queues::StalledMs(info));
}

void DescriptionToProto(const DescribeQueueReply& reply, varve::v1::DescribeQueueReply* out) {
  QueueToProto(reply.info, out->mutable_queue());
  for (size_t i = 0; i < std::min(reply.bindings.size(), kMaxDescribedBindings); ++i) {
    varve::v1::QueueBinding* binding = out->add_bindings();
    binding->set_exchange(ToValidUtf8(reply.bindings[i].source));
    binding->set_routing_key(ToValidUtf8(reply.bindings[i].routing_key));
    ArgumentsToProto(reply.bindings[i].arguments, binding->mutable_arguments());
  }
  out->set_binding_count(reply.bindings.size());
  out->set_partition(reply.partition);
  out->set_leader_node(reply.leader_node);
}

void DeliveryToProto(ChannelDelivery& delivery, varve::v1::QueueDelivery* out) {
  state::v1::QueueMessage& from = delivery.message;
  out->set_exchange(ToValidUtf8(from.exchange()));
  out->set_earlier_deliveries(delivery.earlier_deliveries);
  out->set_uncounted_deliveries(delivery.uncounted_deliveries);
  out->set_fate(FateToProto(delivery.fate));
  out->set_number(delivery.number);
  out->set_enqueued_ms(delivery.enqueued_ms);
  varve::v1::QueueMessage* message = out->mutable_message();
  message->set_body(std::move(*from.mutable_body()));
  ArgumentsToProto(from.headers(), message->mutable_headers());
  message->set_message_id(ToValidUtf8(from.message_id()));
  message->set_content_type(ToValidUtf8(from.content_type()));
  message->set_content_encoding(ToValidUtf8(from.content_encoding()));
  message->set_correlation_id(ToValidUtf8(from.correlation_id()));
  message->set_reply_to(ToValidUtf8(from.reply_to()));
  message->set_type(ToValidUtf8(from.type()));
  message->set_app_id(ToValidUtf8(from.app_id()));
  message->set_user_id(ToValidUtf8(from.user_id()));
  message->set_routing_key(ToValidUtf8(from.routing_key()));
  message->set_priority(from.priority());
  message->set_timestamp(from.timestamp());
  const std::string& expiration = from.expiration();
  int64_t ttl_ms = 0;
  if (std::from_chars(expiration.data(), expiration.data() + expiration.size(), ttl_ms).ec ==
      std::errc())
    message->set_ttl_ms(ttl_ms);
}

void ResultsToProto(std::span<const absl::Status> results,
                    google::protobuf::RepeatedPtrField<varve::v1::QueueResult>* out) {
  for (const absl::Status& result : results) {
    varve::v1::QueueResult* added = out->Add();
    if (!result.ok()) EncodeStatus(result, added->mutable_error());
  }
}

}  // namespace varve::server
