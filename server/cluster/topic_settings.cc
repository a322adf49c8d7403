#include "server/cluster/topic_settings.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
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
constexpr auto kTimestampTypes = std::to_array<std::string_view>({"CreateTime", "LogAppendTime"});
// By ValueFormat, after "none".
constexpr auto kValueFormats = std::to_array<std::string_view>({"none", "json", "msgpack"});

// Two names of one setting.
constexpr std::string_view kBatchLimit = "max.batch.bytes";
constexpr std::string_view kKafkaBatchLimit = "max.message.bytes";

constexpr auto kRows = std::to_array<TopicSettingRow>({
    {"cleanup.policy", 0, 0, 2, false, kPolicies},
    {"delete.retention.ms", kDayMs, 0, kTenYearsMs, false},
    {"max.batch.bytes", int64_t{limits::kDefaultBatchBytes}, int64_t{limits::kKiB},
     int64_t{limits::kMaxBatchBytes}, false},
    {"max.message.bytes", int64_t{limits::kDefaultBatchBytes}, 1, int64_t{limits::kMaxBatchBytes},
     false},
    {"message.timestamp.type", 0, 0, 1, false, kTimestampTypes},
    {"min.compaction.lag.ms", 0, 0, kTenYearsMs, false},
    {"min.insync.replicas", 1, 1, std::numeric_limits<int16_t>::max(), false},
    {"retention.bytes", kUnlimited, 1, kLargest, true},
    {"retention.ms", kUnlimited, kSecondMs, kTenYearsMs, true},
    {"segment.bytes", int64_t{limits::kDefaultSegmentBytes}, int64_t{limits::kMinSegmentBytes},
     int64_t{limits::kMaxSegmentBytes}, false},
    {"segment.ms", kUnlimited, kSecondMs, kTenYearsMs, true},
    {"value.format", 0, 0, 2, false, kValueFormats},
});

// The settings that are kept as they are given; null for those that are not.
std::optional<int64_t> TopicConfig::*FieldOf(std::string_view name) {
  if (name == "cleanup.policy") return &TopicConfig::cleanup_policy;
  if (name == "delete.retention.ms") return &TopicConfig::delete_retention_ms;
  if (name == "min.compaction.lag.ms") return &TopicConfig::min_compaction_lag_ms;
  if (name == "message.timestamp.type") return &TopicConfig::timestamp_type;
  if (name == "min.insync.replicas") return &TopicConfig::min_insync_replicas;
  if (name == "retention.bytes") return &TopicConfig::retention_bytes;
  if (name == "retention.ms") return &TopicConfig::retention_ms;
  if (name == "segment.ms") return &TopicConfig::segment_ms;
  if (name == "value.format") return &TopicConfig::value_format;
  return nullptr;
}

bool IsBatchLimit(std::string_view name) { return name == kBatchLimit || name == kKafkaBatchLimit; }

std::optional<int64_t> Get(std::string_view name, const TopicConfig& config) {
  if (const auto field = FieldOf(name)) return config.*field;
  const uint64_t value = IsBatchLimit(name) ? config.max_batch_bytes : config.segment_bytes;
  if (value == 0) return std::nullopt;
  return static_cast<int64_t>(value);
}

void Put(std::string_view name, std::optional<int64_t> value, TopicConfig* config) {
  config->texts.erase(std::string(name));
  if (const auto field = FieldOf(name)) {
    config->*field = value;
  } else if (IsBatchLimit(name)) {
    config->texts.erase(std::string(kKafkaBatchLimit));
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
  return MakeError(Reason::INVALID_CONFIG, "there is no topic setting ", QuotedSetting(name),
                   "; there are ", known, ", and Kafka's other topic settings");
}

absl::Status CheckRange(const TopicSettingRow& row, int64_t value) {
  if (value == kUnlimited && row.may_be_unlimited) return absl::OkStatus();
  if (value >= row.least && value <= row.most) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, row.name, " ", value, " is outside ", row.least, " to ",
                   row.most, row.may_be_unlimited ? ", and not -1 (no limit)" : "");
}

