#include "server/object_storage/s3/aws_profile.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/base/text_file.h"

namespace varve::server {

std::string_view TrimFileText(std::string_view text) {
  return ToStd(absl::StripAsciiWhitespace(ToAbsl(WithoutByteOrderMark(text))));
}

absl::StatusOr<AwsProfile> ParseAwsProfile(std::string_view text, std::string_view name) {
  VARVE_ASSIGN_OR_RETURN(const std::string file, DecodeText(std::string(text)));
  const std::string lines = absl::StrReplaceAll(file, {{"\r\n", "\n"}, {"\r", "\n"}});
  AwsProfile profile;
  bool wanted = false;
  size_t number = 0;
  for (const absl::string_view raw : absl::StrSplit(lines, '\n')) {
    ++number;
    const std::string_view line = TrimFileText(ToStd(raw));
    if (line.empty() || line.starts_with('#') || line.starts_with(';')) continue;
    if (const size_t end = line.find(']'); line.starts_with('[') && end != std::string_view::npos) {
      std::string_view section = TrimFileText(line.substr(1, end - 1));
      if (section.starts_with("profile ")) section = TrimFileText(section.substr(8));
      wanted = section == name;
      continue;
    }
    if (!wanted) continue;
    const size_t equals = line.find('=');
    if (equals == std::string_view::npos)
      return MakeError(Reason::CONFIG_FILE_INVALID, "line ", number,
                       " is neither [profile] nor name = value");
    const std::string_view value = TrimFileText(line.substr(equals + 1));
    // A comment may follow the value.
    profile[absl::AsciiStrToLower(ToAbsl(TrimFileText(line.substr(0, equals))))] =
        value.substr(0, std::min(value.find(" #"), value.find(" ;")));
  }
  for (auto& [key, value] : profile) absl::StripAsciiWhitespace(&value);
  return profile;
}

absl::StatusOr<AwsProfile> ReadAwsProfile(FileSystem& files, const std::string& path,
                                          std::string_view name) {
  if (path.empty()) return AwsProfile();
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, size_t{4} << 20);
  if (absl::IsNotFound(text.status())) return AwsProfile();
  absl::StatusOr<AwsProfile> profile = text.ok() ? ParseAwsProfile(*text, name) : text.status();
  if (profile.ok()) return profile;
  return MakeError(Reason::CONFIG_FILE_INVALID, QuoteText(path),
                   " cannot be read: ", MessageOf(profile.status()));
}

}  // namespace varve::server
