#include "common/credentials/password_file.h"

#include "common/base/error.h"

namespace varve {

absl::StatusOr<PasswordFile> ParsePasswordFile(std::string_view text) {
  constexpr size_t kMaxLineBytes = 1024;
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
  const bool more = text.find_first_not_of("\r\n \t", line.size()) != std::string_view::npos;
  if (line.empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "is empty",
                     more ? ": it must be on the first line" : "");
  if (line.find('\0') != std::string_view::npos || line.starts_with("\xff\xfe") ||
      line.starts_with("\xfe\xff"))
    return MakeError(Reason::CONFIG_FILE_INVALID, "is not UTF-8 text; it may be UTF-16");
  if (line.size() > kMaxLineBytes)
    return MakeError(Reason::CONFIG_FILE_INVALID, "has more than ", kMaxLineBytes, " bytes");
  return PasswordFile{std::string(line), more};
}

}  // namespace varve