absl::StatusOr<int64_t> ValueOf(const TopicSettingRow& row, std::string_view text) {
  if (!row.words.empty()) {
    const std::vector<std::string_view> items = SettingListItems(text);
    if (std::set(items.begin(), items.end()) == std::set<std::string_view>{"compact", "delete"})
      text = "compact,delete";
    const auto word = std::find(row.words.begin(), row.words.end(), text);
    if (word != row.words.end()) return row.least + (word - row.words.begin());
    std::string known;
    for (const std::string_view each : row.words)
      known += StrCat(known.empty() ? "\"" : "\", \"", each);
    return MakeError(Reason::INVALID_CONFIG, row.name, " ", QuotedSetting(text), " is not one of ",
                     known, "\"");
  }
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size())
    return MakeError(Reason::INVALID_CONFIG, row.name, " ", QuotedSetting(text),
                     " is not an integer");
  return number;
}

// The value that acts in place of `given`. A time beyond ten years means "forever" in every
// interface. Raising a small value never loses data. Lowering a batch limit would refuse batches
// that the topic promised to take, so that is an error instead.
int64_t Clamped(const TopicSettingRow& row, int64_t given, bool kafka_ranges) {
  if (row.most == kTenYearsMs && given > row.most)
    return row.may_be_unlimited ? kUnlimited : row.most;
  if (!kafka_ranges || given < 0 || row.name == "min.insync.replicas" || row.name == kBatchLimit)
    return given;
  return std::max(given, row.least);
}

// A clamped time keeps its text, because tools wait until they read back what they have set. It
// differs from the time that acts by at most a second, or only after ten years.
TopicSetting DescribeRow(const TopicSettingRow& row, const TopicConfig& config) {
  const auto given = config.texts.find(row.name);
  if (given != config.texts.end() && row.most == kTenYearsMs) return {given->first, given->second};
  const auto value = Get(row.name, config);
  return {std::string(row.name), SettingText(row, value.value_or(row.default_value)), !value};
}

// The value that acts for a setting that is stored as `text`.
std::string EnforcedText(std::string_view name, const std::string& text,
                         const TopicConfig& config) {
  constexpr int64_t kMaxLz4Level = 12;
  const std::optional<int64_t> given = StoredInteger(name, config);
  if (!given) return text;
  if (name == "compression.zstd.level") return StrCat(std::min<int64_t>(*given, kMaxZstdLevel));
  if (name == "compression.lz4.level") return StrCat(std::min(*given, kMaxLz4Level));
  if (name == "internal.segment.bytes") return StrCat(SegmentBytesOfTopic(config));
  if (name == "max.compaction.lag.ms")
    return StrCat(std::max(*given, EffectiveSetting("min.compaction.lag.ms", config)));
  return text;
}

std::vector<TopicSetting> SortedByName(std::vector<TopicSetting> settings) {
  std::sort(settings.begin(), settings.end(),
            [](const TopicSetting& a, const TopicSetting& b) { return a.name < b.name; });
  return settings;
}

using NamedSettings = std::set<std::string_view>;

absl::Status NameOnce(std::string_view name, NamedSettings* named) {
  if (named->insert(name).second) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, "the request names the setting ", name, " twice");
}

