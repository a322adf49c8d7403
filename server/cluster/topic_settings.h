// Topic settings by name: what there is, what values mean, what a topic's effective settings are.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/record/compression.h"
#include "server/api/messages.h"
#include "server/cluster/topic_setting_table.h"

namespace varve::server {

// The default replication factor, in a cluster with at least as many brokers.
inline constexpr size_t kMaxDefaultReplicas = 3;

// INVALID_CONFIG names the setting, the value and the range; `config` is unchanged then. With
// `kafka_ranges`, a value that Kafka accepts is clamped to the row's range instead. The text is
// kept as it was written.
absl::Status SetTopicSetting(std::string_view name, std::string_view value, TopicConfig* config,
                             bool kafka_ranges = false);
// Applies all settings of a call of create_topic or alter_topic. INVALID_CONFIG also when it names
// one twice.
absl::Status ApplySettings(const ControllerCall& call, TopicConfig* config);
// What the field `config` of a call of create_topic sets. The values are not checked.
TopicConfig InitialConfigOf(const ControllerCall& call);
// Back to the default.
absl::Status UnsetTopicSetting(std::string_view name, TopicConfig* config);
// Every setting that somebody set is within its range.
absl::Status CheckTopicConfig(const TopicConfig& config);
// The feature level that can store `config`, and a description of the setting that requires it.
struct LevelOfSettings {
  uint32_t level = 0;
  std::string setting;
};
LevelOfSettings RequiredFeatureLevel(const TopicConfig& config);
// As it is written.
std::string SettingText(const TopicSettingRow& row, int64_t value);
// The value that acts, default or not. The setting must have a default.
int64_t EffectiveSetting(std::string_view name, const TopicConfig& config);
double EffectiveRatio(std::string_view name, const TopicConfig& config);
// The number in the text that the topic has stored for this setting, if there is one.
std::optional<int64_t> StoredInteger(std::string_view name, const TopicConfig& config);
// The codec of compression.type; none if batches keep the producer's.
std::optional<Codec> CodecOfTopic(const TopicConfig& config);
// The topic's level for that codec, in the form that Compress takes.
int CompressionLevelOfTopic(Codec codec, const TopicConfig& config);
bool AllowsUncleanElection(const TopicConfig& config);
// segment.bytes, unless internal.segment.bytes overrides it.
uint64_t SegmentBytesOfTopic(const TopicConfig& config);
// The max.compaction.lag.ms that acts, or kUnlimited.
int64_t MaxCompactionLag(const TopicConfig& config);
CleanupPolicy PolicyIn(const TopicConfig& config);
// Its records have keys, and the newest of each stays.
bool IsCompacted(const TopicConfig& config);
// Whether the topic answers reads by key, and stores records with an id once.
inline bool IsIndexed(const TopicConfig& config) {
  return EffectiveSetting("key.index", config) != 0;
}
// Whether the leader replaces the records' timestamps with the append time.
inline bool UsesLogAppendTime(const TopicConfig& config) { return config.timestamp_type == 1; }
// Of varve's own keyed logs. Every replica folds them, so tombstones wait for nobody.
TopicConfig InternalConfig();
// As varve's own API shows it. None if the setting has no value and no default.
std::optional<TopicSetting> DescribeSetting(const TopicSettingRow& row, const TopicConfig& config);
// The same with the text that was written, whatever value acts. Kafka's tools compare texts.
std::optional<TopicSetting> DescribeAsWritten(const TopicSettingRow& row,
                                              const TopicConfig& config);
// The value that acts, if it is not the one that was written.
std::optional<int64_t> AdjustedValue(std::string_view name, const TopicConfig& config);
// The settings that have a field, and the others that are set. In order of name.
std::vector<TopicSetting> DescribeTopicConfig(const TopicConfig& config);
// What a Kafka broker would list: only Kafka's names, all defaults, and values as written.
std::vector<TopicSetting> DescribeKafkaTopicConfig(const TopicConfig& config);
// The setting as a topic shows it while it is not set; none if it has no default.
std::optional<std::string> DefaultText(const TopicSettingRow& row);

// The items of a comma-separated list, without surrounding spaces; none for an empty text.
std::vector<std::string_view> SettingListItems(std::string_view text);
// A user's name or value for an error message: quoted, escaped and shortened.
std::string QuotedSetting(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_
