#include "server/cluster/tier_settings.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

// The value of local.retention.* that stands for retention.*.
constexpr int64_t kSameAsRetention = -2;
constexpr uint64_t kLeastTieredSegmentBytes = 8 * limits::kMiB;

// `name` is that of the limit for the whole log.
int64_t LocalLimit(std::string_view name, const TopicConfig& config) {
  const int64_t local = EffectiveSetting(StrCat("local.", name), config);
  return local == kSameAsRetention ? EffectiveSetting(name, config) : local;
}

absl::Status CheckLocalLimit(std::string_view name, const TopicConfig& config, bool copy_disabled) {
  const int64_t whole = EffectiveSetting(name, config);
  const int64_t local = LocalLimit(name, config);
  // The cluster's default must suit topics of any retention, which then deletes first.
  if (config.inherited.contains(StrCat("local.", name))) return absl::OkStatus();
  // A value that was clamped keeps its text.
  if (local == whole || local == StoredInteger(name, config)) return absl::OkStatus();
  if (whole != kUnlimited && (local == kUnlimited || local > whole))
    return MakeError(Reason::INVALID_CONFIG, "local.", name, " ", local, " keeps more than ", name,
                     " ", whole);
  if (!copy_disabled) return absl::OkStatus();
  return MakeError(Reason::INVALID_CONFIG,
                   "with remote.log.copy.disable, nothing is evicted: local.", name,
                   " must be -2 or equal to ", name);
}

}  // namespace

TierSettings TierSettingsOf(const TopicConfig& config) {
  return {EffectiveSetting("remote.storage.enable", config) != 0,
          EffectiveSetting("remote.log.copy.disable", config) != 0,
          EffectiveSetting("remote.log.delete.on.disable", config) != 0,
          LocalLimit("retention.ms", config), LocalLimit("retention.bytes", config)};
}

absl::Status CheckTierSettings(const TopicConfig& before, const TopicConfig& config) {
  const TierSettings tier = TierSettingsOf(config);
  if (!tier.enabled) {
    if (tier.delete_on_disable || !TierSettingsOf(before).enabled) return absl::OkStatus();
    return MakeError(Reason::INVALID_CONFIG,
                     "turning remote.storage.enable off deletes the records that are only in the "
                     "object store: set remote.log.delete.on.disable=true to confirm that, or "
                     "remote.log.copy.disable=true to keep them and stop uploading");
  }
  if (IsCompacted(config))
    return MakeError(Reason::INVALID_CONFIG,
                     "remote.storage.enable requires cleanup.policy=delete: a compacted topic "
                     "stays on the brokers' disks");
  if (IsIndexed(config))
    return MakeError(Reason::INVALID_CONFIG,
                     "a topic cannot have both remote.storage.enable and key.index: every new "
                     "replica would have to download the whole history to build its index");
  VARVE_RETURN_IF_ERROR(CheckLocalLimit("retention.ms", config, tier.copy_disabled));
  return CheckLocalLimit("retention.bytes", config, tier.copy_disabled);
}

uint64_t SegmentBytesWithTiering(const TopicConfig& config) {
  const uint64_t bytes = SegmentBytesOfTopic(config);
  const TierSettings tier = TierSettingsOf(config);
  const bool chosen = config.segment_bytes != 0 || StoredInteger("internal.segment.bytes", config);
  if (chosen || !tier.enabled || tier.local_retention_bytes == kUnlimited) return bytes;
  return std::clamp(static_cast<uint64_t>(tier.local_retention_bytes) / 2, kLeastTieredSegmentBytes,
                    bytes);
}

}  // namespace varve::server
