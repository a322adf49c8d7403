// What brokers say, as the JSON that programs read. docs/reference/cli-json.md lists the fields;
// they only grow.
#ifndef VARVE_CLIENT_CLI_CORE_STATUS_JSON_H_
#define VARVE_CLIENT_CLI_CORE_STATUS_JSON_H_

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/core/cluster_output.h"

namespace varve::cli {

using Json = nlohmann::ordered_json;

// With a line end; bytes that are no text are replaced.
std::string DumpJson(const Json& json, int indent);
// An array, or one object a line.
std::string DumpJson(const std::vector<Json>& objects, OutputFormat format);

// One object: indented, or in one line for jsonl.
std::string DumpObject(const Json& object, OutputFormat format);

// As a value in a Json, the result is an array.
template <class Items, class Convert>
std::vector<Json> EachAsJson(const Items& items, const Convert& convert) {
  std::vector<Json> objects;
  objects.reserve(std::size(items));
  for (const auto& item : items) objects.push_back(convert(item));
  return objects;
}

template <class T>
Json OrNull(const std::optional<T>& value) {
  return value ? Json(*value) : Json(nullptr);
}

Json TopicPartitionJson(const TopicPartition& partition);
Json ConditionJson(const Condition& condition);
Json NodeJson(uint32_t node);  // null for 0

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_STATUS_JSON_H_
