#include "client/cli/queues/queue_output.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "client/cli/core/quantity.h"
#include "client/cli/queues/consumer_output.h"
#include "common/base/table.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

Json QueueValueJson(const QueueValue& value) {
  if (const auto* text = std::get_if<std::string>(&value))
    return IsUtf8(*text) ? Json(*text) : Json::object({{"base64", absl::Base64Escape(*text)}});
  if (const auto* integer = std::get_if<int64_t>(&value)) return *integer;
  if (const auto* boolean = std::get_if<bool>(&value)) return *boolean;
  if (const auto* real = std::get_if<double>(&value)) return *real;
  if (const auto* table = std::get_if<QueueTable>(&value)) return QueueTableJson(*table);
  const auto* items = std::get_if<QueueArray>(&value);
  return items == nullptr ? Json() : Json(EachAsJson(*items, QueueValueJson));
}

using QueueCount = std::pair<const char*, uint64_t QueueStatistics::*>;
constexpr QueueCount kQueueTotals[] = {
    {"published", &QueueStatistics::published},
    {"delivered", &QueueStatistics::delivered},
    {"redelivered", &QueueStatistics::redelivered},
    {"acknowledged", &QueueStatistics::acknowledged},
    {"dead_lettered", &QueueStatistics::dead_lettered},
    {"dropped", &QueueStatistics::dropped},
    {"expired", &QueueStatistics::expired},
    {"duplicates", &QueueStatistics::duplicates},
    {"refused", &QueueStatistics::refused},
    {"topic_records_lost", &QueueStatistics::topic_records_lost}};

constexpr std::pair<std::string_view, double QueueRates::*> kQueueRates[] = {
    {"published", &QueueRates::published},
    {"delivered", &QueueRates::delivered},
    {"redelivered", &QueueRates::redelivered},
    {"acknowledged", &QueueRates::acknowledged}};

std::string QueueRateText(double rate) {
  return rate > 0 && rate < 10 ? Fixed(rate, 1) : HumanCount(rate);
}

// Empty for a count that has no rate.
std::string QueueRateText(const QueueRates& rates, std::string_view count) {
  for (const auto& [name, field] : kQueueRates)
    if (name == count) return QueueRateText(rates.*field);
  return {};
}

std::string QueueFlagsText(const QueueDescription& queue) {
  std::string text = queue.durable ? "durable" : "transient";
  if (queue.exclusive) text += ", exclusive";
  if (queue.auto_delete) text += ", auto-delete";
  return text;
}

Cell OldestCell(const QueueStatistics& now) {
  return DashUnless(now.ready != 0, AgeCell(now.oldest_age_ms));
}

Json QueueProblemJson(const QueueProblem& problem) {
  return {{"code", problem.code}, {"cause", problem.cause}, {"age_ms", problem.age_ms}};
}

Row QueueRow(const QueueDescription& queue) {
  const QueueStatistics& now = queue.statistics;
  const auto rate = [](double value) { return Cell(value, QueueRateText(value), Align::kRight); };
  Row row = {{"name", "NAME", queue.name},
             VirtualHostColumn(queue.virtual_host),
             {"created", FormatTime(queue.created_ms)},
             {"durable", queue.durable},
             {"exclusive", queue.exclusive},
             {"auto_delete", queue.auto_delete},
             {"safe_defaults", queue.safe_defaults},
             {"arguments", QueueTableJson(queue.arguments)},
             {"policy", kNoHeading, NullIfEmpty(queue.policy)},
             {"effective_policy", QueueTableJson(queue.effective_policy)},
             {"ready", "READY", now.ready},
             {"ready_bytes", now.ready_bytes},
             {"unacknowledged", "UNACKNOWLEDGED", now.unacknowledged},
             {"delayed", "DELAYED", now.delayed},
             {"refused_dead_letters", "DEAD LETTERS", now.refused_dead_letters,
              NeededIf{now.refused_dead_letters > 0}},
             {"refused_dead_letters_ms", now.refused_dead_letters_ms},
             {"dead_letter_refusal", now.dead_letter_refusal},
             {"consumers", "CONSUMERS", now.consumers},
             {"oldest_age_ms", "OLDEST", OldestCell(now)},
             {"stalled_ms", now.stalled_ms},
             {"idle_ms", now.idle_ms},
             {"topic_lag", now.topic_lag},
             {"topic_lag_ms", now.topic_lag_ms},
             {"problems", EachAsJson(now.problems, QueueProblemJson)},
             {"published_per_second", "IN/S", rate(now.rates.published)},
             {"delivered_per_second", now.rates.delivered},
             {"redelivered_per_second", now.rates.redelivered},
             {"acknowledged_per_second", "ACKS/S", rate(now.rates.acknowledged)},
             {kNoKey, "FLAGS", QueueFlagsText(queue)}};
  for (const auto& [name, field] : kQueueTotals) row.emplace_back(name, now.*field);
  return row;
}

