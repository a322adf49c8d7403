#include "server/cluster/topic_settings.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/strings.h"
#include "server/api/controller_call.h"

namespace varve::server {
namespace {

// Closed segments alone are compacted, and a start may have to fold all of it.
constexpr uint64_t kInternalSegmentBytes = 16 * limits::kMiB;
constexpr int64_t kSecondMs = 1000;
constexpr size_t kMaxScalarSettingBytes = 64;

const TopicSettingRow& RowNamed(std::string_view name) {
  const TopicSettingRow* row = FindTopicSetting(name);
  VARVE_CHECK(row != nullptr, "no topic setting ", name);
  return *row;
}

absl::Status Unknown(std::string_view name) {
  std::string known;
  for (const TopicSettingRow& row : TopicSettingRows())
    if (row.field != nullptr) known += StrCat(known.empty() ? "" : ", ", row.name);
  return MakeError(Reason::INVALID_CONFIG, "there is no topic setting ", QuotedSetting(name),
                   "; there are ", known, ", and Kafka's other topic settings");
}

absl::Status IsNot(const TopicSettingRow& row, std::string_view text, std::string_view expected) {
  return MakeError(Reason::INVALID_CONFIG, row.name, " ", QuotedSetting(text), " is not ",
                   expected);
}

absl::Status CheckRange(const TopicSettingRow& row, int64_t value) {
  if (value == kUnlimited && row.may_be_unlimited) return absl::OkStatus();
  if (value >= row.least && value <= MaximumOf(row)) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, row.name, " ", value, " is outside ", row.least, " to ",
                   MaximumOf(row), row.may_be_unlimited ? ", and not -1 (no limit)" : "");
}

bool HasNumbers(const TopicSettingRow& row) {
  return !row.words.empty() || row.type == TopicSettingType::kBoolean ||
         row.type == TopicSettingType::kInt || row.type == TopicSettingType::kLong;
}

absl::StatusOr<int64_t> PositionOfWord(const TopicSettingRow& row, std::string_view text) {
  const auto items_of = [](std::string_view list) {
    const std::vector<std::string_view> items = SettingListItems(list);
    return std::set(items.begin(), items.end());
  };
  for (size_t i = 0; i < row.words.size(); ++i) {
    const std::string_view word = row.words[i];
    if (text == word || (row.type == TopicSettingType::kList && items_of(text) == items_of(word)))
      return static_cast<int64_t>(i);
  }
  std::string known;
  for (const std::string_view word : row.words)
    known += StrCat(known.empty() ? "\"" : "\", \"", word);
  return IsNot(row, text, StrCat("one of ", known, "\""));
}

// Requires HasNumbers(row).
absl::StatusOr<int64_t> ParseNumber(const TopicSettingRow& row, std::string_view text) {
  if (!row.words.empty()) return PositionOfWord(row, text);
  if (row.type == TopicSettingType::kBoolean) {
    const std::string word = absl::AsciiStrToLower(ToAbsl(text));
    if (word != "true" && word != "false") return IsNot(row, text, "true or false");
    return word == "true" ? 1 : 0;
  }
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size())
    return IsNot(row, text, "an integer");
  return number;
}

// Kafka accepts a plus sign before an integer. It is not stored, because brokers of 0.4.0 parse the
// stored text and would ignore the setting.
std::string_view WithoutPlusSign(const TopicSettingRow& row, std::string_view text) {
  const bool integer = row.type == TopicSettingType::kInt || row.type == TopicSettingType::kLong;
  const bool has_sign = text.size() > 1 && text[0] == '+' && text[1] >= '0' && text[1] <= '9';
  return integer && has_sign ? text.substr(1) : text;
}

bool IsReplicaList(std::string_view text) {
  const auto is_number = [](std::string_view part) {
    return !part.empty() && part.find_first_not_of("0123456789") == std::string_view::npos;
  };
  const std::vector<std::string_view> items = SettingListItems(text);
  return text == "*" || std::all_of(items.begin(), items.end(), [&](std::string_view item) {
           const size_t colon = item.find(':');
           return colon != std::string_view::npos && is_number(item.substr(0, colon)) &&
                  is_number(item.substr(colon + 1));
         });
}

