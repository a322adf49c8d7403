// Kafka's topic settings for tiered storage, and the rules that tie them to the others.
#ifndef VARVE_SERVER_CLUSTER_TIER_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_TIER_SETTINGS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "server/api/messages.h"

namespace varve::server {

struct TierSettings {
  bool enabled = false;            // remote.storage.enable
  bool copy_disabled = false;      // remote.log.copy.disable
  bool delete_on_disable = false;  // remote.log.delete.on.disable
  // The values that act, with -2 resolved to those of the whole log. -1: no limit.
  int64_t local_retention_ms = -1;
  int64_t local_retention_bytes = -1;
};

TierSettings TierSettingsOf(const TopicConfig& config);

// INVALID_CONFIG for what Kafka refuses. `before` is the default configuration for a new topic.
absl::Status CheckTierSettings(const TopicConfig& before, const TopicConfig& config);

// The size at which a segment ends. Only closed segments are evicted, so unless the topic sets the
// size, a small local.retention.bytes lowers it.
uint64_t SegmentBytesWithTiering(const TopicConfig& config);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TIER_SETTINGS_H_
