// Parses and checks the value of one setting. settings.h declares these functions.
#include <algorithm>
#include <optional>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/units.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

bool IsChoice(std::string_view choices, std::string_view text) {
  while (!choices.empty()) {
    const size_t bar = choices.find('|');
    if (choices.substr(0, bar) == text) return true;
    if (bar == std::string_view::npos) return false;
    choices.remove_prefix(bar + 1);
  }
  return false;
}

std::optional<int64_t> AsSigned(std::optional<uint64_t> number) {
  if (!number || *number > uint64_t{INT64_MAX}) return std::nullopt;
  return static_cast<int64_t>(*number);
}

std::optional<int64_t> ParseNumber(const Setting& setting, std::string_view text) {
  switch (setting.type) {
    case SettingType::kBytes:
      return AsSigned(units::ParseBytes(text));
    case SettingType::kDuration:
      return units::ParseDuration(text);
    case SettingType::kCount:
      return AsSigned(units::ParseCount(text));
    case SettingType::kFlag:
      if (text == "true") return 1;
      if (text == "false") return 0;
      return std::nullopt;
    default:
      return 0;
  }
}

// Drops what cannot be part of the value: blanks around it, such as the CR of an environment file,
// and the case of a keyword. A path may hold anything.
std::string CanonicalText(const Setting& setting, std::string_view text) {
  if (setting.type == SettingType::kPath) return std::string(text);
  std::string value(absl::StripAsciiWhitespace(ToAbsl(text)));
  if (setting.type == SettingType::kFlag || setting.type == SettingType::kChoice)
    absl::AsciiStrToLower(&value);
  // The command line prints a cluster's id without dashes, and the log with them.
  if (setting.key == "cluster_id" && value.size() == 32 &&
      std::ranges::all_of(value, absl::ascii_isxdigit))
    for (const size_t dash : {8u, 13u, 18u, 23u}) value.insert(dash, 1, '-');
  return value;
}

absl::Status CheckNodes(std::string_view text) {
  if (text.ends_with(',')) text.remove_suffix(1);
  std::set<uint64_t> nodes;
  for (const absl::string_view piece : absl::StrSplit(ToAbsl(text), ',')) {
    const std::string_view item = ToStd(absl::StripAsciiWhitespace(piece));
    const size_t at = item.find('@');
    const uint64_t node = units::ParseCount(item.substr(0, at)).value_or(0);
    if (at == std::string_view::npos || node == 0 || node > UINT32_MAX)
      return MakeError(Reason::CONFIG_FILE_INVALID, "\"", item, "\" does not name a broker");
    if (!nodes.insert(node).second)
      return MakeError(Reason::CONFIG_FILE_INVALID, "node ", node, " is named twice");
    if (const absl::Status address = CheckAdvertisedAddress(item.substr(at + 1)); !address.ok())
      return AddContext(address, StrCat("the address of node ", node));
  }
  return absl::OkStatus();
}

// The error's text is the cause alone.
absl::Status CheckForm(const Setting& setting, std::string_view text) {
  // YAML takes these for ordinary characters, so they would become part of the value.
  for (const std::string_view quote : {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019"})
    if (text.starts_with(quote))
      return MakeError(Reason::CONFIG_FILE_INVALID, "it begins with a typographic quote");
  if (text.starts_with("\u00a0") || text.ends_with("\u00a0"))
    return MakeError(Reason::CONFIG_FILE_INVALID, "it has a no-break space at one end");
  if (text.empty()) return absl::OkStatus();
  if (setting.type == SettingType::kAdvertised) return CheckAdvertisedAddress(text);
  if (setting.type == SettingType::kNodes) return CheckNodes(text);
  return absl::OkStatus();
}

bool HasRange(const Setting& setting) { return setting.max > setting.min; }

bool HasControlCharacter(std::string_view text) {
  return std::any_of(text.begin(), text.end(),
                     [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7f; });
}

}  // namespace

std::string DescribeAllowed(const Setting& setting) {
  switch (setting.type) {
    case SettingType::kText:
      return "a text";
    case SettingType::kList:
      return "a list of texts, in YAML or separated by commas";
    case SettingType::kPath:
      return "a path";
    case SettingType::kAddress:
      return "host:port, such as 127.0.0.1:9640 or [::1]:9640";
    case SettingType::kAdvertised:
      return "host:port that others can dial, such as db1.example.com:9640";
    case SettingType::kNodes:
      return "NODE@HOST:PORT for each broker, such as 1@db1:9641, 2@db2:9641, 3@db3:9641";
    case SettingType::kFlag:
      return "true or false";
    case SettingType::kCount:
      return StrCat("a number from ", setting.min, " to ", setting.max);
    case SettingType::kBytes:
      return StrCat("a size from ", units::FormatBytes(setting.min), " to ",
                    units::FormatBytes(setting.max), ", such as ",
                    units::FormatBytes(std::min<int64_t>(setting.max, 64 << 20)));
    case SettingType::kDuration:
      return StrCat("a duration from ", units::FormatDuration(setting.min), " to ",
                    units::FormatDuration(setting.max), ", such as 5s or 500ms");
    case SettingType::kChoice: {
      std::string list(setting.choices);
      for (size_t at = 0; (at = list.find('|', at)) != std::string::npos;)
        list.replace(at, 1, ", ");
      return StrCat("one of ", list);
    }
  }
  return "";
}

absl::StatusOr<SettingValue> ParseSetting(const Setting& setting, std::string_view given) {
  const std::string text = CanonicalText(setting, given);
  const auto refuse = [&] {
    return MakeError(Reason::CONFIG_FILE_INVALID, setting.key, " is \"", text, "\", allowed is ",
                     DescribeAllowed(setting));
  };
  if (text.size() > 4096 || HasControlCharacter(text))
    return MakeError(Reason::CONFIG_FILE_INVALID, setting.key,
                     " is longer than 4096 bytes or holds control characters, such as a line end");
  if (const absl::Status form = CheckForm(setting, text); !form.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, MessageOf(refuse()), "; ", MessageOf(form));
  if (setting.type == SettingType::kBytes && text.empty() && setting.initial.empty())
    return SettingValue{};
  const std::optional<int64_t> number = ParseNumber(setting, text);
  if (!number) return refuse();
  if (HasRange(setting) && (*number < setting.min || *number > setting.max)) return refuse();
  const bool unset =
      (text.empty() && setting.initial.empty()) || (setting.may_be_off && text == "off");
  if (setting.type == SettingType::kChoice && !unset && !IsChoice(setting.choices, text))
    return refuse();
  if (setting.type == SettingType::kAddress && !unset && !ParseHostPort(text).ok()) return refuse();
  if (setting.required && text.empty()) return refuse();
  return SettingValue{text, *number};
}

}  // namespace varve::server