absl::Status CheckSettingLength(const TopicSettingRow& row, std::string_view text) {
  const bool replica_list = row.type == TopicSettingType::kList && row.words.empty();
  const size_t most = replica_list ? kMaxTopicSettingBytes : kMaxScalarSettingBytes;
  if (text.size() <= most) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, "the value of ", row.name, " has ", text.size(),
                   " bytes, more than ", most);
}

// Checks the value of a setting that is stored as text.
absl::Status CheckSettingText(const TopicSettingRow& row, std::string_view text) {
  if (HasNumbers(row)) {
    VARVE_ASSIGN_OR_RETURN(const int64_t number, ParseNumber(row, text));
    return CheckRange(row, number);
  }
  if (row.type == TopicSettingType::kList)
    return IsReplicaList(text) ? absl::OkStatus()
                               : IsNot(row, text, "* or a list of PARTITION:NODE");
  if (row.type == TopicSettingType::kDouble) {
    double ratio = 0;
    const bool valid = absl::SimpleAtod(ToAbsl(text), &ratio) && ratio >= 0 && ratio <= 1;
    return valid ? absl::OkStatus() : IsNot(row, text, "a number from 0 to 1");
  }
  const bool version =
      !text.empty() && text.find_first_not_of("0123456789.-IV") == std::string_view::npos;
  return version ? absl::OkStatus() : IsNot(row, text, "a Kafka version such as 3.0-IV1");
}

// The value that acts, if the topic sets it and it is a number.
std::optional<int64_t> OwnValue(const TopicSettingRow& row, const TopicConfig& config) {
  if (row.field != nullptr) return row.field->get(config);
  const auto text = config.texts.find(row.name);
  if (text == config.texts.end() || !HasNumbers(row)) return std::nullopt;
  const absl::StatusOr<int64_t> number = ParseNumber(row, text->second);
  if (!number.ok()) return std::nullopt;
  return std::clamp(*number, row.acts_from, row.acts_to);
}

std::optional<int64_t> ValueOrDefault(const TopicSettingRow& row, const TopicConfig& config) {
  std::optional<int64_t> value = OwnValue(row, config);
  if (!value && !row.default_from.empty()) value = OwnValue(RowNamed(row.default_from), config);
  return value ? value : row.default_value;
}

void Unset(const TopicSettingRow& row, TopicConfig* config) {
  const auto forget = [config](std::string_view name) {
    config->texts.erase(std::string(name));
    config->inherited.erase(std::string(name));
  };
  forget(row.name);
  if (row.field == nullptr) return;
  row.field->put(std::nullopt, config);
  for (const TopicSettingRow& alias : TopicSettingRows())
    if (alias.field == row.field) forget(alias.name);
}

// The value that a field gets in place of `given`. A time beyond ten years means "forever" in every
// interface. Raising a small value never loses data. A generous limit is lowered, because tools
// that copy a topic would otherwise create it without any of its settings.
int64_t Clamped(const TopicSettingRow& row, int64_t given, bool kafka_ranges) {
  if (row.most == kLongestSettingMs && given > row.most)
    return row.may_be_unlimited ? kUnlimited : row.most;
  if (row.may_set_more && given > row.most && given <= std::numeric_limits<int32_t>::max())
    return row.most;
  if (!kafka_ranges || !row.kafka_may_set_less) return given;
  // Kafka takes every negative size for "no limit".
  if (given < 0) return row.name == "retention.bytes" ? kUnlimited : given;
  return std::max(given, row.least);
}

