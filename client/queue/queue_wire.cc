#include "client/queue/queue_wire.h"

#include <algorithm>
#include <utility>

#include "client/core/status_mapping.h"
#include "client/core/waiting.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

Status QueueValueToWire(const QueueValue& value, wire::QueueValue* out) {
  // A broker takes no longer text in one field.
  constexpr size_t kMaxTextBytes = 64 * 1024;
  if (const auto* text = std::get_if<std::string>(&value))
    text->size() <= kMaxTextBytes&& IsUtf8(*text) ? out->set_text(*text) : out->set_binary(*text);
  if (const auto* integer = std::get_if<int64_t>(&value)) out->set_integer(*integer);
  if (const auto* boolean = std::get_if<bool>(&value)) out->set_boolean(*boolean);
  if (const auto* real = std::get_if<double>(&value)) out->set_real(*real);
  if (const auto* table = std::get_if<QueueTable>(&value))
    return QueueTableToWire(*table, out->mutable_table()->mutable_fields());
  if (const auto* items = std::get_if<QueueArray>(&value)) {
    wire::QueueArray* array = out->mutable_array();
    for (const QueueValue& item : *items)
      if (Status status = QueueValueToWire(item, array->add_values()); !status.ok()) return status;
  }
  return {};
}

QueueValue QueueValueFromWire(const wire::QueueValue& value) {
  if (value.has_text()) return value.text();
  if (value.has_binary()) return value.binary();
  if (value.has_integer()) return int64_t{value.integer()};
  if (value.has_timestamp()) return static_cast<int64_t>(value.timestamp());
  if (value.has_boolean()) return value.boolean();
  if (value.has_real()) return value.real();
  if (value.has_table()) return QueueTableFromWire(value.table().fields());
  if (!value.has_array()) return {};
  QueueArray items;
  items.reserve(static_cast<size_t>(value.array().values_size()));
  for (const wire::QueueValue& item : value.array().values())
    items.push_back(QueueValueFromWire(item));
  return items;
}

uint64_t AtLeastZero(int64_t value) { return static_cast<uint64_t>(std::max<int64_t>(0, value)); }

std::string OverflowName(QueueOverflow overflow) {
  if (overflow == QueueOverflow::kDropHead) return "drop-head";
  return overflow == QueueOverflow::kRejectPublish ? "reject-publish" : "reject-publish-dlx";
}

