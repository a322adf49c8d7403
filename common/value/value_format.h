// Checks record values as JSON or MessagePack, and shows them as text. All functions accept any
// bytes, take time linear in their size, and may be called from any thread.
#ifndef VARVE_COMMON_VALUE_VALUE_FORMAT_H_
#define VARVE_COMMON_VALUE_VALUE_FORMAT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace varve {

// The topic setting value.format stores these numbers.
enum class ValueFormat : int64_t { kJson = 1, kMsgpack = 2 };

// The most arrays and maps that may enclose each other in one value.
inline constexpr size_t kMaxValueDepth = 128;

// "json" or "msgpack", as in the topic setting.
std::optional<ValueFormat> ValueFormatNamed(std::string_view name);

// OK if `bytes` are exactly one well-formed value whose strings are UTF-8. Otherwise INVALID_VALUE
// with a message such as "not valid JSON: unexpected '}' at byte 7".
absl::Status CheckValue(ValueFormat format, std::string_view bytes);

enum class ValueLayout { kOneLine, kIndented };

// Returns the value as JSON text, or the error of CheckValue. Keys keep their order, and JSON's
// numbers keep their digits. Control and direction characters are written as escapes, so the text
// is safe on a terminal. docs/guides/message-formats.md shows how MessagePack's other types appear.
absl::StatusOr<std::string> RenderValue(ValueFormat format, std::string_view bytes,
                                        ValueLayout layout);

// The format of `bytes` if they hold an object, map or array. Text that begins as a JSON object or
// as an array of objects counts as JSON even if it is malformed.
std::optional<ValueFormat> GuessValueFormat(std::string_view bytes);

// Lines of 16 bytes with their position and their ASCII characters, without a final line end.
std::string HexDump(std::string_view bytes);

}  // namespace varve

#endif  // VARVE_COMMON_VALUE_VALUE_FORMAT_H_
