#include "client/cli/records/json_record.h"

#include <algorithm>
#include <initializer_list>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/records/json_record_tree.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

Status BadJsonRecord(std::string what) {
  return UsageError(std::move(what),
                    "Each line must be an object as 'varve consume -o jsonl' prints it. To send "
                    "each line as a value, use --records lines.");
}

// `object` may have "key", "value", their base64 forms, and `others`.
Status CheckFields(const nlohmann::json& object, std::initializer_list<std::string_view> others) {
  for (const auto& item : object.items()) {
    const std::string& name = item.key();
    if (name != "key" && name != "key_base64" && name != "value" && name != "value_base64" &&
        std::find(others.begin(), others.end(), name) == others.end())
      return BadJsonRecord("unknown field " + QuoteText(name));
  }
  return Status();
}

// Reads `name` or its base64 form. A field that is null or missing leaves *out absent.
Status ReadBytesField(const nlohmann::json& object, const std::string& name,
                      std::optional<std::string>* out) {
  const std::string encoded = name + "_base64";
  const bool base64 = object.contains(encoded);
  if (base64 && object.contains(name))
    return BadJsonRecord("both " + QuoteText(name) + " and " + QuoteText(encoded) + " are given");
  const auto field = object.find(base64 ? encoded : name);
  if (field == object.end() || field->is_null()) return Status();
  if (!field->is_string())
    return BadJsonRecord(QuoteText(field.key()) + " must be a string or null");
  const auto& text = field->get_ref<const std::string&>();
  if (!base64) {
    *out = text;
  } else if (!absl::Base64Unescape(text, &out->emplace())) {
    return BadJsonRecord(QuoteText(encoded) + " is not base64");
  }
  return Status();
}

Status ReadHeaders(const nlohmann::json& headers, JsonRecord* record) {
  if (!headers.is_array()) return BadJsonRecord("\"headers\" must be an array");
  for (const nlohmann::json& header : headers) {
    if (!header.is_object()) return BadJsonRecord("a header must be an object");
    std::optional<std::string> key, value;
    for (const Status& status : {CheckFields(header, {}), ReadBytesField(header, "key", &key),
                                 ReadBytesField(header, "value", &value)})
      if (!status.ok()) return status;
    if (!key) return BadJsonRecord("a header has no \"key\"");
    record->headers.push_back({*std::move(key), std::move(value)});
  }
  return Status();
}

// A field that is null or missing leaves *out absent.
Status ReadIntegerField(const nlohmann::json& object, const char* name, int64_t lowest,
                        int64_t highest, std::optional<int64_t>* out) {
  const auto field = object.find(name);
  if (field == object.end() || field->is_null()) return Status();
  const bool in_range = field->is_number_unsigned()
                            ? field->get<uint64_t>() <= static_cast<uint64_t>(highest)
                            : field->is_number_integer() && field->get<int64_t>() >= lowest;
  if (!in_range)
    return BadJsonRecord(QuoteText(name) + " must be a whole number from " +
                         std::to_string(lowest) + " to " + std::to_string(highest));
  *out = field->get<int64_t>();
  return Status();
}

}  // namespace

Result<JsonRecord> ParseJsonRecord(std::string_view line) {
  if (!IsUtf8(line)) return BadJsonRecord("the line is not UTF-8");
  // The library would take it for the end of the line, and drop what follows.
  if (line.find('\0') != std::string_view::npos) return BadJsonRecord("the line has a NUL byte");
  const absl::StatusOr<nlohmann::json> tree = ParseJsonRecordTree(line);
  if (!tree.ok()) return BadJsonRecord(std::string(MessageOf(tree.status())));
  const nlohmann::json& object = *tree;
  JsonRecord record;
  std::optional<int64_t> partition, timestamp;
  for (const Status& status :
       {CheckFields(object, {"topic", "partition", "offset", "timestamp_ms", "headers",
                             "decoded_as", "decoded", "decode_error"}),
        ReadBytesField(object, "key", &record.key), ReadBytesField(object, "value", &record.value),
        ReadIntegerField(object, "partition", 0, UINT32_MAX, &partition),
        ReadIntegerField(object, "timestamp_ms", -1, INT64_MAX, &timestamp)})
    if (!status.ok()) return status;
  if (!object.contains("value") && !object.contains("value_base64"))
    return BadJsonRecord("the object has no \"value\"; a tombstone has \"value\": null");
  if (const auto headers = object.find("headers"); headers != object.end() && !headers->is_null()) {
    if (Status status = ReadHeaders(*headers, &record); !status.ok()) return status;
  }
  if (partition) record.partition = static_cast<uint32_t>(*partition);
  record.timestamp_ms = timestamp.value_or(kTimestampNow);
  return record;
}

}  // namespace varve::cli
