// The one rule for text files: they are UTF-8, and a byte order mark at the start is dropped.
#ifndef VARVE_COMMON_BASE_TEXT_FILE_H_
#define VARVE_COMMON_BASE_TEXT_FILE_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve {

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

inline std::string_view WithoutByteOrderMark(std::string_view text) {
  while (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  return text;
}

// Returns the text of a file, with its line ends as they are. INVALID_REQUEST begins with
// `line_prefix` and the number of the first line that is not text, and never quotes it.
inline absl::StatusOr<std::string> DecodeText(std::string bytes,
                                              std::string_view line_prefix = "line ") {
  bytes.erase(0, bytes.size() - WithoutByteOrderMark(bytes).size());
  size_t number = 0;
  for (const absl::string_view line : absl::StrSplit(bytes, '\n')) {
    ++number;
    if (line.find('\0') != absl::string_view::npos || !IsUtf8(ToStd(line)))
      return MakeError(Reason::INVALID_REQUEST, line_prefix, number,
                       ": the text is not UTF-8; save it as UTF-8, not as UTF-16 or Windows-1252");
  }
  return bytes;
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_TEXT_FILE_H_
