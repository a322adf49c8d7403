#include "server/cluster/inert_settings.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

using Type = TopicSettingType;

constexpr size_t kMaxScalarSettingBytes = 64;
constexpr std::string_view kLongMax = "9223372036854775807";

// The defaults are Kafka's, except where that would misstate what varve does.
constexpr auto kInertSettings = std::to_array<InertSetting>({
    {"compression.gzip.level", Type::kInt, "-1", -1},
    {"compression.lz4.level", Type::kInt, "9", 1},
    {"compression.type", Type::kString, "producer"},
    {"compression.zstd.level", Type::kInt, "3", -131072},
    {"file.delete.delay.ms", Type::kLong, "60000"},
    {"flush.messages", Type::kLong, kLongMax, 1},
    {"flush.ms", Type::kLong, kLongMax},
    {"follower.replication.throttled.replicas", Type::kList, ""},
    {"index.interval.bytes", Type::kInt, "4096"},
    {"internal.segment.bytes", Type::kInt, ""},
    {"leader.replication.throttled.replicas", Type::kList, ""},
    {"local.retention.bytes", Type::kLong, "-2", -2},
    {"local.retention.ms", Type::kLong, "-2", -2},
    {"max.compaction.lag.ms", Type::kLong, kLongMax, 1},
    {"message.downconversion.enable", Type::kBoolean, ""},
    {"message.format.version", Type::kString, ""},
    {"message.timestamp.after.max.ms", Type::kLong, "3600000"},
    {"message.timestamp.before.max.ms", Type::kLong, kLongMax},
    {"message.timestamp.difference.max.ms", Type::kLong, ""},
    {"min.cleanable.dirty.ratio", Type::kDouble, "0.5"},
    {"preallocate", Type::kBoolean, "false"},
    {"remote.copy.lag.bytes", Type::kLong, "", -1},
    {"remote.copy.lag.ms", Type::kLong, "", -1},
    {"remote.log.copy.disable", Type::kBoolean, "false"},
    {"remote.log.delete.on.disable", Type::kBoolean, "false"},
    {"remote.storage.enable", Type::kBoolean, "false"},
    {"segment.index.bytes", Type::kInt, "10485760", 4},
    {"segment.jitter.ms", Type::kLong, "0"},
    {"unclean.leader.election.enable", Type::kBoolean, "false"},
});

constexpr auto kCompressionTypes =
    std::to_array<std::string_view>({"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"});

bool IsDigits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

bool IsReplicaList(std::string_view text) {
  const std::vector<std::string_view> items = SettingListItems(text);
  return text == "*" || std::all_of(items.begin(), items.end(), [](std::string_view item) {
           const size_t colon = item.find(':');
           return colon != std::string_view::npos && IsDigits(item.substr(0, colon)) &&
                  IsDigits(item.substr(colon + 1));
         });
}

// What the value should have been; empty when it is valid.
std::string ExpectedValue(const InertSetting& setting, std::string_view value) {
  if (setting.type == Type::kInt || setting.type == Type::kLong) {
    const int64_t most = setting.type == Type::kInt ? std::numeric_limits<int32_t>::max()
                                                    : std::numeric_limits<int64_t>::max();
    int64_t number = 0;
    const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), number);
    const bool parsed = error == std::errc() && end == value.data() + value.size();
    if (parsed && number >= setting.least && number <= most) return {};
    return StrCat("an integer from ", setting.least, " to ", most);
  }
  if (setting.type == Type::kBoolean) {
    const std::string word = absl::AsciiStrToLower(ToAbsl(value));
    return word == "true" || word == "false" ? "" : "true or false";
  }
  if (setting.type == Type::kDouble) {
    double ratio = 0;
    const bool parsed = absl::SimpleAtod(ToAbsl(value), &ratio);
    return parsed && ratio >= 0 && ratio <= 1 ? "" : "a number from 0 to 1";
  }
  if (setting.type == Type::kList)
    return IsReplicaList(value) ? "" : "* or a list of PARTITION:NODE";
  if (setting.name == "compression.type")
    return std::count(kCompressionTypes.begin(), kCompressionTypes.end(), value) == 1
               ? ""
               : "producer, uncompressed, gzip, snappy, lz4 or zstd";
  const bool version =
      !value.empty() && value.find_first_not_of("0123456789.-IV") == std::string_view::npos;
  return version ? "" : "a Kafka version such as 3.0-IV1";
}

}  // namespace

std::span<const InertSetting> InertSettings() { return kInertSettings; }

const InertSetting* FindInertSetting(std::string_view name) {
  const auto* at =
      std::find_if(kInertSettings.data(), kInertSettings.data() + kInertSettings.size(),
                   [&](const InertSetting& setting) { return setting.name == name; });
  return at == kInertSettings.data() + kInertSettings.size() ? nullptr : at;
}

absl::Status CheckInertSetting(const InertSetting& setting, std::string_view value) {
  const size_t most = setting.type == Type::kList ? kMaxTopicSettingBytes : kMaxScalarSettingBytes;
  if (value.size() > most)
    return MakeError(Reason::INVALID_CONFIG, "the value of ", setting.name, " has ", value.size(),
                     " bytes, more than ", most);
  if (const std::string expected = ExpectedValue(setting, value); !expected.empty())
    return MakeError(Reason::INVALID_CONFIG, setting.name, " ", QuotedSetting(value), " is not ",
                     expected);
  return absl::OkStatus();
}

std::vector<std::string_view> SettingListItems(std::string_view text) {
  std::vector<std::string_view> items;
  for (const absl::string_view item : absl::StrSplit(ToAbsl(text), ',', absl::SkipWhitespace()))
    items.push_back(ToStd(absl::StripAsciiWhitespace(item)));
  return items;
}

std::string QuotedSetting(std::string_view text) {
  constexpr size_t kShownBytes = 100;
  return StrCat("\"", absl::CHexEscape(ToAbsl(text.substr(0, kShownBytes))),
                text.size() > kShownBytes ? "...\"" : "\"");
}

}  // namespace varve::server
