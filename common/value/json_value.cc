// Reads JSON. What simdjson does not accept goes to nlohmann's event parser, which has the last
// word and explains errors. It builds no tree and does not recurse.
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/value/fast_json.h"
#include "common/value/json_parser.h"
#include "common/value/value_writer.h"

namespace varve {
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
  JsonEvents(JsonHandler& handler, size_t size) : handler_(handler), size_(size) {}

  bool null() { return handler_.Literal("null"); }
  bool boolean(bool value) { return handler_.Literal(value ? "true" : "false"); }
  // The library calls this only for numbers with a minus sign.
  bool number_integer(int64_t value) { return handler_.Literal(value == 0 ? "-0" : StrCat(value)); }
  bool number_unsigned(uint64_t value) { return handler_.Literal(StrCat(value)); }
  bool number_float(double, const std::string& text) { return handler_.Literal(text); }
  bool string(const std::string& text) { return handler_.String(text); }
  bool key(const std::string& text) { return string(text); }
  static bool binary(const nlohmann::json::binary_t&) { return false; }  // JSON has none
  bool start_object(size_t) { return handler_.Open('{'); }
  bool start_array(size_t) { return handler_.Open('['); }
  bool end_object() { return end_array(); }
  bool end_array() {
    handler_.Close();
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
  JsonHandler& handler_;
  const size_t size_;
  absl::Status status_;
};

class WritingHandler final : public JsonHandler {
 public:
  explicit WritingHandler(internal::ValueWriter& writer) : writer_(writer) {}

  bool Open(char bracket) override {
    too_deep_ = !writer_.Open(bracket);
    return !too_deep_;
  }
  void Close() override { writer_.Close(); }
  bool String(std::string_view text) override {
    writer_.String(text);
    return true;
  }
  bool Literal(std::string_view json) override {
    writer_.Literal(json);
    return true;
  }

  [[nodiscard]] bool too_deep() const { return too_deep_; }

 private:
  internal::ValueWriter& writer_;
  bool too_deep_ = false;
};

// Without `needs_events`, `handler` gets them only if they are needed to limit the depth.
absl::Status ReadJson(std::string_view bytes, JsonHandler& handler, bool needs_events) {
  static_assert(internal::kMaxFastJsonDepth < kMaxValueDepth);
  if (bytes.empty()) return NotJson("it is empty");
  // The libraries skip a byte order mark or stop at a NUL byte, but most consumers refuse both.
  if (bytes.starts_with("\xef\xbb\xbf")) return NotJson("it begins with a byte order mark");
  if (const size_t nul = bytes.find('\0'); nul != std::string_view::npos)
    return NotJson("a NUL byte at byte ", nul);
  if (internal::TryFastJson(bytes, needs_events ? &handler : nullptr)) return absl::OkStatus();
  JsonEvents events(handler, bytes.size());
  nlohmann::json::sax_parse(bytes.begin(), bytes.end(), &events);
  return events.status();
}

}  // namespace

absl::Status ParseJson(std::string_view bytes, JsonHandler& handler) {
  return ReadJson(bytes, handler, /*needs_events=*/true);
}

absl::Status internal::ParseJsonValue(std::string_view bytes, ValueWriter& writer) {
  WritingHandler handler(writer);
  VARVE_RETURN_IF_ERROR(ReadJson(bytes, handler, writer.writes()));
  if (handler.too_deep()) return NotJson("nested more than ", kMaxValueDepth, " levels deep");
  return absl::OkStatus();
}

}  // namespace varve
