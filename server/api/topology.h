// Topology: which brokers and topics exist and who leads each partition.
#ifndef VARVE_SERVER_API_TOPOLOGY_H_
#define VARVE_SERVER_API_TOPOLOGY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/api/messages.h"
#include "server/api/request_context.h"

namespace varve::server {

struct TopicSummary {
  std::string name;
  TopicId id;
  uint32_t partitions = 0;
};

struct PartitionRoute {
  NodeId leader;                 // 0 while no live leader is known.
  Term leader_epoch;             // The term of `leader`.
  std::vector<NodeId> replicas;  // The first is the preferred leader.
  // Those of `replicas` that a pending reassignment adds and removes.
  std::vector<NodeId> adding = {};
  std::vector<NodeId> removing = {};
  std::vector<NodeId> lagging = {};  // Those of `replicas` that have not caught up with the leader.
};

struct BrokerRoute {
  NodeId node;
  std::string kafka_address;  // host:port; empty for this broker and for those without Kafka.
  bool live = false;
  std::string rack = {};                    // Empty for a broker without one.
  std::string external_kafka_address = {};  // As kafka_address, for the external listener.
  // Of a broker that is not live. Absent if it has announced its stop, and 0 if it was never heard.
  std::optional<MonoTime> lost_since = {};
};

struct ClusterRoutes {
  ClusterId id;
  NodeId self;
  NodeId controller;                 // 0 while none is known.
  std::vector<BrokerRoute> brokers;  // In order of node, this broker included.
  // When another broker last began or ceased to be live.
  std::optional<MonoTime> liveness_changed = {};
};

// This broker's data directory.
struct StorageSummary {
  std::string path;
  bool failed = false;
  int64_t total_bytes = -1;  // Of its file system; -1 while unknown.
  int64_t usable_bytes = -1;
};

enum class CoordinatorType : uint8_t { kGroup = 0, kTransaction = 1 };  // As in Kafka.

// Routing information for listeners. Look-ups read this broker's copy of the metadata on the
// calling thread and visit no shard, so they are cheap and may lag the controller slightly. They
// hide the internal topics. Thread-safe.
class Topology {
 public:
  virtual ~Topology() = default;

  // Admission control for a request that only makes look-ups. Fails while the broker starts,
  // stops, or has left its cluster, because its metadata may then be incomplete.
  [[nodiscard]] virtual absl::Status Admit(const RequestContext& context) const = 0;

  [[nodiscard]] virtual ClusterRoutes Cluster() const = 0;
  [[nodiscard]] virtual StorageSummary Storage() const = 0;
  // Fails with UNKNOWN_TOPIC, or with INVALID_TOPIC_NAME for a name that no topic can have.
  [[nodiscard]] virtual absl::StatusOr<TopicSummary> FindTopic(std::string_view name) const = 0;
  [[nodiscard]] virtual std::optional<TopicSummary> FindTopicById(TopicId id) const = 0;
  // Fails like FindTopic.
  [[nodiscard]] virtual absl::StatusOr<TopicConfig> FindTopicConfig(
      std::string_view name) const = 0;
  // The settings that topics inherit from the cluster.
  [[nodiscard]] virtual TopicConfig TopicDefaults() const = 0;
  // In order of name.
  [[nodiscard]] virtual std::vector<TopicSummary> Topics() const = 0;
  // In order of partition; empty when the topic does not exist.
  [[nodiscard]] virtual std::vector<PartitionRoute> Routes(TopicId topic) const = 0;
  [[nodiscard]] virtual std::optional<PartitionRoute> Route(std::string_view topic,
                                                            PartitionId partition) const = 0;

  // Returns the broker that coordinates a group or a transactional id. Fails with UNKNOWN_TOPIC
  // until the CoordinatorTopic exists, and with LEADER_UNKNOWN.
  [[nodiscard]] virtual absl::StatusOr<NodeId> FindCoordinator(CoordinatorType type,
                                                               std::string_view key) const = 0;
  // The internal topic of these coordinators, for BrokerService::EnsureTopic.
  [[nodiscard]] virtual std::string_view CoordinatorTopic(CoordinatorType type) const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_TOPOLOGY_H_
