#include "client/cli/records/json_record.h"

#include <charconv>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "common/value/json_parser.h"
#include "common/value/json_string.h"
#include "common/value/value_format.h"

namespace varve::cli {
namespace {

// The field "decoded" holds a value of the greatest depth, with MessagePack's types as objects.
constexpr size_t kMaxJsonLineDepth = 2 * kMaxValueDepth;

Status BadJsonRecord(std::string what) {
  return UsageError(std::move(what),
                    "Each line must be an object as 'varve consume -o jsonl' prints it. To send "
                    "each line as a value, use --records lines.");
}

// The last value that an object has under one key. Arrays and objects lose their contents.
struct JsonField {
  enum class Kind : uint8_t { kAbsent, kNull, kString, kLiteral, kArray, kObject };
  [[nodiscard]] bool given() const { return kind != Kind::kAbsent; }
  [[nodiscard]] bool has_value() const { return given() && kind != Kind::kNull; }

  Kind kind = Kind::kAbsent;
  std::string text;
};

// Reads `plain` or its base64 form. A field that is null or missing leaves *out absent.
Status TakeBytesField(std::string_view name, JsonField& plain, const JsonField& encoded,
                      std::optional<std::string>* out) {
  const auto encoded_name = [name] { return QuoteText(StrCat(name, "_base64")); };
  if (plain.given() && encoded.given())
    return BadJsonRecord("both " + QuoteText(name) + " and " + encoded_name() + " are given");
  const JsonField& field = encoded.given() ? encoded : plain;
  if (!field.has_value()) return Status();
  if (field.kind != JsonField::Kind::kString)
    return BadJsonRecord((plain.given() ? QuoteText(name) : encoded_name()) +
                         " must be a string or null");
  if (plain.given()) {
    *out = std::move(plain.text);
  } else if (!absl::Base64Unescape(encoded.text, &out->emplace())) {
    return BadJsonRecord(encoded_name() + " is not base64");
  }
  return Status();
}

// A field that is null or missing leaves *out absent.
Status ReadIntegerField(std::string_view name, const JsonField& field, int64_t lowest,
                        int64_t highest, std::optional<int64_t>* out) {
  if (!field.has_value()) return Status();
  int64_t number = 0;
  const char* const end = field.text.data() + field.text.size();
  const auto [read, error] = std::from_chars(field.text.data(), end, number);
  if (field.kind != JsonField::Kind::kLiteral || error != std::errc() || read != end ||
      number < lowest || number > highest)
    return BadJsonRecord(
        StrCat(QuoteText(name), " must be a whole number from ", lowest, " to ", highest));
  *out = number;
  return Status();
}

// The fields that a record and a header have in common.
class KeyValueFields {
 public:
  // Returns null for any other name, which Take then reports.
  JsonField* Named(std::string_view name) {
    if (name == "key") return &key_;
    if (name == "value") return &value_;
    if (name == "key_base64") return &key_base64_;
    if (name == "value_base64") return &value_base64_;
    if (!unknown_) unknown_ = QuoteText(name);
    return nullptr;
  }
  [[nodiscard]] bool names_value() const { return value_.given() || value_base64_.given(); }

  Status Take(std::optional<std::string>* key, std::optional<std::string>* value) {
    if (unknown_) return BadJsonRecord("unknown field " + *unknown_);
    if (Status status = TakeBytesField("key", key_, key_base64_, key); !status.ok()) return status;
    return TakeBytesField("value", value_, value_base64_, value);
  }

 private:
  JsonField key_, value_, key_base64_, value_base64_;
  std::optional<std::string> unknown_;
};

// Keeps only what a record needs, because a whole tree would take a hundred times the line's size.
// It follows three levels: the record, the array "headers" and one header.
class RecordLineReader final : public JsonHandler {
 public:
  bool Open(char bracket) override {
    if (depth_ == kMaxJsonLineDepth)
      return Stop(StrCat("the line is nested more than ", kMaxJsonLineDepth, " levels deep"));
    const bool is_object = bracket == '{';
    const bool followed =
        depth_ == level_ && (level_ == kInRecord ? !is_object && target_ == &headers_
                                                 : is_object && level_ != kInHeader);
    if (!Add(is_object ? JsonField::Kind::kObject : JsonField::Kind::kArray, {})) return false;
    ++depth_;
    if (followed) level_ = depth_;
    if (followed && level_ == kInHeader) header_ = {};
    return true;
  }
  void Close() override {
    if (depth_-- != level_) return;
    if (level_ == kInHeader && headers_status_.ok()) headers_status_ = FinishHeader();
    level_ = depth_;
  }
  bool String(std::string_view text) override {
    const bool in_object = depth_ == level_ && (level_ == kInRecord || level_ == kInHeader);
    if (!in_object || after_key_) return Add(JsonField::Kind::kString, text);
    after_key_ = true;
    target_ = level_ == kInRecord ? RecordField(text) : header_.Named(text);
    return true;
  }
  bool Literal(std::string_view json) override {
    return Add(json == "null" ? JsonField::Kind::kNull : JsonField::Kind::kLiteral, json);
  }

