#include "server/cluster/topic_settings.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

// Closed segments alone are compacted, and a start may have to fold all of it.
constexpr uint64_t kInternalSegmentBytes = 16 * limits::kMiB;
constexpr int64_t kSecondMs = 1000;
constexpr int64_t kLargest = std::numeric_limits<int64_t>::max();
constexpr int64_t kTenYearsMs = int64_t{10} * 366 * 24 * 3600 * kSecondMs;

constexpr int64_t kDayMs = 24 * 3600 * kSecondMs;

// By CleanupPolicy.
constexpr auto kPolicies = std::to_array<std::string_view>({"delete", "compact", "compact,delete"});

constexpr auto kRows = std::to_array<TopicSettingRow>({
    {"cleanup.policy", 0, 0, 2, false, kPolicies},
    {"delete.retention.ms", kDayMs, 0, kTenYearsMs, false},
    {"max.batch.bytes", int64_t{limits::kDefaultBatchBytes}, int64_t{limits::kKiB},
     int64_t{limits::kMaxBatchBytes}, false},
    {"min.compaction.lag.ms", 0, 0, kTenYearsMs, false},
    {"retention.bytes", kUnlimited, 1, kLargest, true},
    {"retention.ms", kUnlimited, kSecondMs, kTenYearsMs, true},
    {"segment.bytes", int64_t{limits::kDefaultSegmentBytes}, int64_t{limits::kMinSegmentBytes},
     int64_t{limits::kMaxSegmentBytes}, false},
    {"segment.ms", kUnlimited, kSecondMs, kTenYearsMs, true},
});

// The settings that are kept as they are given; null for the two that are not.
std::optional<int64_t> TopicConfig::*FieldOf(std::string_view name) {
  if (name == "cleanup.policy") return &TopicConfig::cleanup_policy;
  if (name == "delete.retention.ms") return &TopicConfig::delete_retention_ms;
  if (name == "min.compaction.lag.ms") return &TopicConfig::min_compaction_lag_ms;
  if (name == "retention.bytes") return &TopicConfig::retention_bytes;
  if (name == "retention.ms") return &TopicConfig::retention_ms;
  if (name == "segment.ms") return &TopicConfig::segment_ms;
  return nullptr;
}

std::optional<int64_t> Get(std::string_view name, const TopicConfig& config) {
  if (const auto field = FieldOf(name)) return config.*field;
  const uint64_t value = name == "max.batch.bytes" ? config.max_batch_bytes : config.segment_bytes;
  if (value == 0) return std::nullopt;
  return static_cast<int64_t>(value);
}

void Put(std::string_view name, std::optional<int64_t> value, TopicConfig* config) {
  if (const auto field = FieldOf(name)) {
    config->*field = value;
  } else if (name == "max.batch.bytes") {
    config->max_batch_bytes = static_cast<uint32_t>(value.value_or(0));
  } else {
    config->segment_bytes = static_cast<uint64_t>(value.value_or(0));
  }
}

const TopicSettingRow* FindRow(std::string_view name) {
  const auto at = std::find_if(kRows.begin(), kRows.end(),
                               [&](const TopicSettingRow& row) { return row.name == name; });
  return at == kRows.end() ? nullptr : &*at;
}

absl::Status Unknown(std::string_view name) {
  std::string known;
  for (const TopicSettingRow& row : kRows) known += StrCat(known.empty() ? "" : ", ", row.name);
  return MakeError(Reason::INVALID_CONFIG, "there is no topic setting \"", name, "\"; there are ",
                   known);
}

absl::Status CheckRange(const TopicSettingRow& row, int64_t value) {
  if (value == kUnlimited && row.may_be_unlimited) return absl::OkStatus();
  if (value >= row.least && value <= row.most) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, row.name, " ", value, " is outside ", row.least, " to ",
                   row.most, row.may_be_unlimited ? ", and not -1 (no limit)" : "");
}

absl::StatusOr<int64_t> ValueOf(const TopicSettingRow& row, std::string_view text) {
  if (!row.words.empty()) {
    if (text == "delete,compact") text = "compact,delete";
    const auto word = std::find(row.words.begin(), row.words.end(), text);
    if (word != row.words.end()) return row.least + (word - row.words.begin());
    std::string known;
    for (const std::string_view each : row.words)
      known += StrCat(known.empty() ? "\"" : "\", \"", each);
    return MakeError(Reason::INVALID_CONFIG, row.name, " \"", text, "\" is none of ", known, "\"");
  }
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size())
    return MakeError(Reason::INVALID_CONFIG, row.name, " \"", text, "\" is not an integer");
  return number;
}

}  // namespace

std::string SettingText(const TopicSettingRow& row, int64_t value) {
  if (row.words.empty()) return StrCat(value);
  return std::string(row.words[static_cast<size_t>(value - row.least)]);
}

CleanupPolicy PolicyIn(const TopicConfig& config) {
  return static_cast<CleanupPolicy>(EffectiveSetting("cleanup.policy", config));
}

bool IsCompacted(const TopicConfig& config) { return PolicyIn(config) != CleanupPolicy::kDelete; }

TopicConfig InternalConfig() {
  TopicConfig config;
  config.cleanup_policy = static_cast<int64_t>(CleanupPolicy::kCompact);
  config.delete_retention_ms = 0;
  config.segment_bytes = kInternalSegmentBytes;
  return config;
}

std::span<const TopicSettingRow> TopicSettingRows() { return kRows; }

absl::Status SetTopicSetting(std::string_view name, std::string_view value, TopicConfig* config) {
  const TopicSettingRow* row = FindRow(name);
  if (row == nullptr) return Unknown(name);
  VARVE_ASSIGN_OR_RETURN(const int64_t number, ValueOf(*row, value));
  VARVE_RETURN_IF_ERROR(CheckRange(*row, number));
  Put(name, number, config);
  return absl::OkStatus();
}

absl::Status UnsetTopicSetting(std::string_view name, TopicConfig* config) {
  if (FindRow(name) == nullptr) return Unknown(name);
  Put(name, std::nullopt, config);
  return absl::OkStatus();
}

absl::Status CheckTopicConfig(const TopicConfig& config) {
  for (const TopicSettingRow& row : kRows) {
    if (const auto value = Get(row.name, config)) {
      VARVE_RETURN_IF_ERROR(CheckRange(row, *value));
    }
  }
  return absl::OkStatus();
}

int64_t EffectiveSetting(std::string_view name, const TopicConfig& config) {
  const TopicSettingRow* row = FindRow(name);
  VARVE_CHECK(row != nullptr, "no topic setting ", name);
  return Get(name, config).value_or(row->default_value);
}

std::vector<TopicSetting> DescribeTopicConfig(const TopicConfig& config) {
  std::vector<TopicSetting> out;
  out.reserve(kRows.size());
  for (const TopicSettingRow& row : kRows) {
    const auto value = Get(row.name, config);
    out.push_back(
        {std::string(row.name), SettingText(row, value.value_or(row.default_value)), !value});
  }
  return out;
}

}  // namespace varve::server