// Adds the items of `edit` to the list that it names, or removes them.
absl::Status EditList(const TopicSetting& edit, bool append, TopicConfig* config) {
  const TopicSettingRow* row = FindRow(edit.name);
  if (row == nullptr && FindInertSetting(edit.name) == nullptr) return Unknown(edit.name);
  if (TypeOfTopicSetting(edit.name) != TopicSettingType::kList)
    return MakeError(Reason::INVALID_CONFIG, edit.name, " is not a list, so it can only be set");
  const std::string before =
      row != nullptr ? DescribeRow(*row, *config).value : config->texts[edit.name];
  std::vector<std::string_view> items = SettingListItems(before);
  const std::vector<std::string_view> named = SettingListItems(edit.value);
  std::set<std::string_view> skipped(named.begin(), named.end());
  if (append) {
    items.insert(items.end(), named.begin(), named.end());
    skipped.clear();
  }
  std::string after;
  for (const std::string_view item : items)
    if (skipped.insert(item).second) after += StrCat(after.empty() ? "" : ",", item);
  return SetTopicSetting(edit.name, after, config);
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

absl::Status SetTopicSetting(std::string_view name, std::string_view value, TopicConfig* config,
                             bool kafka_ranges) {
  if (kafka_ranges) value = ToStd(absl::StripAsciiWhitespace(ToAbsl(value)));
  if (const InertSetting* inert = FindInertSetting(name)) {
    VARVE_RETURN_IF_ERROR(CheckInertSetting(*inert, value));
    config->texts[std::string(name)] = value;
    return absl::OkStatus();
  }
  const TopicSettingRow* row = FindRow(name);
  if (row == nullptr) return Unknown(name);
  VARVE_ASSIGN_OR_RETURN(const int64_t given, ValueOf(*row, value));
  const int64_t effective = Clamped(*row, given, kafka_ranges);
  VARVE_RETURN_IF_ERROR(CheckRange(*row, effective));
  Put(name, effective, config);
  if (effective != given) config->texts[std::string(name)] = StrCat(given);
  return absl::OkStatus();
}

absl::Status UnsetTopicSetting(std::string_view name, TopicConfig* config) {
  if (FindInertSetting(name) != nullptr) {
    config->texts.erase(std::string(name));
    return absl::OkStatus();
  }
  if (FindRow(name) == nullptr) return Unknown(name);
  Put(name, std::nullopt, config);
  return absl::OkStatus();
}

absl::Status ApplySettings(const CreateTopicRequest& request, TopicConfig* config) {
  VARVE_RETURN_IF_ERROR(CheckTopicConfig(*config));
  NamedSettings named;
  for (const TopicSetting& setting : request.settings) {
    VARVE_RETURN_IF_ERROR(
        SetTopicSetting(setting.name, setting.value, config, request.kafka_ranges));
    VARVE_RETURN_IF_ERROR(NameOnce(setting.name, &named));
  }
  return absl::OkStatus();
}

absl::Status ApplySettings(const AlterTopicRequest& request, TopicConfig* config) {
  if (request.replace_settings) *config = TopicConfig{};
  NamedSettings named;
  for (const TopicSetting& setting : request.set) {
    VARVE_RETURN_IF_ERROR(NameOnce(setting.name, &named));
    VARVE_RETURN_IF_ERROR(
        SetTopicSetting(setting.name, setting.value, config, request.kafka_ranges));
  }
  for (const std::string& name : request.unset) {
    VARVE_RETURN_IF_ERROR(NameOnce(name, &named));
    VARVE_RETURN_IF_ERROR(UnsetTopicSetting(name, config));
  }
  for (const auto* edits : {&request.append, &request.subtract}) {
    for (const TopicSetting& edit : *edits) {
      VARVE_RETURN_IF_ERROR(NameOnce(edit.name, &named));
      VARVE_RETURN_IF_ERROR(EditList(edit, edits == &request.append, config));
    }
  }
  if (named.empty() && request.replication_factor == 0 && !request.replace_settings)
    return MakeError(Reason::INVALID_REQUEST, "the request neither sets nor unsets anything");
  return absl::OkStatus();
}

std::string SettingOfLevel6(const TopicConfig& config, uint32_t replicas) {
  if (config.max_batch_bytes > limits::kLevel5BatchBytes)
    return StrCat("max.message.bytes above ", limits::kLevel5BatchBytes);
  if (config.min_insync_replicas.value_or(1) > replicas / 2 + 1)
    return "min.insync.replicas above a majority of the replicas";
  return "";
}

std::string SettingOfKafkaLevel(const TopicConfig& config) {
  if (config.timestamp_type) return "message.timestamp.type";
  if (config.min_insync_replicas) return "min.insync.replicas";
  return config.texts.empty() ? "" : config.texts.begin()->first;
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

std::optional<int64_t> StoredInteger(std::string_view name, const TopicConfig& config) {
  const auto at = config.texts.find(name);
  int64_t value = 0;
  if (at == config.texts.end() || !absl::SimpleAtoi(at->second, &value)) return std::nullopt;
  return value;
}

std::optional<double> StoredRatio(std::string_view name, const TopicConfig& config) {
  const auto at = config.texts.find(name);
  double value = 0;
  if (at == config.texts.end() || !absl::SimpleAtod(at->second, &value)) return std::nullopt;
  return value;
}

std::optional<int64_t> TimestampBound(std::string_view name, const TopicConfig& config) {
  const std::optional<int64_t> own = StoredInteger(name, config);
  return own ? own : StoredInteger("message.timestamp.difference.max.ms", config);
}

std::optional<Codec> CodecOfTopic(const TopicConfig& config) {
  const auto type = config.texts.find("compression.type");
  if (type == config.texts.end()) return std::nullopt;
  return type->second == "uncompressed" ? Codec::kNone : CodecNamed(type->second);
}

// Kafka's default levels select the library's default, which for lz4 is the fast compressor.
int CompressionLevelOfTopic(Codec codec, const TopicConfig& config) {
  const std::string name = StrCat("compression.", CodecName(codec), ".level");
  const std::optional<int64_t> level = StoredInteger(name, config);
  if (!level || StrCat(*level) == FindInertSetting(name)->default_text)
    return kDefaultCompressionLevel;
  return static_cast<int>(*level);
}

bool AllowsUncleanElection(const TopicConfig& config) {
  const auto enabled = config.texts.find("unclean.leader.election.enable");
  return enabled != config.texts.end() && absl::AsciiStrToLower(enabled->second) == "true";
}

uint64_t SegmentBytesOfTopic(const TopicConfig& config) {
  const int64_t bytes = StoredInteger("internal.segment.bytes", config)
                            .value_or(EffectiveSetting("segment.bytes", config));
  return std::max(static_cast<uint64_t>(bytes), limits::kMinSegmentBytes);
}

int64_t MaxCompactionLag(const TopicConfig& config) {
  const int64_t lag = StoredInteger("max.compaction.lag.ms", config).value_or(kLargest);
  if (lag > kTenYearsMs) return kUnlimited;
  return std::max({lag, kSecondMs, EffectiveSetting("min.compaction.lag.ms", config)});
}

std::vector<TopicSetting> DescribeTopicConfig(const TopicConfig& config) {
  std::vector<TopicSetting> out;
  out.reserve(kRows.size() + config.texts.size());
  for (const TopicSettingRow& row : kRows) out.push_back(DescribeRow(row, config));
  for (const auto& [name, text] : config.texts)
    if (FindRow(name) == nullptr) out.push_back({name, EnforcedText(name, text, config)});
  return SortedByName(std::move(out));
}

std::vector<TopicSetting> DescribeKafkaTopicConfig(const TopicConfig& config) {
  std::vector<TopicSetting> out = DescribeTopicConfig(config);
  // Kafka would refuse these names from a tool that copies all settings of a topic.
  std::erase_if(out, [](const TopicSetting& setting) {
    return setting.name == kBatchLimit || (setting.name == "value.format" && setting.is_default);
  });
  for (const InertSetting& inert : InertSettings()) {
    const bool listed = !inert.default_text.empty() || inert.type == TopicSettingType::kList;
    if (!listed || config.texts.contains(inert.name)) continue;
    out.push_back({std::string(inert.name), std::string(inert.default_text), true});
    if (!inert.name.starts_with("message.timestamp.")) continue;
    if (const auto bound = TimestampBound(inert.name, config)) out.back().value = StrCat(*bound);
  }
  return SortedByName(std::move(out));
}

TopicSettingType TypeOfTopicSetting(std::string_view name) {
  if (const InertSetting* inert = FindInertSetting(name)) return inert->type;
  if (name == "cleanup.policy") return TopicSettingType::kList;
  if (name == "message.timestamp.type" || name == "value.format") return TopicSettingType::kString;
  const bool small = IsBatchLimit(name) || name == "min.insync.replicas" || name == "segment.bytes";
  return small ? TopicSettingType::kInt : TopicSettingType::kLong;
}

}  // namespace varve::server
