#include "server/queues/core/queue_settings.h"

#include <algorithm>
#include <charconv>
#include <initializer_list>
#include <limits>
#include <string_view>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

constexpr int64_t kDefaultBackoffMaxMs = 3'600'000;
// The back-off of a queue with safe defaults that names none.
constexpr int64_t kSafeBackoffMs = 1'000;
constexpr int64_t kSafeBackoffMaxMs = 60'000;
// As in RabbitMQ 4.2.
constexpr int64_t kQuorumDeliveryLimit = 20;
constexpr uint32_t kHighestNormalPriority = 4;
constexpr int64_t kAnyCount = std::numeric_limits<int64_t>::max();

// The arguments that have an effect, which a redeclaration must repeat. Release 0.1.0 let
// x-dead-letter-strategy and x-consumer-timeout differ, so they are not among them.
constexpr std::string_view kEffectiveArguments[] = {"x-message-ttl",
                                                    "x-expires",
                                                    "x-max-length",
                                                    "x-max-length-bytes",
                                                    "x-overflow",
                                                    "x-max-priority",
                                                    "x-dead-letter-exchange",
                                                    "x-dead-letter-routing-key",
                                                    "x-delivery-limit",
                                                    "x-single-active-consumer",
                                                    "x-varve-dedup-ms",
                                                    "x-varve-backoff-ms",
                                                    "x-varve-backoff-max-ms",
                                                    "x-varve-topic",
                                                    "x-varve-topic-start",
                                                    "x-varve-content-type"};

// Reads typed arguments and remembers the first error. A void value counts as absent.
class ArgumentReader {
 public:
  explicit ArgumentReader(const pb::QueueDefinition& definition) : definition_(definition) {}

  std::optional<int64_t> Number(std::string_view name, int64_t least, int64_t most) {
    const pb::FieldValue* const value = Find(name);
    if (value == nullptr) return std::nullopt;
    if (value->has_integer() && value->integer() >= least && value->integer() <= most)
      return value->integer();
    Refuse(name, most == kAnyCount ? StrCat("must be an integer of at least ", least)
                                   : StrCat("must be an integer from ", least, " to ", most));
    return std::nullopt;
  }
  std::optional<std::string> Text(std::string_view name) {
    const pb::FieldValue* const value = Find(name);
    if (value == nullptr) return std::nullopt;
    if (value->has_text() && value->text().size() <= kMaxQueueNameBytes) return value->text();
    Refuse(name, StrCat("must be a string of at most ", kMaxQueueNameBytes, " bytes"));
    return std::nullopt;
  }
  // The position of the value among `choices`; 0 if the argument is absent.
  size_t Choice(std::string_view name, std::initializer_list<std::string_view> choices) {
    const std::optional<std::string> text = Text(name);
    if (!text) return 0;
    const auto* const found = std::find(choices.begin(), choices.end(), *text);
    if (found != choices.end()) return static_cast<size_t>(found - choices.begin());
    std::string list;
    for (const std::string_view choice : choices) list += StrCat(list.empty() ? "" : ", ", choice);
    Refuse(name, StrCat("is ", QuoteText(*text), " but must be one of ", list));
    return 0;
  }
  bool Flag(std::string_view name) {
    const pb::FieldValue* const value = Find(name);
    if (value != nullptr && !value->has_boolean()) Refuse(name, "must be a boolean");
    return value != nullptr && value->boolean();
  }
  void Require(std::string_view name, std::string_view needed) {
    if (Find(name) != nullptr && Find(needed) == nullptr) Refuse(name, StrCat("needs ", needed));
  }
  void Refuse(std::string_view name, std::string_view why) {
    status_.Update(MakeError(Reason::INVALID_QUEUE_ARGUMENT, "invalid arg '",
                             EscapeText(name, kMaxQueueNameBytes), "' for queue ",
                             NameInMessage(definition_.name()), ": it ", why));
  }
  [[nodiscard]] const pb::FieldValue* Find(std::string_view name) const {
    const pb::FieldValue* const value = FindField(definition_.arguments(), name);
    return value == nullptr || value->kind_case() == pb::FieldValue::KIND_NOT_SET ? nullptr : value;
  }
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  const pb::QueueDefinition& definition_;
  absl::Status status_;
};

