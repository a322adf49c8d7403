// Reads the JSON of RabbitMQ's definitions files and management requests. Errors are
// INVALID_REQUEST. All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_JSON_INPUT_H_
#define VARVE_COMMON_DEFINITIONS_JSON_INPUT_H_

#include <nlohmann/json.hpp>

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/text_file.h"

namespace varve::definitions {

using Json = nlohmann::json;

inline constexpr size_t kMaxJsonDepth = 24;
// The values of a request, or of one entry of a definitions file.
inline constexpr size_t kMaxJsonValues = 10'000;

// Receives an element of an array that is a member of the outermost object.
using EntryHandler = std::function<absl::Status(const std::string& member, const Json& entry)>;
// Parses a text that holds one object. With a handler, the object's arrays come back empty, so the
// memory that parsing takes does not grow with them.
absl::StatusOr<Json> ParseJsonObject(std::string_view text, const EntryHandler& handler = {});

// An upper estimate of the memory that `text` takes together with the messages made from it.
size_t MemoryOfParsing(std::string_view text);

// Writes one line. Bytes that are not UTF-8 become U+FFFD.
std::string Dump(const Json& json);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_JSON_INPUT_H_
