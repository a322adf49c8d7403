#include "client/cli/queues/queue_output.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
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
constexpr QueueCount kQueueGauges[] = {
    {"ready", &QueueStatistics::ready},
    {"ready_bytes", &QueueStatistics::ready_bytes},
    {"unacknowledged", &QueueStatistics::unacknowledged},
    {"delayed", &QueueStatistics::delayed},
    {"consumers", &QueueStatistics::consumers},
    {"oldest_age_ms", &QueueStatistics::oldest_age_ms},
    {"stalled_ms", &QueueStatistics::stalled_ms},
    {"idle_ms", &QueueStatistics::idle_ms},
    {"topic_lag", &QueueStatistics::topic_lag},
    {"topic_lag_ms", &QueueStatistics::topic_lag_ms},
    {"refused_dead_letters", &QueueStatistics::refused_dead_letters},
    {"refused_dead_letters_ms", &QueueStatistics::refused_dead_letters_ms}};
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

Json QueueJson(const QueueDescription& queue) {
  Json json;
  json["name"] = queue.name;
  json["virtual_host"] = queue.virtual_host;
  json["created"] = FormatTime(queue.created_ms);
  json["durable"] = queue.durable;
  json["exclusive"] = queue.exclusive;
  json["auto_delete"] = queue.auto_delete;
  json["safe_defaults"] = queue.safe_defaults;
  json["arguments"] = QueueTableJson(queue.arguments);
  json["policy"] = queue.policy.empty() ? Json() : Json(queue.policy);
  json["effective_policy"] = QueueTableJson(queue.effective_policy);
  for (const auto& [name, field] : kQueueGauges) json[name] = queue.statistics.*field;
  json["problems"] = Json::array();
  for (const QueueProblem& problem : queue.statistics.problems) {
    json["problems"].push_back(Json::object(
        {{"code", problem.code}, {"cause", problem.cause}, {"age_ms", problem.age_ms}}));
  }
  json["dead_letter_refusal"] = queue.statistics.dead_letter_refusal;
  for (const auto& [name, field] : kQueueTotals) json[name] = queue.statistics.*field;
  for (const auto& [name, field] : kQueueRates)
    json[std::string(name) + "_per_second"] = queue.statistics.rates.*field;
  return json;
}

Json DescribedQueueJson(const QueueDescription& queue) {
  Json json = QueueJson(queue);
  json["partition"] = queue.partition;
  json["leader_node"] = NodeJson(queue.leader_node);
  json["binding_count"] = queue.binding_count;
  json["bindings"] = Json::array();
  for (const QueueBinding& binding : queue.bindings) {
    json["bindings"].push_back(Json::object({{"exchange", binding.exchange},
                                             {"routing_key", binding.routing_key},
                                             {"arguments", QueueTableJson(binding.arguments)}}));
  }
  return json;
}

std::string QueueFlagsText(const QueueDescription& queue) {
  std::string text = queue.durable ? "durable" : "transient";
  if (queue.exclusive) text += ", exclusive";
  if (queue.auto_delete) text += ", auto-delete";
  return text;
}