// A number shows the value that acts, but a clamped time keeps its text, because tools wait until
// they read back what they have set. That differs from the time that acts by at most a second, or
// only after ten years.
std::optional<TopicSetting> DescribeValue(const TopicSettingRow& row, const TopicConfig& config) {
  const std::string name(row.name);
  const auto text = config.texts.find(row.name);
  std::optional<int64_t> own = OwnValue(row, config);
  if (own && row.name == "max.compaction.lag.ms")
    own = std::max(*own, EffectiveSetting("min.compaction.lag.ms", config));
  if (own && row.most == kLongestSettingMs) own = StoredInteger(row.name, config).value_or(*own);
  const bool keeps_text = !own || row.type == TopicSettingType::kBoolean;
  if (text != config.texts.end() && keeps_text) return TopicSetting{name, text->second};
  if (own) return TopicSetting{name, SettingText(row, *own)};
  if (const std::optional<int64_t> value = ValueOrDefault(row, config))
    return TopicSetting{name, SettingText(row, *value), /*is_default=*/true};
  if (std::optional<std::string> value = DefaultText(row))
    return TopicSetting{name, *std::move(value), /*is_default=*/true};
  return std::nullopt;
}

using NamedSettings = std::set<std::string_view>;

absl::Status NameOnce(std::string_view name, NamedSettings* named) {
  if (named->insert(name).second) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG, "the request names the setting ", name, " twice");
}

// Adds the items of `edit` to the list that it names, or removes them.
absl::Status EditList(const v1::TopicSetting& edit, bool append, TopicConfig* config) {
  const TopicSettingRow* row = FindTopicSetting(edit.name());
  if (row == nullptr) return Unknown(edit.name());
  if (row->type != TopicSettingType::kList)
    return MakeError(Reason::INVALID_CONFIG, edit.name(), " is not a list, so it can only be set");
  const std::string before = DescribeAsWritten(*row, *config).value_or(TopicSetting{}).value;
  std::vector<std::string_view> items = SettingListItems(before);
  const std::vector<std::string_view> named = SettingListItems(edit.value());
  std::set<std::string_view> skipped(named.begin(), named.end());
  if (append) {
    items.insert(items.end(), named.begin(), named.end());
    skipped.clear();
  }
  std::string after;
  for (const std::string_view item : items)
    if (skipped.insert(item).second) after += StrCat(after.empty() ? "" : ",", item);
  return SetTopicSetting(edit.name(), after, config);
}

absl::Status ApplyCreation(const v1::CreateTopicRequest& request, const KafkaOptions& kafka,
                           TopicConfig* config) {
  VARVE_RETURN_IF_ERROR(CheckTopicConfig(*config));
  NamedSettings named;
  for (const v1::TopicSetting& setting : request.settings()) {
    VARVE_RETURN_IF_ERROR(
        SetTopicSetting(setting.name(), setting.value(), config, kafka.kafka_ranges()));
    VARVE_RETURN_IF_ERROR(NameOnce(setting.name(), &named));
  }
  return absl::OkStatus();
}

absl::Status ApplyAlteration(const v1::AlterTopicRequest& request, const KafkaOptions& kafka,
                             TopicConfig* config) {
  if (kafka.replace_settings()) *config = TopicConfig{};
  NamedSettings named;
  for (const v1::TopicSetting& setting : request.set()) {
    VARVE_RETURN_IF_ERROR(NameOnce(setting.name(), &named));
    VARVE_RETURN_IF_ERROR(
        SetTopicSetting(setting.name(), setting.value(), config, kafka.kafka_ranges()));
  }
  for (const std::string& name : request.unset()) {
    VARVE_RETURN_IF_ERROR(NameOnce(name, &named));
    VARVE_RETURN_IF_ERROR(UnsetTopicSetting(name, config));
  }
  for (const auto* edits : {&kafka.append(), &kafka.subtract()}) {
    for (const v1::TopicSetting& edit : *edits) {
      VARVE_RETURN_IF_ERROR(NameOnce(edit.name(), &named));
      VARVE_RETURN_IF_ERROR(EditList(edit, edits == &kafka.append(), config));
    }
  }
  if (named.empty() && request.replication_factor() == 0 && !kafka.replace_settings())
    return MakeError(Reason::INVALID_REQUEST, "the request neither sets nor unsets anything");
  return absl::OkStatus();
}

}  // namespace

