#include "server/cluster/topic_defaults.h"

#include <optional>
#include <utility>

#include "absl/time/time.h"
#include "common/base/error.h"
#include "common/base/units.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

void CopySetting(const TopicSettingRow& row, const TopicConfig& from, TopicConfig* to) {
  if (row.field != nullptr) row.field->put(row.field->get(from), to);
  if (const auto text = from.texts.find(row.name); text != from.texts.end())
    to->texts[text->first] = text->second;
}

// A default never overrules a setting of the topic through another name.
bool IsOverruled(const TopicSettingRow& row, const TopicConfig& own) {
  if (row.name == "internal.segment.bytes") return own.segment_bytes != 0;
  return HasSetting(row, own) ||
         (!row.default_from.empty() && own.texts.contains(row.default_from));
}

// The value of retention.ms or retention.bytes that acts.
int64_t RetentionLimit(std::string_view name, const TopicConfig& config) {
  return PolicyIn(config) == CleanupPolicy::kCompact ? kUnlimited : EffectiveSetting(name, config);
}

}  // namespace

bool HasSetting(const TopicSettingRow& row, const TopicConfig& config) {
  return row.field != nullptr ? row.field->get(config).has_value()
                              : config.texts.contains(row.name);
}

TopicConfig OwnSettings(TopicConfig config) {
  for (const std::string& name : std::exchange(config.inherited, {}))
    UnsetTopicSetting(name, &config).IgnoreError();  // Only the table's names are inherited.
  return config;
}

TopicConfig WithDefaults(const TopicConfig& config, const TopicConfig& defaults) {
  const TopicConfig own = OwnSettings(config);
  TopicConfig out = own;
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (!HasSetting(row, defaults) || IsOverruled(row, own)) continue;
    // A compacted topic cannot be tiered. The row of cleanup.policy has come before.
    if (row.name == "remote.storage.enable" && IsCompacted(out)) continue;
    CopySetting(row, defaults, &out);
    out.inherited.emplace(row.name);
  }
  return out;
}

TopicConfig KeepingValues(const TopicConfig& config, const TopicConfig& defaults) {
  TopicConfig out = WithDefaults(config, defaults);
  for (const TopicSettingRow& row : TopicSettingRows()) {
    const std::optional<TopicSetting> kept = DescribeAsWritten(row, config);
    const std::optional<TopicSetting> now = DescribeAsWritten(row, out);
    if (!kept || IsAliasRow(row) || (now && now->value == kept->value)) continue;
    // A value that a topic shows is always accepted.
    SetTopicSetting(row.name, kept->value, &out, /*kafka_ranges=*/true).IgnoreError();
    out = WithDefaults(out, defaults);
  }
  return out;
}

std::vector<TopicSetting> DescribeTopicDefaults(const TopicConfig& defaults) {
  const TopicConfig config = WithDefaults({}, defaults);
  std::vector<TopicSetting> out;
  for (const TopicSettingRow& row : TopicSettingRows())
    if (std::optional<TopicSetting> setting = DescribeSetting(row, config);
        setting && !IsAliasRow(row))
      out.push_back(*std::move(setting));
  return out;
}

std::vector<Shortening> ShorteningsOf(const TopicConfig& before, const TopicConfig& after) {
  using Reach = Shortening::Reach;
  std::vector<Shortening> out;
  const auto add_older = [&](std::string_view what, std::string_view name) {
    const int64_t ms = EffectiveSetting(name, after);
    const std::string in_words = absl::FormatDuration(absl::Milliseconds(ms));
    out.push_back(
        {Reach::kOlder, ms, StrCat(what, " older than ", name, "=", ms, " (", in_words, ")")});
  };
  const auto limit_falls = [&](std::string_view name) {
    const int64_t from = RetentionLimit(name, before), to = RetentionLimit(name, after);
    return to != kUnlimited && (from == kUnlimited || to < from);
  };
  if (limit_falls("retention.ms")) add_older("records", "retention.ms");
  if (limit_falls("retention.bytes")) {
    const int64_t bytes = RetentionLimit("retention.bytes", after);
    out.push_back(
        {Reach::kBeyondSize, bytes,
         StrCat("records beyond retention.bytes=", bytes, " (", units::FormatBytes(bytes), ")")});
  }
  if (IsCompacted(after) && !IsCompacted(before))
    out.push_back({Reach::kAny, 0, "all but the newest record of each key"});
  if (IsCompacted(after) && IsCompacted(before)) {
    for (const auto& [name, what] : {std::pair("delete.retention.ms", "tombstones"),
                                     std::pair("min.compaction.lag.ms", "replaced records")})
      if (EffectiveSetting(name, after) < EffectiveSetting(name, before)) add_older(what, name);
  }
  if (TierSettingsOf(before).enabled && !TierSettingsOf(after).enabled)
    out.push_back({Reach::kRemote, 0, "its remote segments"});
  return out;
}

std::string DescribeShortening(const TopicConfig& before, const TopicConfig& after) {
  std::string text;
  for (const Shortening& shortening : ShorteningsOf(before, after))
    text += StrCat(text.empty() ? "" : "; ", shortening.text);
  return text;
}

std::string BrokerNameOf(const TopicSettingRow& row) {
  return row.broker_name.empty() ? StrCat("log.", row.name) : std::string(row.broker_name);
}

const TopicSettingRow* FindByBrokerName(std::string_view name) {
  for (const TopicSettingRow& row : TopicSettingRows())
    if (BrokerNameOf(row) == name) return &row;
  return nullptr;
}

}  // namespace varve::server