// max() stands for the ten years that a broker accepts.
int64_t QueueDurationToWire(std::chrono::milliseconds span) {
  return MaxAs(span, std::chrono::days(3'650)).count();
}

QueueTable ArgumentsOf(const NewQueue& queue) {
  QueueTable arguments = queue.arguments;
  const auto add = [&](const char* name, const auto& value) {
    if (value) arguments.push_back({name, *value});
  };
  const auto add_duration = [&](const char* name, QueueSettings::Duration value) {
    if (value) arguments.push_back({name, QueueDurationToWire(*value)});
  };
  const QueueSettings& settings = queue.settings;
  add_duration("x-message-ttl", settings.message_ttl);
  add_duration("x-expires", settings.expires);
  add("x-max-length", settings.max_length);
  add("x-max-length-bytes", settings.max_length_bytes);
  if (settings.overflow) arguments.push_back({"x-overflow", OverflowName(*settings.overflow)});
  add("x-max-priority", settings.max_priority);
  add("x-dead-letter-exchange", settings.dead_letter_exchange);
  add("x-dead-letter-routing-key", settings.dead_letter_routing_key);
  add("x-delivery-limit", settings.delivery_limit);
  add_duration("x-varve-backoff-ms", settings.backoff);
  add_duration("x-varve-backoff-max-ms", settings.backoff_max);
  add_duration("x-varve-dedup-ms", settings.deduplication_window);
  if (settings.single_active_consumer) arguments.push_back({"x-single-active-consumer", true});
  add("x-varve-topic", settings.topic);
  if (settings.topic_from_latest)
    arguments.push_back({"x-varve-topic-start", std::string("latest")});
  add("x-varve-content-type", settings.content_type);
  return arguments;
}

struct TextProperty {
  const char* name;
  std::string QueueMessage::*field;
  std::string* (wire::QueueMessage::*wire_field)();
};
constexpr TextProperty kTextProperties[] = {
    {"message_id", &QueueMessage::message_id, &wire::QueueMessage::mutable_message_id},
    {"content_type", &QueueMessage::content_type, &wire::QueueMessage::mutable_content_type},
    {"content_encoding", &QueueMessage::content_encoding,
     &wire::QueueMessage::mutable_content_encoding},
    {"correlation_id", &QueueMessage::correlation_id, &wire::QueueMessage::mutable_correlation_id},
    {"reply_to", &QueueMessage::reply_to, &wire::QueueMessage::mutable_reply_to},
    {"type", &QueueMessage::type, &wire::QueueMessage::mutable_type},
    {"app_id", &QueueMessage::app_id, &wire::QueueMessage::mutable_app_id},
    {"user_id", &QueueMessage::user_id, &wire::QueueMessage::mutable_user_id},
    {"routing_key", &QueueMessage::routing_key, &wire::QueueMessage::mutable_routing_key}};

QueueMessage QueueMessageFromWire(wire::QueueMessage& from) {
  QueueMessage message{.body = std::move(*from.mutable_body()),
                       .headers = QueueTableFromWire(from.headers()),
                       .priority = from.priority(),
                       .timestamp = from.timestamp()};
  for (const TextProperty& property : kTextProperties)
    message.*property.field = std::move(*(from.*property.wire_field)());
  if (from.has_ttl_ms()) message.ttl = std::chrono::milliseconds(from.ttl_ms());
  return message;
}

QueueDelivery::Fate FateFromWire(wire::QueueDelivery::Fate fate) {
  if (fate == wire::QueueDelivery::DEAD_LETTER) return QueueDelivery::Fate::kDeadLetter;
  return fate == wire::QueueDelivery::DROPPED ? QueueDelivery::Fate::kDropped
                                              : QueueDelivery::Fate::kRetried;
}

std::vector<QueueProblem> QueueProblemsFromWire(const wire::QueueStatistics& from) {
  std::vector<QueueProblem> problems;
  problems.reserve(static_cast<size_t>(from.problems_size()));
  for (const wire::QueueProblem& problem : from.problems())
    problems.push_back({problem.code(), problem.cause(), AtLeastZero(problem.age_ms())});
  return problems;
}

QueueStatistics QueueStatisticsFromWire(const wire::QueueStatistics& from) {
  return {.ready = from.ready(),
          .ready_bytes = from.ready_bytes(),
          .unacknowledged = from.unacknowledged(),
          .delayed = from.delayed(),
          .consumers = from.consumers(),
          .oldest_age_ms = AtLeastZero(from.oldest_age_ms()),
          .stalled_ms = AtLeastZero(from.stalled_ms()),
          .published = from.published(),
          .delivered = from.delivered(),
          .redelivered = from.redelivered(),
          .acknowledged = from.acknowledged(),
          .dead_lettered = from.dead_lettered(),
          .dropped = from.dropped(),
          .expired = from.expired(),
          .duplicates = from.duplicates(),
          .refused = from.refused(),
          .topic_records_lost = from.topic_records_lost(),
          .refused_dead_letters = from.refused_dead_letters(),
          .refused_dead_letters_ms = AtLeastZero(from.refused_dead_letters_ms()),
          .dead_letter_refusal = from.dead_letter_refusal(),
          .topic_lag = from.topic_lag(),
          .topic_lag_ms = AtLeastZero(from.topic_lag_ms()),
          .problems = QueueProblemsFromWire(from),
          .rates = {from.rates().published(), from.rates().delivered(), from.rates().acknowledged(),
                    from.rates().redelivered()},
          .idle_ms = AtLeastZero(from.idle_ms())};
}

}  // namespace

std::string QueueMethod(std::string_view name) {
  const bool has_service = name.find('/') != std::string_view::npos;
  return StrCat("/varve.v1.", has_service ? "" : "QueueService/", name);
}

Status QueueTableToWire(const QueueTable& table, WireValueMap* out) {
  for (const QueueField& field : table) {
    if (Status status = CheckUtf8("the name of a header or argument", field.name); !status.ok())
      return status;
    if (out->contains(field.name))
      return WithAdvice(Error(Reason::INVALID_REQUEST, QuoteText(field.name), " is given twice"),
                        "Give each header or setting once.");
    if (Status status = QueueValueToWire(field.value, &(*out)[field.name]); !status.ok())
      return status;
  }
  return {};
}

QueueTable QueueTableFromWire(const WireValueMap& fields) {
  QueueTable table;
  table.reserve(fields.size());
  for (const auto& field : fields) table.push_back({field.first, QueueValueFromWire(field.second)});
  std::ranges::sort(table, {}, &QueueField::name);
  return table;
}

Status NewQueueToWire(const NewQueue& queue, wire::CreateQueueRequest* out) {
  out->set_queue(queue.name);
  out->set_transient(queue.transient);
  out->set_auto_delete(queue.auto_delete);
  out->set_validate_only(queue.validate_only);
  return QueueTableToWire(ArgumentsOf(queue), out->mutable_arguments());
}

Status QueueMessageToWire(QueueMessage message, wire::QueueMessage* out) {
  for (const TextProperty& property : kTextProperties) {
    std::string& text = message.*property.field;
    if (Status status = CheckUtf8(property.name, text); !status.ok()) return status;
    if (!text.empty()) *(out->*property.wire_field)() = std::move(text);
  }
  out->set_body(std::move(message.body));
  out->set_priority(message.priority);
  out->set_timestamp(message.timestamp);
  if (message.ttl) out->set_ttl_ms(QueueDurationToWire(*message.ttl));
  out->set_delay_ms(QueueDurationToWire(message.delay));
  return QueueTableToWire(message.headers, out->mutable_headers());
}

uint32_t LeaseToWire(std::chrono::milliseconds lease) {
  return static_cast<uint32_t>(
      std::clamp<int64_t>(MaxAs(RestoreMax(lease), std::chrono::hours(12)).count(), 1, UINT32_MAX));
}

wire::QueueSettlement SettlementToWire(const std::string& receipt,
                                       const QueueSettlement& settlement) {
  using Action = QueueSettlement::Action;
  wire::QueueSettlement out;
  out.set_receipt(ToValidUtf8(receipt));
  if (settlement.action == Action::kRelease) out.set_action(wire::QueueSettlement::RELEASE);
  if (settlement.action == Action::kReject) out.set_action(wire::QueueSettlement::REJECT);
  if (settlement.action == Action::kRenew) out.set_action(wire::QueueSettlement::RENEW);
  out.set_uncounted(settlement.uncounted);
  if (settlement.time && settlement.action == Action::kRenew)
    out.set_lease_ms(LeaseToWire(*settlement.time));
  if (settlement.time && settlement.action == Action::kRelease)
    out.set_delay_ms(std::max<int64_t>(0, QueueDurationToWire(*settlement.time)));
  return out;
}

QueueDescription QueueFromWire(const wire::Queue& queue) {
  return {.name = queue.name(),
          .created_ms = queue.created_ms(),
          .durable = queue.durable(),
          .exclusive = queue.exclusive(),
          .auto_delete = queue.auto_delete(),
          .arguments = QueueTableFromWire(queue.arguments()),
          .statistics = QueueStatisticsFromWire(queue.statistics()),
          .policy = queue.policy(),
          .effective_policy = QueueTableFromWire(queue.effective_policy()),
          .virtual_host = queue.virtual_host().empty() ? "/" : queue.virtual_host(),
          .type = queue.type(),
          .operator_policy = queue.operator_policy(),
          .dead_letters = queue.statistics().dead_letters(),
          .safe_defaults = queue.safe_defaults()};
}

QueueDescription QueueFromWire(const wire::DescribeQueueReply& reply) {
  QueueDescription queue = QueueFromWire(reply.queue());
  for (const wire::QueueBinding& binding : reply.bindings()) {
    queue.bindings.push_back(
        {binding.exchange(), binding.routing_key(), QueueTableFromWire(binding.arguments())});
  }
  queue.binding_count = reply.binding_count();
  queue.partition = reply.partition();
  queue.leader_node = reply.leader_node();
  return queue;
}

QueueConsumerDescription QueueConsumerFromWire(const wire::QueueConsumer& consumer) {
  return {.queue = consumer.queue(),
          .tag = consumer.tag(),
          .node = consumer.node(),
          .connection = consumer.connection(),
          .channel = consumer.channel(),
          .protocol = consumer.protocol(),
          .user = consumer.user(),
          .address = consumer.address(),
          .client_name = consumer.client_name(),
          .prefetch = consumer.prefetch(),
          .acknowledges = consumer.acknowledges(),
          .exclusive = consumer.exclusive(),
          .active = consumer.active(),
          .priority = consumer.priority(),
          .unacknowledged = consumer.unacknowledged(),
          .oldest_held_ms = AtLeastZero(consumer.oldest_held_ms())};
}

std::vector<QueueDelivery> DeliveriesFromWire(
    google::protobuf::RepeatedPtrField<wire::QueueDelivery>& deliveries,
    const std::string& broker) {
  std::vector<QueueDelivery> out;
  out.reserve(static_cast<size_t>(deliveries.size()));
  for (wire::QueueDelivery& delivery : deliveries) {
    out.push_back({.message = QueueMessageFromWire(*delivery.mutable_message()),
                   .exchange = delivery.exchange(),
                   .earlier_deliveries = delivery.earlier_deliveries(),
                   .enqueued_ms = delivery.enqueued_ms(),
                   .receipt = delivery.receipt(),
                   .broker = broker,
                   .attempt = delivery.earlier_deliveries() - delivery.uncounted_deliveries() + 1,
                   .fate = FateFromWire(delivery.fate()),
                   .number = delivery.number()});
  }
  return out;
}

Status FirstErrorOf(const google::protobuf::RepeatedPtrField<wire::QueueResult>& results) {
  for (const wire::QueueResult& result : results)
    if (result.has_error()) return FromWire(result.error());
  return {};
}

}  // namespace varve::client
