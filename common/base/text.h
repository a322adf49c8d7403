// Text that users supply: checking that it is UTF-8, and showing it safely.
#ifndef VARVE_COMMON_BASE_TEXT_H_
#define VARVE_COMMON_BASE_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace varve {

// Whether `bytes` are well-formed UTF-8 (RFC 3629): no overlong forms, no surrogates, nothing above
// U+10FFFF. This is what protobuf requires of a string field.
bool IsUtf8(std::string_view bytes);

// IsUtf8 for bytes that arrive in chunks. Not thread-safe.
class Utf8Checker {
 public:
  void Add(std::string_view chunk);
  // Whether all chunks so far are UTF-8 and end with a whole character.
  [[nodiscard]] bool ok() const { return !failed_ && missing_ == 0; }

 private:
  void AddByte(uint8_t byte);

  uint8_t missing_ = 0;    // continuation bytes of the current character
  uint8_t lowest_ = 0x80;  // the range of the next continuation byte
  uint8_t highest_ = 0xbf;
  bool failed_ = false;
};

// Replaces each byte that is not part of a well-formed character by U+FFFD. The result has at most
// `max_bytes` and ends with a whole character.
std::string ToValidUtf8(std::string_view bytes, size_t max_bytes = std::string::npos);

// Returns one line of UTF-8 that a terminal, log or header shows as text. Line ends and tabs become
// \n, \r and \t; other ASCII control characters and bytes that are not UTF-8 become \xNN; C1
// controls, line separators, direction controls and the byte order mark become \uNNNN. Backslashes
// stay, so escaping twice changes nothing. A result of more than `max_bytes` is cut to that size
// and followed by "...".
std::string EscapeText(std::string_view bytes, size_t max_bytes = std::string::npos);

// EscapeText in double quotes, for a name in a message.
std::string QuoteText(std::string_view bytes, size_t max_bytes = 256);

}  // namespace varve

#endif  // VARVE_COMMON_BASE_TEXT_H_
