// Reads JSON that others wrote, without exceptions.
#ifndef VARVE_COMMON_HTTP_JSON_FIELDS_H_
#define VARVE_COMMON_HTTP_JSON_FIELDS_H_

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

namespace varve {

// Returns null unless `text` is an object. Do not copy or print the result: unlike parsing, those
// recurse as deep as the text is nested.
inline nlohmann::json ParseJsonObject(std::string_view text) {
  nlohmann::json value = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!value.is_object()) return nullptr;
  return value;
}

// Null if `object` is no object, or lacks the field.
inline const nlohmann::json& JsonField(const nlohmann::json& object, std::string_view name) {
  static const nlohmann::json kNull;
  const auto found = object.find(std::string(name));
  return found == object.end() ? kNull : *found;
}

// Empty unless the field is a string.
inline std::string JsonText(const nlohmann::json& object, std::string_view name) {
  const nlohmann::json& field = JsonField(object, name);
  return field.is_string() ? field.get<std::string>() : std::string();
}

}  // namespace varve

#endif  // VARVE_COMMON_HTTP_JSON_FIELDS_H_
