#include "common/base/text.h"

#include "absl/strings/str_cat.h"

namespace varve {
namespace {

// The size of the well-formed character that `text` begins with; 0 when there is none.
size_t FirstCharacterBytes(std::string_view text) {
  Utf8Checker checker;
  for (size_t size = 1; size <= 4 && size <= text.size(); ++size) {
    checker.Add(text.substr(size - 1, 1));
    if (checker.ok()) return size;
  }
  return 0;
}

// `character` must be one well-formed character.
uint32_t CodePointOf(std::string_view character) {
  uint32_t code = static_cast<uint8_t>(character.front());
  if (character.size() > 1) code &= 0x7fu >> character.size();
  for (const char byte : character.substr(1)) code = code << 6 | (static_cast<uint8_t>(byte) & 63u);
  return code;
}

bool ControlsDisplay(uint32_t code) {
  return (code >= 0x80 && code <= 0x9f) ||      // C1 controls
         code == 0x061c ||                      // Arabic letter mark
         code == 0x200e || code == 0x200f ||    // direction marks
         (code >= 0x2028 && code <= 0x202e) ||  // line separators, embeddings and overrides
         (code >= 0x2066 && code <= 0x2069) ||  // isolates
         code == 0xfeff;                        // byte order mark
}

std::string ByteEscape(uint32_t byte) {
  return absl::StrCat("\\x", absl::Hex(byte, absl::kZeroPad2));
}

std::string EscapeCharacter(std::string_view character) {
  const uint32_t code = CodePointOf(character);
  if (code == '\n') return "\\n";
  if (code == '\r') return "\\r";
  if (code == '\t') return "\\t";
  if (code < 0x20 || code == 0x7f) return ByteEscape(code);
  if (ControlsDisplay(code)) return absl::StrCat("\\u", absl::Hex(code, absl::kZeroPad4));
  return std::string(character);
}

}  // namespace

void Utf8Checker::Add(std::string_view chunk) {
  for (const char c : chunk) {
    const auto byte = static_cast<uint8_t>(c);
    if (byte >= 0x80 || missing_ != 0) AddByte(byte);
  }
}

// The ranges are those of RFC 3629, section 4.
void Utf8Checker::AddByte(uint8_t byte) {
  if (missing_ != 0) {
    failed_ = failed_ || byte < lowest_ || byte > highest_;
    --missing_;
    lowest_ = 0x80;
    highest_ = 0xbf;
    return;
  }
  failed_ = failed_ || byte < 0xc2 || byte > 0xf4;
  missing_ = byte >= 0xf0 ? 3 : byte >= 0xe0 ? 2 : 1;
  lowest_ = byte == 0xe0 ? 0xa0 : byte == 0xf0 ? 0x90 : 0x80;
  highest_ = byte == 0xed ? 0x9f : byte == 0xf4 ? 0x8f : 0xbf;
}

bool IsUtf8(std::string_view bytes) {
  Utf8Checker checker;
  checker.Add(bytes);
  return checker.ok();
}

std::string ToValidUtf8(std::string_view bytes, size_t max_bytes) {
  constexpr std::string_view kReplacement = "\xef\xbf\xbd";
  std::string out;
  while (!bytes.empty()) {
    const size_t size = FirstCharacterBytes(bytes);
    const std::string_view next = size == 0 ? kReplacement : bytes.substr(0, size);
    if (next.size() > max_bytes - out.size()) break;
    out += next;
    bytes.remove_prefix(size == 0 ? 1 : size);
  }
  return out;
}

std::string EscapeText(std::string_view bytes, size_t max_bytes) {
  std::string out;
  while (!bytes.empty()) {
    if (const char c = bytes.front(); c >= ' ' && c <= '~' && out.size() < max_bytes) {
      out += c;
      bytes.remove_prefix(1);
      continue;
    }
    const size_t size = FirstCharacterBytes(bytes);
    const std::string next = size == 0 ? ByteEscape(static_cast<uint8_t>(bytes.front()))
                                       : EscapeCharacter(bytes.substr(0, size));
    if (next.size() > max_bytes - out.size()) return out + "...";
    out += next;
    bytes.remove_prefix(size == 0 ? 1 : size);
  }
  return out;
}

std::string QuoteText(std::string_view bytes, size_t max_bytes) {
  return '"' + EscapeText(bytes, max_bytes) + '"';
}

}  // namespace varve