Row QueueBindingRow(const QueueBinding& binding) {
  return {{"exchange", "BOUND TO EXCHANGE", binding.exchange},
          {"routing_key", "ROUTING KEY", binding.routing_key},
          {"arguments", "ARGUMENTS", ArgumentsCell(binding.arguments)}};
}

Json DescribedQueueJson(const DescribedQueue& described) {
  const auto& [queue, consumers] = described;
  Row row = QueueRow(queue);
  AppendColumns(row, {{"partition", queue.partition},
                      {"leader_node", NodeJson(queue.leader_node)},
                      {"binding_count", queue.binding_count},
                      {"bindings", RowsJson(queue.bindings, QueueBindingRow)},
                      {"type", kNoHeading, NullIfEmpty(queue.type)},
                      {"operator_policy", kNoHeading, NullIfEmpty(queue.operator_policy)},
                      {"waiting_dead_letters", queue.dead_letters},
                      {"consumer_details",
                       consumers ? Json(EachAsJson(consumers->consumers, ConsumerJson)) : Json()},
                      {"unreachable_nodes",
                       consumers ? consumers->unreachable_nodes : std::vector<uint32_t>()}});
  return RowJson(std::move(row));
}

Row PolicyRow(const QueuePolicy& policy) {
  return {{"virtual_host", "VHOST", policy.virtual_host},
          {"name", "NAME", policy.name},
          {"pattern", "PATTERN", policy.pattern},
          {"apply_to", "APPLY TO", policy.apply_to},
          {"priority", "PRIORITY", policy.priority},
          {"definition", "DEFINITION",
           DashUnless(!policy.definition.empty(), ArgumentsCell(policy.definition), "{}")}};
}

std::string QueueText(const QueueDescription& queue, bool colour) {
  const QueueStatistics& now = queue.statistics;
  Table facts({{"QUEUE"}, {queue.name}});
  if (queue.virtual_host != "/") facts.AddRow({"virtual host", queue.virtual_host});
  facts.AddRow({"created", FormatTime(queue.created_ms)});
  if (!queue.type.empty()) facts.AddRow({"type", queue.type});
  facts.AddRow({"flags", QueueFlagsText(queue)});
  facts.AddRow({"defaults", queue.safe_defaults ? "safe" : "RabbitMQ's"});
  facts.AddRow({"leader", "node " + std::to_string(queue.leader_node) + " (@queues/" +
                              std::to_string(queue.partition) + ")"});
  for (const QueueField& argument : queue.arguments)
    facts.AddRow({argument.name, QueueValueJson(argument.value).dump()});
  const std::string effective = " " + QueueTableJson(queue.effective_policy).dump();
  if (!queue.policy.empty()) facts.AddRow({"policy", queue.policy + effective});
  if (!queue.operator_policy.empty())
    facts.AddRow(
        {"operator policy", queue.operator_policy + (queue.policy.empty() ? effective : "")});
  facts.AddRow({"ready", std::to_string(now.ready) + " (" + HumanSize(now.ready_bytes) + ")"});
  facts.AddRow({"oldest", OldestCell(now).text});
  facts.AddRow({"unacknowledged", std::to_string(now.unacknowledged)});
  facts.AddRow({"delayed", std::to_string(now.delayed)});
  if (queue.dead_letters > 0)
    facts.AddRow({"waiting dead letters", std::to_string(queue.dead_letters)});
  facts.AddRow({"consumers", std::to_string(now.consumers)});
  facts.AddRow({"idle", AgeText(now.idle_ms)});
  if (now.topic_lag > 0)
    facts.AddRow(
        {"topic lag", std::to_string(now.topic_lag) + " (" + AgeText(now.topic_lag_ms) + ")"});
  for (const QueueProblem& problem : now.problems) facts.AddRow({problem.code, problem.cause});
  if (now.refused_dead_letters > 0) {
    facts.AddRow({"kept dead letters", std::to_string(now.refused_dead_letters) + " (for " +
                                           AgeText(now.refused_dead_letters_ms) + ")"});
    facts.AddRow({"kept because", now.dead_letter_refusal});
  }
  Table totals(
      {{"SINCE CREATION"}, {"MESSAGES", Align::kRight}, {"NOW PER SECOND", Align::kRight}});
  for (const auto& [name, field] : kQueueTotals)
    totals.AddRow({name, std::to_string(now.*field), QueueRateText(now.rates, name)});
  std::string text = facts.Render(colour) + "\n" + totals.Render(colour);
  if (queue.bindings.empty()) return text;
  text += FurtherTable(queue.bindings, QueueBindingRow, colour);
  if (queue.binding_count > queue.bindings.size())
    text += "and " + std::to_string(queue.binding_count - queue.bindings.size()) + " more\n";
  return text;
}

}  // namespace