void ReadRabbitArguments(ArgumentReader& reader, QueueSettings* out) {
  out->message_ttl_ms = reader.Number("x-message-ttl", 0, kMaxQueueDurationMs);
  out->expires_ms = reader.Number("x-expires", 1, kMaxQueueDurationMs);
  out->max_length = reader.Number("x-max-length", 0, kAnyCount);
  out->max_length_bytes = reader.Number("x-max-length-bytes", 0, kAnyCount);
  out->overflow = static_cast<Overflow>(
      reader.Choice("x-overflow", {"drop-head", "reject-publish", "reject-publish-dlx"}));
  out->max_priority = static_cast<uint32_t>(reader.Number("x-max-priority", 0, 255).value_or(0));
  out->dead_letter_exchange = reader.Text("x-dead-letter-exchange");
  out->dead_letter_routing_key = reader.Text("x-dead-letter-routing-key");
  reader.Require("x-dead-letter-routing-key", "x-dead-letter-exchange");
  // RabbitMQ 4 takes -1 for no limit.
  out->delivery_limit = reader.Number("x-delivery-limit", -1, kAnyCount);
  if (out->delivery_limit == -1) out->delivery_limit.reset();
  out->single_active_consumer = reader.Flag("x-single-active-consumer");
  reader.Choice("x-queue-type", {"classic", "quorum"});
  out->dead_letters_need_target =
      reader.Choice("x-dead-letter-strategy", {"at-most-once", "at-least-once"}) == 1;
  if (const pb::FieldValue* const timeout = reader.Find("x-consumer-timeout"))
    out->consumer_timeout_ms = ParseConsumerTimeout(*timeout).value_or(0);
}

// Without a dead-letter exchange, the default limit would drop messages.
void ApplyQuorumRules(const ArgumentReader& reader, QueueSettings* out) {
  if (out->dead_letter_exchange && reader.Find("x-delivery-limit") == nullptr)
    out->delivery_limit = kQuorumDeliveryLimit;
  out->weighted_priorities = reader.Find("x-max-priority") == nullptr;
}

void ReadVarveArguments(ArgumentReader& reader, QueueSettings* out) {
  out->deduplication_ms = reader.Number("x-varve-dedup-ms", 0, kMaxQueueDurationMs).value_or(0);
  out->backoff_ms = reader.Number("x-varve-backoff-ms", 0, kMaxQueueDurationMs).value_or(0);
  out->backoff_max_ms =
      reader.Number("x-varve-backoff-max-ms", out->backoff_ms, kMaxQueueDurationMs)
          .value_or(std::max(out->backoff_ms, kDefaultBackoffMaxMs));
  reader.Require("x-varve-backoff-max-ms", "x-varve-backoff-ms");
  const std::optional<std::string> topic = reader.Text("x-varve-topic");
  if (topic && (topic->empty() || topic->starts_with('@')))
    reader.Refuse("x-varve-topic", "must name a topic that is not internal");
  out->topic = topic.value_or("");
  out->topic_from_latest = reader.Choice("x-varve-topic-start", {"earliest", "latest"}) == 1;
  out->content_type = reader.Text("x-varve-content-type").value_or("");
  reader.Require("x-varve-topic-start", "x-varve-topic");
  reader.Require("x-varve-content-type", "x-varve-topic");
  reader.Choice(kDefaultsArgument, {"safe", "rabbitmq"});
}

// A back-off would let later messages pass, and a single active consumer is there for their order.
void ApplySafeDefaults(const ArgumentReader& reader, QueueSettings* out) {
  if (reader.Find("x-overflow") == nullptr) out->overflow = Overflow::kRejectPublish;
  if (reader.Find("x-dead-letter-strategy") == nullptr) out->dead_letters_need_target = true;
  out->keeps_failed_messages = out->dead_letters_need_target;
  if (reader.Find("x-varve-backoff-ms") != nullptr || out->single_active_consumer) return;
  out->backoff_ms = kSafeBackoffMs;
  out->backoff_max_ms = kSafeBackoffMaxMs;
}

// A message expires as soon as its delay is over, and then leaves like a dead letter.
QueueSettings DelayQueueSettings(std::string_view queue) {
  QueueSettings settings;
  settings.is_delay_queue = true;
  settings.message_ttl_ms = 0;
  settings.dead_letter_exchange = ExchangeOfDelayQueue(queue);
  settings.expires_ms = kDelayQueueExpiresMs;
  return settings;
}

QueueSettings ReadSettings(ArgumentReader& reader, const pb::QueueDefinition& definition) {
  QueueSettings out;
  ReadRabbitArguments(reader, &out);
  ReadVarveArguments(reader, &out);
  if (definition.quorum_rules()) ApplyQuorumRules(reader, &out);
  if (definition.safe_defaults()) ApplySafeDefaults(reader, &out);
  return IsDelayQueue(definition.name()) ? DelayQueueSettings(definition.name()) : out;
}

// Integers of different widths are equivalent.
std::string ShowArgument(const pb::FieldValue* value) {
  if (value == nullptr) return "none";
  if (value->has_integer()) return StrCat(value->integer());
  if (value->has_boolean()) return StrCat(value->boolean());
  return value->has_text() ? QuoteText(value->text(), std::string::npos) : "another type";
}

}  // namespace

