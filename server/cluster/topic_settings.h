// Topic settings by name: what there is, what values mean, what a topic's effective settings are.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/record/compression.h"
#include "server/api/messages.h"
#include "server/cluster/inert_settings.h"

namespace varve::server {

// The default replication factor, in a cluster with at least as many brokers.
inline constexpr size_t kMaxDefaultReplicas = 3;
// "No limit", where a setting allows it.
inline constexpr int64_t kUnlimited = -1;

// A setting that has an effect. Values are integers in decimal, or words.
// docs/reference/topic-settings.md has this table.
struct TopicSettingRow {
  std::string_view name;
  int64_t default_value;
  int64_t least, most;
  bool may_be_unlimited;
  std::span<const std::string_view> words = {};  // of the values from `least` on
};
// In order of name.
std::span<const TopicSettingRow> TopicSettingRows();

// Takes the names of rows, Kafka's aliases for them, and inert settings. INVALID_CONFIG names
// setting, value and range; `config` is unchanged then. With `kafka_ranges`, a value that Kafka
// accepts is clamped to the row's range instead, and its text is kept.
absl::Status SetTopicSetting(std::string_view name, std::string_view value, TopicConfig* config,
                             bool kafka_ranges = false);
// Applies all settings of the request. INVALID_CONFIG also when it names one twice.
absl::Status ApplySettings(const CreateTopicRequest& request, TopicConfig* config);
absl::Status ApplySettings(const AlterTopicRequest& request, TopicConfig* config);
// Back to the default.
absl::Status UnsetTopicSetting(std::string_view name, TopicConfig* config);
// Every setting that somebody set is within its range.
absl::Status CheckTopicConfig(const TopicConfig& config);
// Describes a setting that only brokers of feature level 6 can keep; empty: there is none.
std::string SettingOfLevel6(const TopicConfig& config, uint32_t replicas);
// The name of a setting that can be stored only at kKafkaFeatureLevel; empty: there is none.
std::string SettingOfKafkaLevel(const TopicConfig& config);
// As it is written.
std::string SettingText(const TopicSettingRow& row, int64_t value);
// The value that acts, default or not.
int64_t EffectiveSetting(std::string_view name, const TopicConfig& config);
// The value of a numeric setting that is stored as text, if it is set.
std::optional<int64_t> StoredInteger(std::string_view name, const TopicConfig& config);
std::optional<double> StoredRatio(std::string_view name, const TopicConfig& config);
// The value of message.timestamp.before.max.ms or message.timestamp.after.max.ms, if it is set
// directly or through message.timestamp.difference.max.ms.
std::optional<int64_t> TimestampBound(std::string_view name, const TopicConfig& config);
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
// Whether the leader replaces the records' timestamps with the append time.
inline bool UsesLogAppendTime(const TopicConfig& config) { return config.timestamp_type == 1; }
// Of varve's own keyed logs. Every replica folds them, so tombstones wait for nobody.
TopicConfig InternalConfig();
// Every setting that has an effect, under each of its names, and the inert ones that are set. In
// order of name.
std::vector<TopicSetting> DescribeTopicConfig(const TopicConfig& config);
// What a Kafka broker would list: only Kafka's names, and the defaults of inert settings too.
std::vector<TopicSetting> DescribeKafkaTopicConfig(const TopicConfig& config);
TopicSettingType TypeOfTopicSetting(std::string_view name);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_SETTINGS_H_
