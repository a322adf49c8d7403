#include "server/cluster/topic_setting_table.h"

#include <algorithm>
#include <array>
#include <type_traits>

#include "common/base/limits.h"
#include "common/record/compression.h"
#include "server/api/feature_level.h"

namespace varve::server {
namespace topic_setting_table {
namespace {

using Type = TopicSettingType;

constexpr int64_t kLargest = std::numeric_limits<int64_t>::max();
constexpr int64_t kHourMs = 3'600'000;

// An unsigned member holds 0 while it is not set.
template <auto Member>
constexpr TopicConfigField kField = {
    [](const TopicConfig& config) -> std::optional<int64_t> {
      if constexpr (std::is_unsigned_v<std::remove_cvref_t<decltype(config.*Member)>>) {
        if (config.*Member == 0) return std::nullopt;
      }
      return config.*Member;
    },
    [](std::optional<int64_t> value, TopicConfig* config) {
      using Stored = std::remove_cvref_t<decltype(config->*Member)>;
      if constexpr (std::is_unsigned_v<Stored>) {
        config->*Member = static_cast<Stored>(value.value_or(0));
      } else {
        config->*Member = value;
      }
    }};

// The positions of these words are stored. The policies are in the order of CleanupPolicy, and the
// formats in that of ValueFormat.
constexpr auto kPolicies = std::to_array<std::string_view>({"delete", "compact", "compact,delete"});
constexpr auto kTimestampTypes = std::to_array<std::string_view>({"CreateTime", "LogAppendTime"});
constexpr auto kValueFormats = std::to_array<std::string_view>({"none", "json", "msgpack"});
constexpr auto kCompressionTypes =
    std::to_array<std::string_view>({"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"});

constexpr std::string_view kEngineDecides = "The storage engine decides.";
constexpr std::string_view kAlwaysSynced =
    "Every write is synced before it is acknowledged, which satisfies any value.";
constexpr std::string_view kOnlyVersion2 = "Only record batches of version 2 exist.";
constexpr std::string_view kUploadsAtOnce =
    "A segment is uploaded as soon as it is closed and its transactions have ended.";

// The defaults are Kafka's, except where that would misstate what varve does.
// clang-format off
constexpr auto kRows = std::to_array<TopicSettingRow>({
    {.name = "cleanup.policy", .type = Type::kList, .words = kPolicies, .default_value = 0,
     .field = &kField<&TopicConfig::cleanup_policy>,
     .broker_name = "log.cleanup.policy",
     .description = "With `compact` the newest record of each key stays. Without `delete`, "
                    "retention does not apply."},
    {.name = "compression.gzip.level", .type = Type::kInt, .default_value = -1, .least = -1,
     .acts_to = 9, .broker_name = "compression.gzip.level",
     .description = "The level at which the leader recompresses with gzip."},
    {.name = "compression.lz4.level", .type = Type::kInt, .default_value = 9, .least = 1,
     .acts_to = 12, .broker_name = "compression.lz4.level",
     .description = "The level at which the leader recompresses with lz4. The default selects "
                    "its fast compressor."},
    {.name = "compression.type", .type = Type::kString, .words = kCompressionTypes,
     .default_value = 0, .broker_name = "compression.type",
     .description = "The leader recompresses a batch that arrives in another codec. The batch "
                    "must fit `max.message.bytes` before and after that. Plain records of the "
                    "gRPC API must fit only after it."},
    {.name = "compression.zstd.level", .type = Type::kInt, .default_value = 3, .least = -131072,
     .acts_to = kMaxZstdLevel, .broker_name = "compression.zstd.level",
     .description = "The level at which the leader recompresses with zstd."},
    {.name = "delete.retention.ms", .type = Type::kLong, .default_value = 24 * kHourMs,
     .most = kLongestSettingMs, .field = &kField<&TopicConfig::delete_retention_ms>,
     .broker_name = "log.cleaner.delete.retention.ms",
     .description = "How long a compacted topic keeps a tombstone."},
    {.name = "errors.deadletterqueue.group.enable", .type = Type::kBoolean, .default_value = 0,
     .description = "Share groups may write their [dead "
                    "letters](../guides/share-groups.md#dead-letters) to this topic."},
    {.name = "file.delete.delay.ms", .type = Type::kLong, .default_value = 60'000,
     .broker_name = "log.segment.delete.delay.ms", .acts = false,
     .description = kEngineDecides},
    {.name = "flush.messages", .type = Type::kLong, .default_value = kLargest, .least = 1,
     .broker_name = "log.flush.interval.messages",
     .acts = false, .description = kAlwaysSynced},
    {.name = "flush.ms", .type = Type::kLong, .default_value = kLargest,
     .broker_name = "log.flush.interval.ms", .acts = false,
     .description = kAlwaysSynced},
    {.name = "follower.replication.throttled.replicas", .type = Type::kList,
     .description = "The replicas that receive under a [replication "
                    "throttle](../operations/rebalancing.md#throttling-a-reassignment)."},
    {.name = "index.interval.bytes", .type = Type::kInt, .default_value = 4096,
     .broker_name = "log.index.interval.bytes", .acts = false,
     .description = kEngineDecides},
    {.name = "internal.segment.bytes", .type = Type::kInt, .acts_from = limits::kMinSegmentBytes,
     .description = "Overrides `segment.bytes`."},
    {.name = "key.index", .type = Type::kBoolean, .default_value = 0, .level = kFeatureLevel13,
     .known_to_kafka = false,
     .description = "Every replica keeps an index, so that programs can [read by key and store a "
                    "record once](../guides/keys.md). A tiered topic cannot have it."},
    {.name = "leader.replication.throttled.replicas", .type = Type::kList,
     .description = "The replicas that send under a replication throttle."},
    {.name = "local.retention.bytes", .type = Type::kLong, .default_value = -2, .least = -2,
     .broker_name = "log.local.retention.bytes",
     .description = "A remote segment leaves the brokers' disks while at least this much "
                    "remains there. -2 stands for `retention.bytes`."},
    {.name = "local.retention.ms", .type = Type::kLong, .default_value = -2, .least = -2,
     .broker_name = "log.local.retention.ms",
     .description = "A remote segment leaves the brokers' disks at this age. The active segment"
                    " is closed at this age, or after a second. -2 stands for `retention.ms`."},
    {.name = "max.batch.bytes", .type = Type::kInt, .default_value = limits::kDefaultBatchBytes,
     .least = limits::kKiB, .most = limits::kMaxBatchBytes,
     .field = &kField<&TopicConfig::max_batch_bytes>,
     .known_to_kafka = false,
     .description = "Another name for `max.message.bytes`. The Kafka listener does not list it."},
    {.name = "max.compaction.lag.ms", .type = Type::kLong, .default_value = 604'800'000, .least = 1,
     .broker_name = "log.cleaner.max.compaction.lag.ms",
     .description = "A segment of a compacted topic is closed and compacted at this age. It "
                    "acts as at least 1000, and as at least `min.compaction.lag.ms`. Kafka's "
                    "default is no limit."},
    {.name = "max.decompressed.message.bytes", .type = Type::kInt, .default_value = 2'147'483'639,
     .least = 1, .most = 2'147'483'639,
     .broker_name = "max.decompressed.message.bytes",
     .description = "A compressed batch is refused if one of its records is larger."},
    {.name = "max.message.bytes", .type = Type::kInt, .default_value = limits::kDefaultBatchBytes,
     .least = 1, .most = limits::kMaxBatchBytes, .kafka_may_set_less = true, .may_set_more = true,
     .field = &kField<&TopicConfig::max_batch_bytes>,
     .broker_name = "message.max.bytes",
     .description = "The largest batch that is accepted, after compression. A larger one fails "
                    "alone."},
    {.name = "message.downconversion.enable", .type = Type::kBoolean, .acts = false,
     .description = kOnlyVersion2},
    {.name = "message.format.version", .type = Type::kString, .acts = false,
     .description = kOnlyVersion2},
    {.name = "message.timestamp.after.max.ms", .type = Type::kLong, .default_value = kHourMs,
     .default_from = "message.timestamp.difference.max.ms",
     .broker_name = "log.message.timestamp.after.max.ms",
     .description = "With CreateTime, a batch is refused if a record's timestamp is further "
                    "ahead of the broker's clock."},
    {.name = "message.timestamp.before.max.ms", .type = Type::kLong, .default_value = kLargest,
     .default_from = "message.timestamp.difference.max.ms",
     .broker_name = "log.message.timestamp.before.max.ms",
     .description = "The same for timestamps behind the broker's clock."},
    {.name = "message.timestamp.difference.max.ms", .type = Type::kLong,
     .description = "The default of the two settings above, as in Kafka 3."},
    {.name = "message.timestamp.type", .type = Type::kString, .words = kTimestampTypes,
     .default_value = 0, .field = &kField<&TopicConfig::timestamp_type>,
     .broker_name = "log.message.timestamp.type",
     .description = "With LogAppendTime, readers see the leader's append time as each record's "
                    "timestamp."},
    {.name = "min.cleanable.dirty.ratio", .type = Type::kDouble, .default_ratio = 0.5,
     .broker_name = "log.cleaner.min.cleanable.ratio",
     .description = "Compaction starts when this share of the bytes in closed segments has "
                    "never been compacted."},
    {.name = "min.compaction.lag.ms", .type = Type::kLong, .default_value = 0,
     .most = kLongestSettingMs, .field = &kField<&TopicConfig::min_compaction_lag_ms>,
     .broker_name = "log.cleaner.min.compaction.lag.ms",
     .description = "Younger records are not compacted."},
    {.name = "min.insync.replicas", .type = Type::kInt, .default_value = 1, .least = 1,
     .most = std::numeric_limits<int16_t>::max(), .may_set_more = true,
     .field = &kField<&TopicConfig::min_insync_replicas>, .broker_name = "min.insync.replicas",
     .description = "A write with `acks=all` waits for [this many "
                    "replicas](#more-replicas-than-a-majority), and always for a majority."},
    {.name = "preallocate", .type = Type::kBoolean, .default_value = 0,
     .broker_name = "log.preallocate", .acts = false,
     .description = kEngineDecides},
    {.name = "remote.copy.lag.bytes", .type = Type::kLong, .least = -1, .acts = false,
     .description = kUploadsAtOnce},
    {.name = "remote.copy.lag.ms", .type = Type::kLong, .least = -1, .acts = false,
     .description = kUploadsAtOnce},
    {.name = "remote.log.copy.disable", .type = Type::kBoolean, .default_value = 0,
     .description = "Nothing more is uploaded or evicted. The remote segments stay readable."},
    {.name = "remote.log.delete.on.disable", .type = Type::kBoolean, .default_value = 0,
     .description = "Allows turning `remote.storage.enable` off, which deletes the remote "
                    "segments."},
    {.name = "remote.storage.enable", .type = Type::kBoolean, .default_value = 0,
     .description = "Closed segments are copied to the object store; see [Tiered "
                    "topics](#tiered-topics)."},
    {.name = "retention.bytes", .type = Type::kLong, .default_value = kUnlimited, .least = 1,
     .may_be_unlimited = true, .kafka_may_set_less = true,
     .field = &kField<&TopicConfig::retention_bytes>,
     .broker_name = "log.retention.bytes",
     .description = "A partition's oldest segments are deleted while at least this much "
                    "remains."},
    {.name = "retention.ms", .type = Type::kLong, .default_value = kUnlimited, .least = 1000,
     .most = kLongestSettingMs, .may_be_unlimited = true, .kafka_may_set_less = true,
     .field = &kField<&TopicConfig::retention_ms>,
     .broker_name = "log.retention.ms",
     .description = "A segment is deleted when its newest record was appended this long ago. "
                    "The active segment is closed at this age, so no record stays more than "
                    "twice as long."},
    {.name = "segment.bytes", .type = Type::kInt, .default_value = limits::kDefaultSegmentBytes,
     .least = limits::kMinSegmentBytes, .most = limits::kMaxSegmentBytes,
     .kafka_may_set_less = true, .field = &kField<&TopicConfig::segment_bytes>,
     .broker_name = "log.segment.bytes",
     .description = "A new segment starts when the active one reaches this size."},
    {.name = "segment.index.bytes", .type = Type::kInt, .default_value = 10'485'760, .least = 4,
     .broker_name = "log.index.size.max.bytes",
     .acts = false, .description = kEngineDecides},
    {.name = "segment.jitter.ms", .type = Type::kLong, .default_value = 0,
     .broker_name = "log.roll.jitter.ms", .acts = false,
     .description = kEngineDecides},
    {.name = "segment.ms", .type = Type::kLong, .default_value = kUnlimited, .least = 1000,
     .most = kLongestSettingMs, .may_be_unlimited = true, .kafka_may_set_less = true,
     .field = &kField<&TopicConfig::segment_ms>,
     .broker_name = "log.roll.ms",
     .description = "A new segment starts when the active one is this old and has records."},
    {.name = "unclean.leader.election.enable", .type = Type::kBoolean, .default_value = 0,
     .broker_name = "unclean.leader.election.enable",
     .description = "A partition whose [replicas are "
                    "lost](../operations/disaster-recovery.md#lost-replicas) continues by "
                    "itself with what remains. This can lose acknowledged records."},
    {.name = "value.format", .type = Type::kString, .words = kValueFormats, .default_value = 0,
     .field = &kField<&TopicConfig::value_format>,
     .known_to_kafka = false,
     .description = "A batch with a [malformed "
                    "value](../guides/message-formats.md#refusing-malformed-values) is refused."
                    " Kafka lacks this setting, so the Kafka listener lists it only when it is "
                    "set."},
});
// clang-format on
static_assert(std::is_sorted(kRows.begin(), kRows.end(),
                             [](const auto& a, const auto& b) { return a.name < b.name; }));

}  // namespace
}  // namespace topic_setting_table

std::span<const TopicSettingRow> TopicSettingRows() { return topic_setting_table::kRows; }

const TopicSettingRow* FindTopicSetting(std::string_view name) {
  const std::span<const TopicSettingRow> rows = TopicSettingRows();
  const auto at = std::partition_point(
      rows.begin(), rows.end(), [name](const TopicSettingRow& row) { return row.name < name; });
  return at != rows.end() && at->name == name ? &*at : nullptr;
}

bool IsAliasRow(const TopicSettingRow& row) {
  return !row.known_to_kafka && row.field != nullptr &&
         std::ranges::any_of(TopicSettingRows(), [&row](const TopicSettingRow& other) {
           return other.field == row.field && other.known_to_kafka;
         });
}

int64_t MaximumOf(const TopicSettingRow& row) {
  if (!row.words.empty()) return static_cast<int64_t>(row.words.size()) - 1;
  if (row.type == TopicSettingType::kBoolean) return 1;
  const bool of_type =
      row.type == TopicSettingType::kInt && row.most == topic_setting_table::kLargest;
  return of_type ? std::numeric_limits<int32_t>::max() : row.most;
}

}  // namespace varve::server
