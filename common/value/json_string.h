// Writes text as a JSON string. Both functions are thread-safe.
#ifndef VARVE_COMMON_VALUE_JSON_STRING_H_
#define VARVE_COMMON_VALUE_JSON_STRING_H_

#include <string>
#include <string_view>

namespace varve {

// Whether a JSON string can hold `bytes`. It equals IsUtf8, and is far faster for long text.
bool FitsJsonString(std::string_view bytes);

// Appends `text`, which must be UTF-8, in double quotes. Only the characters that JSON forbids in a
// string are escaped.
void AppendJsonString(std::string_view text, std::string& out);

}  // namespace varve

#endif  // VARVE_COMMON_VALUE_JSON_STRING_H_
