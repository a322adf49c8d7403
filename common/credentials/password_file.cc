#include "common/credentials/password_file.h"

#include "common/base/error.h"
#include "common/base/text_file.h"

namespace varve {

absl::StatusOr<PasswordFile> ParsePasswordFile(std::string_view bytes) {
  constexpr size_t kMaxLineBytes = 1024;
  const absl::StatusOr<std::string> file = DecodeText(std::string(bytes));
  if (!file.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, "cannot be read: ", MessageOf(file.status()));
  const std::string_view text = *file;
  const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
  const bool more = text.find_first_not_of("\r\n \t", line.size()) != std::string_view::npos;
  if (line.empty())
    return MakeError(Reason::CONFIG_FILE_INVALID, "is empty",
                     more ? ": it must be on the first line" : "");
  if (line.size() > kMaxLineBytes)
    return MakeError(Reason::CONFIG_FILE_INVALID, "has more than ", kMaxLineBytes, " bytes");
  return PasswordFile{std::string(line), more};
}

}  // namespace varve
