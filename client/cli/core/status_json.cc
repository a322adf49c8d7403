#include "client/cli/core/status_json.h"

namespace varve::cli {

std::string DumpJson(const Json& json, int indent) {
  return EscapeJson(json.dump(indent, ' ', false, Json::error_handler_t::replace)) + "\n";
}

std::string DumpJson(const std::vector<Json>& objects, OutputFormat format) {
  if (format == OutputFormat::kJson) return DumpJson(Json(objects), 2);
  std::string text;
  for (const Json& object : objects) text += DumpJson(object, -1);
  return text;
}

std::string DumpObject(const Json& object, OutputFormat format) {
  return DumpJson(object, format == OutputFormat::kJson ? 2 : -1);
}

Json NodeJson(uint32_t node) { return node == 0 ? Json(nullptr) : Json(node); }

Json TopicPartitionJson(const TopicPartition& partition) {
  return {{"topic", partition.topic}, {"partition", partition.partition}};
}

Json ConditionJson(const Condition& condition) {
  Json json;
  json["code"] = condition.code;
  json["severity"] = condition.severity;
  json["age_ms"] = condition.age_ms;
  json["cause"] = condition.cause;
  json["advice"] = condition.advice;
  json["node"] = NodeJson(condition.node);
  json["topic"] = condition.topic.empty() ? Json(nullptr) : Json(condition.topic);
  json["partition"] = condition.topic.empty() ? Json(nullptr) : Json(condition.partition);
  json["group_id"] = condition.group_id == 0 ? Json(nullptr) : Json(condition.group_id);
  json["stated_by"] = condition.stated_by;
  return json;
}

}  // namespace varve::cli
