// Reads JSON text (RFC 8259) as a sequence of events.
#ifndef VARVE_COMMON_VALUE_JSON_PARSER_H_
#define VARVE_COMMON_VALUE_JSON_PARSER_H_

#include <string_view>

#include "absl/status/status.h"

namespace varve {

// Within an object, keys and values alternate, and a repeated key appears each time. A handler must
// not parse other JSON within these calls. Text is valid only during the call.
class JsonHandler {
 public:
  virtual ~JsonHandler() = default;

  // `bracket` is '{' or '['. A result of false stops the parser, which is how a handler limits the
  // depth. Each call that returns false is the last one.
  virtual bool Open(char bracket) = 0;
  virtual void Close() = 0;
  // `text` is UTF-8, without escapes.
  virtual bool String(std::string_view text) = 0;
  // A number with its own digits, or true, false or null.
  virtual bool Literal(std::string_view json) = 0;
};

// Returns INVALID_VALUE with the cause and the position of the first error, after the events that
// precede it. Returns OK if there is none, or if the handler has stopped the parser before it.
// Thread-safe.
absl::Status ParseJson(std::string_view bytes, JsonHandler& handler);

}  // namespace varve

#endif  // VARVE_COMMON_VALUE_JSON_PARSER_H_
