#include "client/cli/records/value_decoder.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/value/json_string.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

bool LooksLikeText(std::string_view bytes) {
  const auto is_binary = [](unsigned char c) {
    return c < ' ' && c != '\n' && c != '\r' && c != '\t' && c != '\033';
  };
  return IsUtf8(bytes) && std::none_of(bytes.begin(), bytes.end(), is_binary);
}

}  // namespace

std::optional<ValueFormat> ValueFormatOfTopic(const Result<TopicDescription>& described) {
  if (!described.ok()) return std::nullopt;
  for (const TopicSetting& setting : described->named_settings)
    if (setting.name == "value.format") return ValueFormatNamed(setting.value);
  return std::nullopt;
}

DecodedValue ValueDecoder::Decode(std::string_view topic, std::string_view value) {
  std::string error;
  if (const std::optional<ValueFormat> format = ChooseFormat(topic, value)) {
    absl::StatusOr<std::string> text = RenderValue(*format, value, layout_);
    if (text.ok()) return {format == ValueFormat::kJson ? "json" : "msgpack", *std::move(text)};
    error = MessageOf(text.status());
  }
  if (mode_ != "hex" && LooksLikeText(value)) return {"text", EscapeText(value), std::move(error)};
  return {
      "hex",
      layout_ == ValueLayout::kIndented ? HexDump(value) : absl::BytesToHexString(ToAbsl(value)),
      std::move(error)};
}

std::optional<ValueFormat> ValueDecoder::ChooseFormat(std::string_view topic,
                                                      std::string_view value) {
  if (mode_ != "auto") return ValueFormatNamed(mode_);
  auto known = topic_formats_.find(topic);
  if (known == topic_formats_.end())
    known = topic_formats_.emplace(topic, ValueFormatOfTopic(Admin(client_).GetTopic(topic))).first;
  return known->second ? known->second : GuessValueFormat(value);
}

void AppendDecodedFields(const DecodedValue& decoded, std::string& out) {
  const bool is_json = decoded.format == "json" || decoded.format == "msgpack";
  out.pop_back();
  out.append(R"(,"decoded_as":")").append(decoded.format).append(R"(","decoded":)");
  if (is_json) {
    out += decoded.text;
  } else {
    AppendJsonString(decoded.text, out);
  }
  if (!decoded.error.empty()) AppendJsonString(decoded.error, out.append(R"(,"decode_error":)"));
  out += '}';
}

}  // namespace varve::cli
