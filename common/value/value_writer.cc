#include "common/value/value_writer.h"

#include <algorithm>

#include "absl/strings/str_replace.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/value/json_string.h"

namespace varve::internal {
namespace {

// Deeper levels stay on one line, so that indentation cannot multiply a value's size.
constexpr size_t kMaxIndentedDepth = 12;

void AppendQuoted(std::string_view text, std::string& out) {
  const size_t begin = out.size();
  AppendJsonString(text, out);
  EscapeForTerminal(out, begin);
}

}  // namespace

void EscapeForTerminal(std::string& json, size_t from) {
  const std::string_view text = std::string_view(json).substr(from);
  unsigned char highest = 0;
  for (const char c : text) highest = std::max(highest, static_cast<unsigned char>(c));
  if (highest < 0x7f) return;
  // For the characters that remain, the escapes of EscapeText are also JSON's.
  json.replace(from, text.size(),
               EscapeText(absl::StrReplaceAll(ToAbsl(text), {{"\x7f", "\\u007f"}})));
}

bool ValueWriter::Open(char bracket) {
  if (levels_.size() == kMaxValueDepth) return false;
  if (writes()) {
    BeginValue(/*is_string=*/false);
    *out_ += bracket;
  }
  levels_.push_back({.is_map = bracket == '{'});
  return true;
}

void ValueWriter::Close() {
  const Level level = levels_.back();
  if (writes() && level.items > 0) BreakLine(levels_.size() - 1);
  levels_.pop_back();
  if (!writes()) return;
  *out_ += level.is_map ? '}' : ']';
  EndValue();
}

void ValueWriter::String(std::string_view text) {
  if (!writes()) return;
  BeginValue(/*is_string=*/true);
  AppendQuoted(text, *out_);
}

void ValueWriter::Literal(std::string_view json) {
  if (!writes()) return;
  BeginValue(/*is_string=*/false);
  *out_ += json;
  EndValue();
}

void ValueWriter::BeginValue(bool is_string) {
  if (levels_.empty()) return;
  Level& level = levels_.back();
  const size_t item = level.items++;
  if (level.is_map && item % 2 == 1) {
    *out_ += Indents() ? ": " : ":";
    return;
  }
  if (item > 0) *out_ += ',';
  BreakLine(levels_.size());
  if (level.is_map && !is_string && key_depth_ == 0) {
    key_depth_ = levels_.size();
    key_begin_ = out_->size();
  }
}

void ValueWriter::EndValue() {
  if (key_depth_ == 0 || key_depth_ != levels_.size()) return;
  key_depth_ = 0;
  const std::string key = out_->substr(key_begin_);
  out_->resize(key_begin_);
  AppendQuoted(key, *out_);
}

bool ValueWriter::Indents() const {
  return layout_ == ValueLayout::kIndented && key_depth_ == 0 &&
         levels_.size() <= kMaxIndentedDepth;
}

void ValueWriter::BreakLine(size_t indent) {
  if (Indents()) (*out_ += '\n').append(2 * indent, ' ');
}

}  // namespace varve::internal
