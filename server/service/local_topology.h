// LocalTopology: Topology on this broker's catalogue and cluster view.
#ifndef VARVE_SERVER_SERVICE_LOCAL_TOPOLOGY_H_
#define VARVE_SERVER_SERVICE_LOCAL_TOPOLOGY_H_

#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/api/gate.h"
#include "server/api/topology.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/replica_lag.h"

namespace varve::server {

// All references outlive the service.
struct LocalTopologyParts {
  Gate& gate;
  const Catalogue& catalogue;
  const ClusterView& view;
  const Clock& clock;
  ClusterId cluster;
  NodeId self;
  std::function<StorageSummary()> storage;
  const ReplicaLag* lag = nullptr;  // Null for a broker without peers.
};

// Thread-safe. It has no state of its own.
class LocalTopology final : public Topology {
 public:
  explicit LocalTopology(LocalTopologyParts parts) : parts_(std::move(parts)) {}

  absl::Status Admit(const RequestContext& context) const override;
  ClusterRoutes Cluster() const override;
  StorageSummary Storage() const override { return parts_.storage(); }
  absl::StatusOr<TopicSummary> FindTopic(std::string_view name) const override;
  std::optional<TopicSummary> FindTopicById(TopicId id) const override;
  absl::StatusOr<TopicConfig> FindTopicConfig(std::string_view name) const override;
  TopicConfig TopicDefaults() const override { return parts_.catalogue.topic_defaults(); }
  std::vector<TopicSummary> Topics() const override;
  std::vector<PartitionRoute> Routes(TopicId topic) const override;
  std::optional<PartitionRoute> Route(std::string_view topic, PartitionId partition) const override;
  absl::StatusOr<NodeId> FindCoordinator(CoordinatorType type, std::string_view key) const override;
  std::string_view CoordinatorTopic(CoordinatorType type) const override;

 private:
  [[nodiscard]] PartitionRoute RouteOf(const PartitionPlacement& placement) const;

  const LocalTopologyParts parts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_TOPOLOGY_H_