absl::StatusOr<QueueSettings> ParseQueueSettings(const pb::QueueDefinition& definition) {
  const pb::FieldTable& arguments = definition.arguments();
  if (!IsWithinFieldDepth(arguments) || arguments.ByteSizeLong() > kMaxQueueArgumentBytes)
    return MakeError(Reason::INVALID_QUEUE_ARGUMENT, "the arguments of queue ",
                     QuoteName(definition.name()), " may have at most ", kMaxQueueArgumentBytes,
                     " bytes and nest at most ", kMaxFieldDepth, " tables or arrays");
  ArgumentReader reader(definition);
  QueueSettings out = ReadSettings(reader, definition);
  for (const pb::FieldEntry& entry : arguments.entries()) {
    const bool known = entry.name() == kDefaultsArgument ||
                       std::ranges::count(kEffectiveArguments, entry.name()) > 0;
    if (!known && entry.name().starts_with("x-varve-")) reader.Refuse(entry.name(), "is unknown");
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  return out;
}

QueueSettings ReadQueueSettings(const pb::QueueDefinition& definition) {
  ArgumentReader reader(definition);
  return ReadSettings(reader, definition);
}

std::optional<bool> AsksForSafeDefaults(const pb::QueueDefinition& definition) {
  const std::optional<std::string> name = ArgumentReader(definition).Text(kDefaultsArgument);
  if (name != "safe" && name != "rabbitmq") return std::nullopt;
  return name == "safe";
}

uint32_t QueueSettings::LaneOf(uint32_t priority) const {
  if (weighted_priorities) return priority > kHighestNormalPriority ? 1 : 0;
  return std::min(priority, max_priority);
}

pb::QueueType DeclaredTypeOf(const pb::QueueDefinition& definition) {
  const pb::FieldValue* const argument = FindField(definition.arguments(), "x-queue-type");
  for (const pb::QueueType type : {pb::QUEUE_TYPE_CLASSIC, pb::QUEUE_TYPE_QUORUM})
    if (argument != nullptr && argument->text() == QueueTypeName(type)) return type;
  return pb::QUEUE_TYPE_NONE;
}

pb::QueueType TypeOf(const pb::QueueDefinition& definition) {
  const pb::QueueType declared = DeclaredTypeOf(definition);
  return declared != pb::QUEUE_TYPE_NONE ? declared : definition.default_type();
}

std::string_view QueueTypeName(pb::QueueType type) {
  if (type == pb::QUEUE_TYPE_NONE) return "";
  return type == pb::QUEUE_TYPE_QUORUM ? "quorum" : "classic";
}

std::optional<int64_t> ParseConsumerTimeout(const pb::FieldValue& value) {
  if (value.kind_case() == pb::FieldValue::KIND_NOT_SET) return 0;
  int64_t ms = value.has_integer() ? value.integer() : -1;
  if (value.has_real() && value.real() >= 0)
    ms = static_cast<int64_t>(std::min(value.real(), static_cast<double>(kMaxQueueDurationMs)));
  if (value.has_text()) {
    const char* const end = value.text().data() + value.text().size();
    if (std::from_chars(value.text().data(), end, ms).ptr != end) return std::nullopt;
  }
  if (ms < 0) return std::nullopt;
  return std::min(ms, kMaxQueueDurationMs);
}

absl::Status CheckNewQueue(const pb::QueueDefinition& definition) {
  ArgumentReader reader(definition);
  const pb::FieldValue* const timeout = reader.Find("x-consumer-timeout");
  if (timeout != nullptr && !ParseConsumerTimeout(*timeout))
    reader.Refuse("x-consumer-timeout", "must be a number of milliseconds of at least 0");
  return reader.status();
}

absl::Status CheckEquivalent(const pb::QueueDefinition& current,
                             const pb::QueueDefinition& received) {
  const auto compare = [&](std::string_view name, const std::string& has, const std::string& got) {
    if (has == got) return absl::OkStatus();
    return MakeError(Reason::QUEUE_MISMATCH, "inequivalent arg '", name, "' for queue ",
                     NameInMessage(current.name()), ": received ", got, " but current is ", has);
  };
  VARVE_RETURN_IF_ERROR(compare("durable", StrCat(current.durable()), StrCat(received.durable())));
  VARVE_RETURN_IF_ERROR(
      compare("exclusive", StrCat(current.exclusive()), StrCat(received.exclusive())));
  VARVE_RETURN_IF_ERROR(
      compare("auto_delete", StrCat(current.auto_delete()), StrCat(received.auto_delete())));
  for (const std::string_view name : kEffectiveArguments)
    VARVE_RETURN_IF_ERROR(compare(name, ShowArgument(ArgumentReader(current).Find(name)),
                                  ShowArgument(ArgumentReader(received).Find(name))));
  if (const pb::FieldValue* const defaults = ArgumentReader(received).Find(kDefaultsArgument))
    VARVE_RETURN_IF_ERROR(compare(kDefaultsArgument,
                                  QuoteText(current.safe_defaults() ? "safe" : "rabbitmq"),
                                  ShowArgument(defaults)));
  // Before feature level 9 a redeclaration could name any type, and its queues still allow that.
  if (current.default_type() == pb::QUEUE_TYPE_NONE ||
      DeclaredTypeOf(received) == pb::QUEUE_TYPE_NONE)
    return absl::OkStatus();
  return compare("x-queue-type", QuoteText(QueueTypeName(TypeOf(current))),
                 QuoteText(QueueTypeName(DeclaredTypeOf(received))));
}

}  // namespace varve::server::queues
