// Reads MessagePack with msgpack-cxx's event parser, which allocates nothing for a claimed length.
// nlohmann's reader would refuse maps whose keys are not strings.
#define MSGPACK_NO_BOOST

#include <charconv>
#include <cmath>
#include <cstdint>
#include <msgpack/unpack.hpp>
#include <optional>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/time/time.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/value/value_writer.h"

namespace varve::internal {
namespace {

template <class... Pieces>
absl::Status NotMsgpack(const Pieces&... pieces) {
  return MakeError(Reason::INVALID_VALUE, "not valid MessagePack: ", pieces...);
}

uint64_t BigEndianNumber(std::string_view bytes) {
  uint64_t number = 0;
  for (const char c : bytes) number = number << 8 | static_cast<unsigned char>(c);
  return number;
}

// The data of extension type -1 in RFC 3339. Absent unless it is a time in the years 0 to 9999.
std::optional<std::string> TimestampText(std::string_view data) {
  if (data.size() != 4 && data.size() != 8 && data.size() != 12) return std::nullopt;
  const bool wide = data.size() == 12;
  const uint64_t last = BigEndianNumber(data.substr(wide ? 4 : 0));
  const uint64_t nanos = wide ? BigEndianNumber(data.substr(0, 4)) : last >> 34;
  const auto seconds = static_cast<int64_t>(wide ? last : last % (uint64_t{1} << 34));
  if (nanos > 999'999'999 || seconds < -62'167'219'200 || seconds > 253'402'300'799)
    return std::nullopt;
  return absl::FormatTime(nanos == 0 ? "%E4Y-%m-%dT%H:%M:%SZ" : "%E4Y-%m-%dT%H:%M:%E9SZ",
                          absl::FromUnixSeconds(seconds) + absl::Nanoseconds(nanos),
                          absl::UTCTimeZone());
}

// The names of the methods are those that msgpack::parse calls.
class MsgpackEvents : public msgpack::v2::null_visitor {
 public:
  explicit MsgpackEvents(ValueWriter& writer) : writer_(writer) {}

  bool visit_nil() { return Literal("null"); }
  bool visit_boolean(bool value) { return Literal(value ? "true" : "false"); }
  bool visit_positive_integer(uint64_t n) { return !writer_.writes() || Literal(StrCat(n)); }
  bool visit_negative_integer(int64_t n) { return !writer_.writes() || Literal(StrCat(n)); }
  bool visit_float32(float value) { return Float(value); }
  bool visit_float64(double value) { return Float(value); }
  bool visit_str(const char* data, uint32_t size) {
    const std::string_view text(data, size);
    if (!IsUtf8(text)) return Refuse(NotMsgpack("a string is not UTF-8"));
    writer_.String(text);
    return true;
  }
  bool visit_bin(const char* data, uint32_t size) {
    return !writer_.writes() ||
           Literal(StrCat(R"({"$binary":")", absl::Base64Escape({data, size}), "\"}"));
  }
  // The first byte is the extension's type.
  bool visit_ext(const char* data, uint32_t size) {
    if (!writer_.writes()) return true;
    const int type = static_cast<uint8_t>(*data) - (static_cast<uint8_t>(*data) > 127 ? 256 : 0);
    const std::string_view payload(data + 1, size - 1);
    if (const auto text = type == -1 ? TimestampText(payload) : std::nullopt)
      return Literal(StrCat(R"({"$timestamp":")", *text, "\"}"));
    return Literal(
        StrCat(R"({"$ext":)", type, R"(,"data":")", absl::Base64Escape(ToAbsl(payload)), "\"}"));
  }
  bool start_array(uint32_t) { return Open('['); }
  bool start_map(uint32_t) { return Open('{'); }
  bool end_map() { return end_array(); }
  bool end_array() {
    writer_.Close();
    return true;
  }
  void parse_error(size_t, size_t at) { Refuse(NotMsgpack("the unused type 0xc1 at byte ", at)); }

  // OK after a failed parse means that the input ended too early.
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  template <class Number>
  bool Float(Number value) {
    if (!writer_.writes()) return true;
    if (!std::isfinite(value)) {
      writer_.String(std::isnan(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity");
      return true;
    }
    char buffer[32];
    std::string text(buffer, std::to_chars(buffer, buffer + sizeof buffer, value).ptr);
    if (text.find_first_of(".e") == std::string::npos) text += ".0";
    return Literal(text);
  }
  bool Literal(std::string_view json) {
    writer_.Literal(json);
    return true;
  }
  bool Open(char bracket) {
    return writer_.Open(bracket) ||
           Refuse(NotMsgpack("nested more than ", kMaxValueDepth, " levels deep"));
  }
  bool Refuse(absl::Status why) {
    status_ = std::move(why);
    return false;
  }

  ValueWriter& writer_;
  absl::Status status_;
};

}  // namespace

absl::Status ParseMsgpackValue(std::string_view bytes, ValueWriter& writer) {
  if (bytes.empty()) return NotMsgpack("it is empty");
  MsgpackEvents events(writer);
  size_t end = 0;
  const bool parsed = msgpack::parse(bytes.data(), bytes.size(), end, events);
  VARVE_RETURN_IF_ERROR(events.status());
  if (!parsed) return NotMsgpack("unexpected end after ", bytes.size(), " bytes");
  if (end < bytes.size()) return NotMsgpack("more data follows the value at byte ", end);
  return absl::OkStatus();
}

}  // namespace varve::internal
