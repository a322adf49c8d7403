#include "common/value/value_format.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/value/fast_json.h"
#include "common/value/value_writer.h"

namespace varve {
namespace {

absl::Status ParseInto(ValueFormat format, std::string_view bytes, internal::ValueWriter writer) {
  return format == ValueFormat::kJson ? internal::ParseJsonValue(bytes, writer)
                                      : internal::ParseMsgpackValue(bytes, writer);
}

// Whether the text may have an escape in place of a character that is shown as itself.
bool MayHaveOptionalEscape(std::string_view json) {
  return json.find("\\u") != std::string_view::npos || json.find("\\/") != std::string_view::npos;
}

std::string_view SkipJsonSpace(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
}

}  // namespace

std::optional<ValueFormat> ValueFormatNamed(std::string_view name) {
  if (name == "json") return ValueFormat::kJson;
  if (name == "msgpack") return ValueFormat::kMsgpack;
  return std::nullopt;
}

absl::Status CheckValue(ValueFormat format, std::string_view bytes) {
  return ParseInto(format, bytes, {nullptr, ValueLayout::kOneLine});
}

absl::StatusOr<std::string> RenderValue(ValueFormat format, std::string_view bytes,
                                        ValueLayout layout) {
  std::string text;
  if (format == ValueFormat::kJson && layout == ValueLayout::kOneLine &&
      !MayHaveOptionalEscape(bytes)) {
    VARVE_RETURN_IF_ERROR(CheckValue(format, bytes));
    text = internal::MinifyJson(bytes);
    internal::EscapeForTerminal(text);
  } else {
    VARVE_RETURN_IF_ERROR(ParseInto(format, bytes, {&text, layout}));
  }
  return text;
}

std::optional<ValueFormat> GuessValueFormat(std::string_view bytes) {
  const std::string_view text = SkipJsonSpace(bytes);
  if (text.empty()) return std::nullopt;
  if (text.starts_with('{') || text.starts_with('[')) {
    // A log line such as "[INFO] started" is not malformed JSON.
    const char second = text.starts_with('{') ? '"' : '{';
    if (SkipJsonSpace(text.substr(1)).starts_with(second) ||
        CheckValue(ValueFormat::kJson, bytes).ok())
      return ValueFormat::kJson;
  }
  const auto type = static_cast<unsigned char>(bytes.front());
  const bool map_or_array = (type >= 0x80 && type <= 0x9f) || (type >= 0xdc && type <= 0xdf);
  if (map_or_array && CheckValue(ValueFormat::kMsgpack, bytes).ok()) return ValueFormat::kMsgpack;
  return std::nullopt;
}

std::string HexDump(std::string_view bytes) {
  constexpr size_t kBytesPerLine = 16;
  std::string out;
  for (size_t at = 0; at < bytes.size(); at += kBytesPerLine) {
    const std::string_view line = bytes.substr(at, kBytesPerLine);
    out += StrCat(at == 0 ? "" : "\n", absl::Hex(at, absl::kZeroPad8), " ");
    for (const char c : line) absl::StrAppend(&out, " ", absl::Hex(c, absl::kZeroPad2));
    out.append(3 * (kBytesPerLine - line.size()) + 2, ' ') += '|';
    for (const char c : line) out += c >= ' ' && c <= '~' ? c : '.';
    out += '|';
  }
  return out;
}

}  // namespace varve
