// Reads JSON with nlohmann's event parser, which builds no tree and does not recurse.
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/value/value_writer.h"

namespace varve::internal {
namespace {

template <class... Pieces>
absl::Status NotJson(const Pieces&... pieces) {
  return MakeError(Reason::INVALID_VALUE, "not valid JSON: ", pieces...);
}

// The library writes "... while parsing value - CAUSE; last read: ...". Only the cause is kept,
// because the rest quotes the value.
std::string JsonErrorCause(const nlohmann::json::exception& error) {
  constexpr int kNumberOverflow = 406;
  if (error.id == kNumberOverflow) return "a number is too large";
  // check-allow(error-text): the library has one code for all errors of syntax
  std::string_view text = error.what();
  if (const size_t dash = text.find(" - "); dash != std::string_view::npos)
    text.remove_prefix(dash + 3);
  return EscapeText(text.substr(0, text.find(';')), 120);
}

// The names of the methods are those that nlohmann::json::sax_parse calls.
class JsonEvents {
 public:
  JsonEvents(ValueWriter& writer, size_t size) : writer_(writer), size_(size) {}

  bool null() { return Literal("null"); }
  bool boolean(bool value) { return Literal(value ? "true" : "false"); }
  // The library calls this only for numbers with a minus sign.
  bool number_integer(int64_t value) {
    return !writer_.writes() || Literal(value == 0 ? "-0" : StrCat(value));
  }
  bool number_unsigned(uint64_t value) { return !writer_.writes() || Literal(StrCat(value)); }
  bool number_float(double, const std::string& text) { return Literal(text); }
  bool string(const std::string& text) {
    writer_.String(text);
    return true;
  }
  bool key(const std::string& text) { return string(text); }
  static bool binary(const nlohmann::json::binary_t&) { return false; }  // JSON has none
  bool start_object(size_t) { return Open('{'); }
  bool start_array(size_t) { return Open('['); }
  bool end_object() { return end_array(); }
  bool end_array() {
    writer_.Close();
    return true;
  }
  // `read` counts the bytes that were read, and the end of the input as one more.
  bool parse_error(size_t read, const std::string&, const nlohmann::json::exception& error) {
    status_ = read > size_ ? NotJson("unexpected end after ", size_, " bytes")
                           : NotJson(JsonErrorCause(error), " at byte ", read - 1);
    return false;
  }

  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  bool Literal(std::string_view json) {
    writer_.Literal(json);
    return true;
  }
  bool Open(char bracket) {
    if (writer_.Open(bracket)) return true;
    status_ = NotJson("nested more than ", kMaxValueDepth, " levels deep");
    return false;
  }

  ValueWriter& writer_;
  const size_t size_;
  absl::Status status_;
};

}  // namespace

absl::Status ParseJsonValue(std::string_view bytes, ValueWriter& writer) {
  if (bytes.empty()) return NotJson("it is empty");
  // The library skips a byte order mark and stops at a NUL byte, but most consumers refuse both.
  if (bytes.starts_with("\xef\xbb\xbf")) return NotJson("it begins with a byte order mark");
  if (const size_t nul = bytes.find('\0'); nul != std::string_view::npos)
    return NotJson("a NUL byte at byte ", nul);
  JsonEvents events(writer, bytes.size());
  nlohmann::json::sax_parse(bytes.begin(), bytes.end(), &events);
  return events.status();
}

}  // namespace varve::internal