Json DeliveryPropertiesJson(const QueueDelivery& delivery, Json json) {
  const QueueMessage& message = delivery.message;
  json["headers"] = QueueTableJson(message.headers);
  const auto add = [&json](const char* name, const std::string& text) {
    if (!text.empty()) json[name] = text;
  };
  add("message_id", message.message_id);
  add("content_type", message.content_type);
  add("content_encoding", message.content_encoding);
  add("correlation_id", message.correlation_id);
  add("reply_to", message.reply_to);
  add("type", message.type);
  add("app_id", message.app_id);
  add("user_id", message.user_id);
  if (message.timestamp != 0) json["timestamp"] = message.timestamp;
  if (message.ttl) json["ttl_ms"] = message.ttl->count();
  json["priority"] = message.priority;
  json["exchange"] = delivery.exchange;
  json["routing_key"] = message.routing_key;
  json["earlier_deliveries"] = delivery.earlier_deliveries;
  json["enqueued"] = FormatTime(delivery.enqueued_ms);
  return json;
}

Json QueueTableJson(const QueueTable& table) {
  // The names differ, and inserting by name would search the object each time.
  Json::object_t object;
  object.reserve(table.size());
  for (const QueueField& field : table)
    object.emplace_back(field.name, QueueValueJson(field.value));
  return object;
}

Cell ArgumentsCell(const QueueTable& arguments) {
  const Json json = QueueTableJson(arguments);
  return {json, arguments.empty() ? "" : json.dump(-1, ' ', false, Json::error_handler_t::replace)};
}

Column VirtualHostColumn(const std::string& virtual_host) {
  return {"virtual_host", "VHOST", virtual_host, NeededIf{virtual_host != "/"}};
}

std::string RenderQueueList(const std::vector<QueueDescription>& queues, OutputFormat format,
                            bool colour) {
  return RenderRows(queues, QueueRow, format, colour);
}

std::string RenderQueueDescriptions(const std::vector<DescribedQueue>& queues, OutputFormat format,
                                    bool colour) {
  if (format != OutputFormat::kTable)
    return DumpJson(EachAsJson(queues, DescribedQueueJson), format);
  std::string text;
  for (const auto& [queue, consumers] : queues) {
    text += (text.empty() ? "" : "\n") + QueueText(queue, colour);
    if (consumers && !consumers->consumers.empty())
      text += "\n" + RenderConsumerTable(consumers->consumers, /*with_queue=*/false, colour);
  }
  return text;
}

std::string RenderPolicies(const std::vector<QueuePolicy>& policies, OutputFormat format,
                           bool colour) {
  return RenderRows(policies, PolicyRow, format, colour);
}

std::string RenderDelivery(const QueueDelivery& delivery, bool json, bool escape) {
  const std::string& body = delivery.message.body;
  if (!json) return (escape ? EscapeText(body) : body) + '\n';
  Json object;
  if (IsUtf8(body)) {
    object["body"] = body;
  } else {
    object["body_base64"] = absl::Base64Escape(body);
  }
  return DumpJson(DeliveryPropertiesJson(delivery, std::move(object)), -1);
}

}  // namespace varve::cli