  [[nodiscard]] bool is_object() const { return is_object_; }
  // Call it once, after the whole object.
  Result<JsonRecord> Finish();

 private:
  static constexpr size_t kInRecord = 1, kInHeaders = 2, kInHeader = 3;

  bool Stop(std::string why) {
    excess_ = std::move(why);
    return false;
  }
  JsonField* RecordField(std::string_view name);
  bool Add(JsonField::Kind kind, std::string_view text);
  Status FinishHeader();

  size_t depth_ = 0;
  size_t level_ = 0;  // the depth of the innermost value that is followed
  bool is_object_ = false;
  bool after_key_ = false;
  JsonField* target_ = nullptr;  // takes the next value; null if that is ignored
  KeyValueFields fields_, header_;
  JsonField id_, partition_, timestamp_, headers_;
  size_t header_count_ = 0;
  Status headers_status_;
  std::string excess_;  // the limit that the line has exceeded
  JsonRecord record_;
};

JsonField* RecordLineReader::RecordField(std::string_view name) {
  if (name == "id") return &id_;
  if (name == "partition") return &partition_;
  if (name == "timestamp_ms") return &timestamp_;
  if (name == "headers") {
    record_.headers.clear();
    header_count_ = 0;
    headers_status_ = Status();
    return &headers_;
  }
  for (const std::string_view ignored :
       {"topic", "offset", "decoded_as", "decoded", "decode_error"})
    if (name == ignored) return nullptr;
  return fields_.Named(name);
}

bool RecordLineReader::Add(JsonField::Kind kind, std::string_view text) {
  if (depth_ != level_) return true;
  if (level_ == 0) return is_object_ = kind == JsonField::Kind::kObject;
  after_key_ = false;
  if (JsonField* const field = std::exchange(target_, nullptr)) {
    field->kind = kind;
    field->text = text;
  }
  if (level_ != kInHeaders) return true;
  if (++header_count_ > limits::kMaxRecordHeaders)
    return Stop(StrCat("the record has more than ", limits::kMaxRecordHeaders, " headers"));
  if (kind != JsonField::Kind::kObject && headers_status_.ok())
    headers_status_ = BadJsonRecord("a header must be an object");
  return true;
}

Status RecordLineReader::FinishHeader() {
  std::optional<std::string> key, value;
  if (Status status = header_.Take(&key, &value); !status.ok()) return status;
  if (!key) return BadJsonRecord("a header has no \"key\"");
  record_.headers.push_back({*std::move(key), std::move(value)});
  return Status();
}

Result<JsonRecord> RecordLineReader::Finish() {
  if (!excess_.empty()) return BadJsonRecord(excess_);
  std::optional<int64_t> partition, timestamp;
  for (const Status& status :
       {fields_.Take(&record_.key, &record_.value), TakeBytesField("id", id_, {}, &record_.id),
        ReadIntegerField("partition", partition_, 0, UINT32_MAX, &partition),
        ReadIntegerField("timestamp_ms", timestamp_, -1, INT64_MAX, &timestamp)})
    if (!status.ok()) return status;
  if (!fields_.names_value())
    return BadJsonRecord("the object has no \"value\"; a tombstone has \"value\": null");
  if (headers_.has_value() && headers_.kind != JsonField::Kind::kArray)
    return BadJsonRecord("\"headers\" must be an array");
  if (!headers_status_.ok()) return headers_status_;
  if (partition) record_.partition = static_cast<uint32_t>(*partition);
  record_.timestamp_ms = timestamp.value_or(kTimestampNow);
  return std::move(record_);
}

}  // namespace

Result<JsonRecord> ParseJsonRecord(std::string_view line) {
  if (!FitsJsonString(line)) return BadJsonRecord("the line is not UTF-8");
  if (line.find('\0') != std::string_view::npos) return BadJsonRecord("the line has a NUL byte");
  // Files that were joined may each have begun with a byte order mark.
  line = WithoutByteOrderMark(line);
  RecordLineReader reader;
  absl::Status parsed = ParseJson(line, reader);
  if (parsed.ok() && !reader.is_object()) parsed = CheckValue(ValueFormat::kJson, line);
  if (!parsed.ok()) return BadJsonRecord(StrCat("the line is ", MessageOf(parsed)));
  if (!reader.is_object()) return BadJsonRecord("the line is not a JSON object");
  return reader.Finish();
}

}  // namespace varve::cli
