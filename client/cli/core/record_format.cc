#include "client/cli/core/record_format.h"

#include <charconv>
#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/value/json_string.h"

namespace varve::cli {
namespace {

constexpr std::string_view kFields = "kvhtpoTDKV";

// The escape behind a backslash at text[at]; moves `at` behind it.
Result<char> TakeEscape(std::string_view text, size_t& at) {
  const char c = at < text.size() ? text[at++] : '\n';
  switch (c) {
    case 'n':
      return '\n';
    case 't':
      return '\t';
    case 'r':
      return '\r';
    case '0':
      return '\0';
    case '\\':
      return '\\';
    case 'x':
      if (at + 2 <= text.size() && absl::ascii_isxdigit(text[at]) &&
          absl::ascii_isxdigit(text[at + 1])) {
        at += 2;
        return static_cast<char>(std::stoi(std::string(text.substr(at - 2, 2)), nullptr, 16));
      }
      break;
    default:
      break;
  }
  return UsageError("\"" + std::string(text) + "\" contains an unknown escape",
                    "Write \\n, \\t, \\r, \\0, \\\\ or \\xHH.");
}

template <class Number>
void AppendNumber(Number number, std::string& out) {
  char buffer[24];
  const auto [end, error] = std::to_chars(buffer, buffer + sizeof buffer, number);
  out.append(buffer, end);
}

void AppendHeaders(std::span<const HeaderView> headers, std::string& out) {
  bool first = true;
  for (const HeaderView& header : headers) {
    if (!first) out += ',';
    first = false;
    out += header.key;
    if (header.value) (out += '=') += *header.value;
  }
}

int64_t LengthOf(const std::optional<std::string_view>& bytes) {
  return bytes ? static_cast<int64_t>(bytes->size()) : -1;
}

void AppendField(char field, const ReadRecord& record, std::string& out) {
  switch (field) {
    case 'k':
      out += record.key.value_or(std::string_view());
      break;
    case 'v':
      out += record.value.value_or(std::string_view());
      break;
    case 'h':
      AppendHeaders(record.headers, out);
      break;
    case 't':
      out += record.topic;
      break;
    case 'p':
      AppendNumber(record.partition, out);
      break;
    case 'o':
      AppendNumber(record.offset, out);
      break;
    case 'T':
      AppendNumber(record.timestamp_ms, out);
      break;
    case 'D':
      if (record.timestamp_ms >= 0) out += FormatTime(record.timestamp_ms);
      break;
    case 'K':
      AppendNumber(LengthOf(record.key), out);
      break;
    case 'V':
      AppendNumber(LengthOf(record.value), out);
      break;
    default:
      break;
  }
}

void AppendEscapedLines(std::string_view bytes, std::string& out) {
  while (true) {
    const size_t end = bytes.find_first_of("\n\t");
    out += EscapeText(bytes.substr(0, end));
    if (end == std::string_view::npos) return;
    out += bytes[end];
    bytes.remove_prefix(end + 1);
  }
}

// "name":"text", or "name_base64":"...", or "name":null.
void AppendJsonBytes(std::string_view name, const std::optional<std::string_view>& bytes,
                     std::string& out) {
  (out += '"') += name;
  if (!bytes) {
    out += "\":null";
  } else if (FitsJsonString(*bytes)) {
    out += "\":";
    AppendJsonString(*bytes, out);
  } else {
    out += "_base64\":\"";
    AppendBase64(*bytes, out);
    out += '"';
  }
}

}  // namespace

Result<std::string> Unescape(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size();) {
    if (text[at] != '\\') {
      out += text[at++];
      continue;
    }
    const Result<char> escaped = TakeEscape(text, ++at);
    if (!escaped.ok()) return escaped.status();
    out += *escaped;
  }
  return out;
}

Result<RecordFormat> RecordFormat::Parse(std::string_view format) {
  RecordFormat out;
  std::string text;
  const auto end_text = [&] {
    if (!text.empty()) out.pieces_.push_back({0, std::move(text)});
    text.clear();
  };
  for (size_t at = 0; at < format.size();) {
    const char c = format[at++];
    if (c == '\\') {
      const Result<char> escaped = TakeEscape(format, at);
      if (!escaped.ok()) return escaped.status();
      text += *escaped;
    } else if (c != '%') {
      text += c;
    } else if (at < format.size() && format[at] == '%') {
      text += format[at++];
    } else if (at < format.size() && kFields.find(format[at]) != std::string_view::npos) {
      end_text();
      out.pieces_.push_back({format[at++], {}});
    } else {
      return UsageError("\"" + std::string(format) + "\" contains an unknown field",
                        "Fields are %k %v %h %t %p %o %T %D %K %V, and %% for a percent sign.");
    }
  }
  end_text();
  return out;
}

void RecordFormat::Append(const ReadRecord& record, std::string& out, bool escape,
                          const std::string* decoded) const {
  for (const Piece& piece : pieces_) {
    if (piece.field == 0) {
      out += piece.text;
    } else if (piece.field == 'v' && decoded != nullptr) {
      out += *decoded;
    } else if (escape) {
      std::string field;
      AppendField(piece.field, record, field);
      AppendEscapedLines(field, out);
    } else {
      AppendField(piece.field, record, out);
    }
  }
}

void AppendJson(const ReadRecord& record, std::string& out) {
  out += "{\"topic\":";
  AppendJsonString(record.topic, out);
  out += ",\"partition\":";
  AppendNumber(record.partition, out);
  out += ",\"offset\":";
  AppendNumber(record.offset, out);
  out += ",\"timestamp_ms\":";
  AppendNumber(record.timestamp_ms, out);
  out += ',';
  AppendJsonBytes("key", record.key, out);
  out += ',';
  AppendJsonBytes("value", record.value, out);
  out += ",\"headers\":[";
  bool first = true;
  for (const HeaderView& header : record.headers) {
    out += first ? "{" : ",{";
    first = false;
    AppendJsonBytes("key", header.key, out);
    out += ',';
    AppendJsonBytes("value", header.value, out);
    out += '}';
  }
  out += "]}";
}

void AppendBase64(std::string_view bytes, std::string& out) {
  out += absl::Base64Escape(ToAbsl(bytes));
}

}  // namespace varve::cli
