#include "common/definitions/fields.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::definitions {
namespace {

void ValueFromJson(const Json& json, v1::QueueValue* out) {
  if (json.is_string()) out->set_text(json.get<std::string>());
  if (json.is_number_integer()) out->set_integer(json.get<int64_t>());
  if (json.is_number_float()) out->set_real(json.get<double>());
  if (json.is_boolean()) out->set_boolean(json.get<bool>());
  if (json.is_array()) {
    v1::QueueArray* array = out->mutable_array();
    for (const Json& element : json) ValueFromJson(element, array->add_values());
  }
  if (json.is_object()) {
    ValueTable& table = *out->mutable_table()->mutable_fields();
    for (const auto& member : json.items()) ValueFromJson(member.value(), &table[member.key()]);
  }
}

Json ValueToJson(const v1::QueueValue& value) {
  if (value.has_text()) return value.text();
  if (value.has_integer()) return value.integer();
  if (value.has_boolean()) return value.boolean();
  if (value.has_real()) return value.real();
  if (value.has_timestamp()) return value.timestamp();
  if (value.has_binary()) return ToValidUtf8(value.binary());
  if (value.has_table()) return TableToJson(value.table().fields());
  if (!value.has_array()) return nullptr;
  Json array = Json::array();
  for (const v1::QueueValue& element : value.array().values())
    array.push_back(ValueToJson(element));
  return array;
}

bool LosesType(const v1::QueueValue& value) {
  return value.has_timestamp() || value.has_binary() ||
         (value.has_table() && LosesTypesInJson(value.table().fields())) ||
         std::ranges::any_of(value.array().values(), LosesType);
}

}  // namespace

Fields::Fields(const Json& object) : object_(object) {
  if (!object.is_object()) status_ = MakeError(Reason::INVALID_REQUEST, "it must be an object");
}

const Json* Fields::Find(const std::string& key) const {
  const auto found = object_.find(key);
  return found == object_.end() || found->is_null() ? nullptr : &*found;
}

void Fields::Require(const std::string& key) {
  if (!Has(key)) Refuse(key, "is missing");
}

void Fields::Refuse(const std::string& key, std::string_view why) {
  status_.Update(MakeError(Reason::INVALID_REQUEST, QuoteText(key), " ", why));
}

std::string Fields::Text(const std::string& key, std::optional<std::string_view> absent) {
  if (!absent) Require(key);
  const Json* value = Find(key);
  if (value == nullptr) return std::string(absent.value_or(""));
  if (value->is_string()) return value->get<std::string>();
  Refuse(key, "must be a string");
  return {};
}

bool Fields::Flag(const std::string& key, bool absent) {
  const Json* value = Find(key);
  if (value == nullptr) return absent;
  if (value->is_boolean()) return value->get<bool>();
  const std::string text = value->is_string() ? value->get<std::string>() : "";
  if (text != "true" && text != "false") Refuse(key, "must be true or false");
  return text == "true";
}

int64_t Fields::Number(const std::string& key, int64_t least, int64_t most,
                       std::optional<int64_t> absent) {
  if (!absent) Require(key);
  const Json* value = Find(key);
  if (value == nullptr) return absent.value_or(0);
  int64_t number = value->is_number_integer() ? value->get<int64_t>() : 0;
  const bool read = value->is_number_integer() ||
                    (value->is_string() && absl::SimpleAtoi(value->get<std::string>(), &number));
  if (read && number >= least && number <= most) return number;
  Refuse(key, StrCat("must be an integer from ", least, " to ", most));
  return 0;
}

std::vector<std::string> Fields::Words(const std::string& key) {
  const Json* value = Find(key);
  if (value == nullptr) return {};
  std::vector<std::string> words;
  constexpr size_t kMaxWordsBytes = 4096;
  if (value->is_string() && value->get_ref<const std::string&>().size() <= kMaxWordsBytes) {
    words = absl::StrSplit(value->get<std::string>(), absl::ByAnyChar(", "), absl::SkipEmpty());
    return words;
  }
  if (value->is_array())
    for (const Json& word : *value)
      if (word.is_string()) words.push_back(word.get<std::string>());
  if (!value->is_array() || words.size() != value->size()) Refuse(key, "must be a list of words");
  std::erase(words, "");
  return words;
}

const Json& Fields::Object(const std::string& key) {
  static const Json empty = Json::object();
  const Json* value = Find(key);
  if (value != nullptr && value->is_object()) return *value;
  if (value != nullptr && !(value->is_array() && value->empty())) Refuse(key, "must be an object");
  return empty;
}

void Fields::Table(const std::string& key, ValueTable* out) {
  for (const auto& member : Object(key).items())
    ValueFromJson(member.value(), &(*out)[member.key()]);
}

Json TableToJson(const ValueTable& table) {
  Json object = Json::object();
  for (const auto& field : table) object[field.first] = ValueToJson(field.second);
  return object;
}

bool LosesTypesInJson(const ValueTable& table) {
  return std::any_of(table.begin(), table.end(),
                     [](const auto& field) { return LosesType(field.second); });
}

}  // namespace varve::definitions
