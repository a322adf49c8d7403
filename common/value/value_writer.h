// ValueWriter: receives a parser's events, limits their nesting, and writes them as JSON text.
#ifndef VARVE_COMMON_VALUE_VALUE_WRITER_H_
#define VARVE_COMMON_VALUE_VALUE_WRITER_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/value/value_format.h"

namespace varve::internal {

// Within a map, keys and values alternate. A key that is not a string is written as a string that
// holds its JSON text. Not thread-safe.
class ValueWriter {
 public:
  // With a null `out`, only the nesting is checked.
  ValueWriter(std::string* out, ValueLayout layout) : out_(out), layout_(layout) {}

  // Whether a parser needs to format its scalars.
  [[nodiscard]] bool writes() const { return out_ != nullptr; }

  // `bracket` is '{' or '['. Returns false if that would exceed kMaxValueDepth.
  [[nodiscard]] bool Open(char bracket);
  void Close();
  // `text` must be UTF-8.
  void String(std::string_view text);
  // A complete value that is not a string, as JSON text.
  void Literal(std::string_view json);

 private:
  struct Level {
    bool is_map = false;
    size_t items = 0;  // keys and values both count
  };
  void BeginValue(bool is_string);
  void EndValue();
  void BreakLine(size_t indent);
  [[nodiscard]] bool Indents() const;

  std::string* const out_;
  const ValueLayout layout_;
  std::vector<Level> levels_;
  // Of the outermost key that is not a string, while it is being written. Keys within it stay
  // unquoted, because each level of quoting would double the backslashes.
  size_t key_depth_ = 0;
  size_t key_begin_ = 0;
};

// Escapes the control and direction characters that JSON allows in a string, from the byte `from`
// on. That part must have no line breaks.
void EscapeForTerminal(std::string& json, size_t from = 0);

// The parsers. Their errors are those of CheckValue.
absl::Status ParseJsonValue(std::string_view bytes, ValueWriter& writer);
absl::Status ParseMsgpackValue(std::string_view bytes, ValueWriter& writer);

}  // namespace varve::internal

#endif  // VARVE_COMMON_VALUE_VALUE_WRITER_H_
