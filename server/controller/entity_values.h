// Values of the metadata partition: between varve.state.v1 and what the broker works with.
#ifndef VARVE_SERVER_CONTROLLER_ENTITY_VALUES_H_
#define VARVE_SERVER_CONTROLLER_ENTITY_VALUES_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "server/api/peer_service.h"
#include "server/cluster/topic_entry.h"
#include "server/controller/entity_key.h"

namespace varve::server {

class StoredSettings;

// One record of a metadata batch; no value: a tombstone.
struct EntityChange {
  EntityKey key;
  std::optional<std::string> value;  // a serialised message of varve.state.v1
};

// What is expected of a broker (BrokerDuty of varve.state.v1).
enum class BrokerDuty : uint8_t { kActive = 0, kLeaving = 1, kLeft = 2 };

// A broker as its entity tells.
struct BrokerRecord {
  BrokerInfo info;
  ReplicaEpoch metadata_epoch;  // grows with each directory of the node
  WallTime joined;
  BrokerDuty duty = BrokerDuty::kActive;
  NodeId replacement;  // of a leaving one; 0: anybody
  bool maintenance = false;
  std::vector<DirectoryId> retired_directories = {};  // oldest first
  uint64_t maintenance_order = 0;                     // as in BrokerValue
  bool operator==(const BrokerRecord&) const = default;
};

// All entities of topics are in this namespace.
inline constexpr std::string_view kNamespace = "default";

// It leaves out the settings that the topic inherits.
EntityChange TopicChange(const TopicEntry& topic);
// The cluster's defaults for topic settings. The value is a TopicValue that has only settings.
EntityKey TopicDefaultsKey();
bool IsTopicDefaultsKey(const EntityKey& key);
EntityChange TopicDefaultsChange(const TopicConfig& defaults);
absl::StatusOr<TopicConfig> ReadTopicDefaults(std::string_view value);
EntityChange PartitionChange(TopicId topic, PartitionId partition,
                             const PartitionPlacement& placement);
EntityChange RemovedGroupChange(GroupId group, const std::vector<ReplicaId>& replicas,
                                WallTime now);
EntityChange BrokerChange(const BrokerRecord& broker);
EntityChange FeatureLevelChange(uint32_t level);

// The settings that hold for the cluster, from feature level 13.
EntityKey ClusterSettingsKey();
[[nodiscard]] bool IsClusterSettingsKey(const EntityKey& key);
EntityChange ClusterSettingsChange(const StoredSettings& settings);

// DATA_LOSS when the bytes are not such a value. Of a topic without its partitions: as many as the
// topic has, empty.
absl::StatusOr<std::shared_ptr<TopicEntry>> ReadTopicValue(TopicId id, std::string_view value);
absl::StatusOr<PartitionPlacement> ReadPartitionValue(std::string_view value);
absl::StatusOr<std::vector<ReplicaId>> ReadRemovedGroupValue(std::string_view value);
absl::StatusOr<uint32_t> ReadFeatureLevelValue(std::string_view value);
absl::StatusOr<BrokerRecord> ReadBrokerValue(NodeId node, std::string_view value);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_ENTITY_VALUES_H_
