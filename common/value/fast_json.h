// Reads ordinary JSON with simdjson, which is many times faster than nlohmann's parser.
#ifndef VARVE_COMMON_VALUE_FAST_JSON_H_
#define VARVE_COMMON_VALUE_FAST_JSON_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "common/value/json_parser.h"

namespace varve::internal {

// simdjson reserves up to 21 times the size of its input, and knows a depth limit only roughly.
inline constexpr size_t kMaxFastJsonBytes = 1 << 20;
inline constexpr size_t kMaxFastJsonDepth = 64;

// Returns true if `bytes` are valid JSON, and then has given the events to `handler`, which may be
// null. False is no verdict, and comes without events: simdjson also refuses integers beyond 64
// bits and text beyond the limits above, and it does not say where an error is. `bytes` must have
// no NUL byte and no byte order mark. Thread-safe.
bool TryFastJson(std::string_view bytes, JsonHandler* handler);

// Returns `json`, which must be valid, without the white space between its tokens.
std::string MinifyJson(std::string_view json);

}  // namespace varve::internal

#endif  // VARVE_COMMON_VALUE_FAST_JSON_H_