std::string OldestText(const QueueStatistics& now) {
  return now.ready == 0 ? "-" : AgeText(now.oldest_age_ms);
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
  facts.AddRow({"oldest", OldestText(now)});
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
  Table bindings({{"BOUND TO EXCHANGE"}, {"ROUTING KEY"}, {"ARGUMENTS"}});
  for (const QueueBinding& binding : queue.bindings) {
    bindings.AddRow({binding.exchange, binding.routing_key,
                     binding.arguments.empty() ? "" : QueueTableJson(binding.arguments).dump()});
  }
  text += "\n" + bindings.Render(colour);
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

std::string RenderQueueList(const std::vector<QueueDescription>& queues, OutputFormat format,
                            bool colour) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(queues, QueueJson), format);
  const bool with_hosts = std::ranges::any_of(
      queues, [](const QueueDescription& queue) { return queue.virtual_host != "/"; });
  std::vector<Table::Column> columns = {{"NAME"},
                                        {"READY", Align::kRight},
                                        {"UNACKNOWLEDGED", Align::kRight},
                                        {"DELAYED", Align::kRight},
                                        {"CONSUMERS", Align::kRight},
                                        {"OLDEST", Align::kRight},
                                        {"IN/S", Align::kRight},
                                        {"ACKS/S", Align::kRight},
                                        {"FLAGS"}};
  const bool with_letters = std::ranges::any_of(queues, [](const QueueDescription& queue) {
    return queue.statistics.refused_dead_letters > 0;
  });
  if (with_letters)
    columns.insert(columns.begin() + 4, Table::Column{"DEAD LETTERS", Align::kRight});
  if (with_hosts) columns.insert(columns.begin() + 1, Table::Column{"VHOST"});
  Table table(std::move(columns));
  for (const QueueDescription& queue : queues) {
    const QueueStatistics& now = queue.statistics;
    std::vector<std::string> row = {queue.name,
                                    std::to_string(now.ready),
                                    std::to_string(now.unacknowledged),
                                    std::to_string(now.delayed),
                                    std::to_string(now.consumers),
                                    OldestText(now),
                                    QueueRateText(now.rates.published),
                                    QueueRateText(now.rates.acknowledged),
                                    QueueFlagsText(queue)};
    if (with_letters) row.insert(row.begin() + 4, std::to_string(now.refused_dead_letters));
    if (with_hosts) row.insert(row.begin() + 1, queue.virtual_host);
    table.AddRow(std::move(row));
  }
  return table.Render(colour);
}

std::string RenderQueueDescriptions(const std::vector<DescribedQueue>& queues, OutputFormat format,
                                    bool colour) {
  std::vector<Json> objects;
  std::string text;
  for (const auto& [queue, consumers] : queues) {
    if (format == OutputFormat::kTable) {
      text += (text.empty() ? "" : "\n") + QueueText(queue, colour);
      if (consumers && !consumers->consumers.empty())
        text += "\n" + RenderConsumerTable(consumers->consumers, /*with_queue=*/false, colour);
      continue;
    }
    Json& json = objects.emplace_back(DescribedQueueJson(queue));
    json["type"] = queue.type.empty() ? Json() : Json(queue.type);
    json["operator_policy"] = queue.operator_policy.empty() ? Json() : Json(queue.operator_policy);
    json["waiting_dead_letters"] = queue.dead_letters;
    json["consumer_details"] =
        consumers ? Json(EachAsJson(consumers->consumers, ConsumerJson)) : Json();
    json["unreachable_nodes"] = consumers ? consumers->unreachable_nodes : std::vector<uint32_t>();
  }
  return format == OutputFormat::kTable ? text : DumpJson(objects, format);
}

std::string RenderPolicies(const std::vector<QueuePolicy>& policies, OutputFormat format,
                           bool colour) {
  std::vector<Json> objects;
  Table table({{"VHOST"},
               {"NAME"},
               {"PATTERN"},
               {"APPLY TO"},
               {"PRIORITY", Align::kRight},
               {"DEFINITION"}});
  for (const QueuePolicy& policy : policies) {
    const Json definition = QueueTableJson(policy.definition);
    objects.push_back(Json::object({{"virtual_host", policy.virtual_host},
                                    {"name", policy.name},
                                    {"pattern", policy.pattern},
                                    {"apply_to", policy.apply_to},
                                    {"priority", policy.priority},
                                    {"definition", definition}}));
    table.AddRow({policy.virtual_host, policy.name, policy.pattern, policy.apply_to,
                  std::to_string(policy.priority), definition.dump()});
  }
  return format == OutputFormat::kTable ? table.Render(colour) : DumpJson(objects, format);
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