std::string SettingText(const TopicSettingRow& row, int64_t value) {
  if (row.type == TopicSettingType::kBoolean) return value != 0 ? "true" : "false";
  return row.words.empty() ? StrCat(value) : std::string(row.words[static_cast<size_t>(value)]);
}

std::optional<std::string> DefaultText(const TopicSettingRow& row) {
  if (row.default_value) return SettingText(row, *row.default_value);
  if (row.type == TopicSettingType::kDouble) return absl::StrCat(row.default_ratio);
  if (row.type == TopicSettingType::kList) return "";
  return std::nullopt;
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

absl::Status SetTopicSetting(std::string_view name, std::string_view value, TopicConfig* config,
                             bool kafka_ranges) {
  if (kafka_ranges) value = ToStd(absl::StripAsciiWhitespace(ToAbsl(value)));
  const TopicSettingRow* row = FindTopicSetting(name);
  if (row == nullptr) return Unknown(name);
  VARVE_RETURN_IF_ERROR(CheckSettingLength(*row, value));
  value = WithoutPlusSign(*row, value);
  if (row->field == nullptr) {
    VARVE_RETURN_IF_ERROR(CheckSettingText(*row, value));
    config->texts[std::string(name)] = value;
    config->inherited.erase(std::string(name));
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(const int64_t given, ParseNumber(*row, value));
  const int64_t effective = Clamped(*row, given, kafka_ranges);
  VARVE_RETURN_IF_ERROR(CheckRange(*row, effective));
  Unset(*row, config);
  row->field->put(effective, config);
  if (value != SettingText(*row, effective)) config->texts[std::string(name)] = value;
  return absl::OkStatus();
}

absl::Status UnsetTopicSetting(std::string_view name, TopicConfig* config) {
  const TopicSettingRow* row = FindTopicSetting(name);
  if (row == nullptr) return Unknown(name);
  Unset(*row, config);
  return absl::OkStatus();
}

absl::Status ApplySettings(const ControllerCall& call, TopicConfig* config) {
  return call.has_create_topic() ? ApplyCreation(call.create_topic(), call.kafka(), config)
                                 : ApplyAlteration(call.alter_topic(), call.kafka(), config);
}

TopicConfig InitialConfigOf(const ControllerCall& call) {
  TopicConfig config;
  config.max_batch_bytes = call.create_topic().config().max_batch_bytes();
  config.segment_bytes = call.create_topic().config().segment_bytes();
  return config;
}

LevelOfSettings RequiredFeatureLevel(const TopicConfig& config) {
  LevelOfSettings required;
  for (const TopicSettingRow& row : TopicSettingRows())
    if (row.level > required.level && (config.texts.contains(row.name) || OwnValue(row, config)))
      required = {row.level, std::string(row.name)};
  return required;
}

absl::Status CheckTopicConfig(const TopicConfig& config) {
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (row.field == nullptr) continue;
    if (const auto value = row.field->get(config)) VARVE_RETURN_IF_ERROR(CheckRange(row, *value));
  }
  return absl::OkStatus();
}

int64_t EffectiveSetting(std::string_view name, const TopicConfig& config) {
  const std::optional<int64_t> value = ValueOrDefault(RowNamed(name), config);
  VARVE_CHECK(value.has_value(), "the topic setting ", name, " has no default");
  return *value;
}

std::optional<int64_t> StoredInteger(std::string_view name, const TopicConfig& config) {
  const auto at = config.texts.find(name);
  int64_t value = 0;
  if (at == config.texts.end() || !absl::SimpleAtoi(at->second, &value)) return std::nullopt;
  return value;
}

double EffectiveRatio(std::string_view name, const TopicConfig& config) {
  const auto at = config.texts.find(name);
  double value = 0;
  const bool set = at != config.texts.end() && absl::SimpleAtod(at->second, &value);
  return set ? value : RowNamed(name).default_ratio;
}

std::optional<Codec> CodecOfTopic(const TopicConfig& config) {
  const auto type = config.texts.find("compression.type");
  if (type == config.texts.end()) return std::nullopt;
  return type->second == "uncompressed" ? Codec::kNone : CodecNamed(type->second);
}

// Kafka's default levels select the library's default, which for lz4 is the fast compressor.
int CompressionLevelOfTopic(Codec codec, const TopicConfig& config) {
  const TopicSettingRow* row = FindTopicSetting(StrCat("compression.", CodecName(codec), ".level"));
  const std::optional<int64_t> level = row == nullptr ? std::nullopt : OwnValue(*row, config);
  return level && level != row->default_value ? static_cast<int>(*level) : kDefaultCompressionLevel;
}

bool AllowsUncleanElection(const TopicConfig& config) {
  return EffectiveSetting("unclean.leader.election.enable", config) != 0;
}

uint64_t SegmentBytesOfTopic(const TopicConfig& config) {
  const int64_t bytes = OwnValue(RowNamed("internal.segment.bytes"), config)
                            .value_or(EffectiveSetting("segment.bytes", config));
  return std::max(static_cast<uint64_t>(bytes), limits::kMinSegmentBytes);
}

int64_t MaxCompactionLag(const TopicConfig& config) {
  const int64_t lag = EffectiveSetting("max.compaction.lag.ms", config);
  if (lag > kLongestSettingMs) return kUnlimited;
  return std::max({lag, kSecondMs, EffectiveSetting("min.compaction.lag.ms", config)});
}

std::optional<TopicSetting> DescribeSetting(const TopicSettingRow& row, const TopicConfig& config) {
  std::optional<TopicSetting> setting = DescribeValue(row, config);
  if (setting && config.inherited.contains(row.name))
    setting->is_default = setting->from_cluster = true;
  return setting;
}

std::optional<TopicSetting> DescribeAsWritten(const TopicSettingRow& row,
                                              const TopicConfig& config) {
  std::optional<TopicSetting> setting = DescribeSetting(row, config);
  if (const auto text = config.texts.find(row.name); setting && text != config.texts.end())
    setting->value = text->second;
  return setting;
}

std::optional<int64_t> AdjustedValue(std::string_view name, const TopicConfig& config) {
  const TopicSettingRow* row = FindTopicSetting(name);
  const std::optional<int64_t> written = StoredInteger(name, config);
  if (row == nullptr || !written) return std::nullopt;
  const std::optional<int64_t> acting =
      name == "max.compaction.lag.ms" ? MaxCompactionLag(config) : OwnValue(*row, config);
  // Kafka's users also write "no limit" as any negative number, or as the largest one.
  const bool unlimited = *written < 0 || *written == std::numeric_limits<int64_t>::max();
  if (acting == written || (unlimited && acting == kUnlimited)) return std::nullopt;
  return acting;
}

std::vector<TopicSetting> DescribeTopicConfig(const TopicConfig& config) {
  std::vector<TopicSetting> out;
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (row.field == nullptr && !config.texts.contains(row.name)) continue;
    if (std::optional<TopicSetting> setting = DescribeSetting(row, config))
      out.push_back(*std::move(setting));
  }
  return out;
}

std::vector<TopicSetting> DescribeKafkaTopicConfig(const TopicConfig& config) {
  std::vector<TopicSetting> out;
  for (const TopicSettingRow& row : TopicSettingRows()) {
    std::optional<TopicSetting> setting = DescribeAsWritten(row, config);
    if (!setting) continue;
    // Kafka would refuse varve's own names from a tool that copies all settings of a topic.
    if (IsAliasRow(row) || (!row.known_to_kafka && setting->is_default)) continue;
    out.push_back(*std::move(setting));
  }
  return out;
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
