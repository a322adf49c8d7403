#include "server/service/local_topology.h"

#include <algorithm>
#include <cstdint>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "common/base/redrive_topic.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/internal_topics.h"

namespace varve::server {
namespace {

TopicSummary SummaryOfTopic(const TopicEntry& topic) {
  return {topic.name, topic.id, static_cast<uint32_t>(topic.partitions.size())};
}

// Whether clients still need this broker, as the leader of a partition or as a coordinator.
bool LeadsForClients(const LocalTopologyParts& parts, NodeId node) {
  for (const std::string_view name : {kGroupsTopic, kTransactionsTopic}) {
    const InternalTopic& topic = InternalTopicNamed(name);
    for (uint32_t i = 0; i < topic.partitions; ++i)
      if (const auto leader = parts.view.LeaderOf(topic.first + i); leader && leader->node == node)
        return true;
  }
  return parts.view.LeaderCounts().contains(node);
}

}  // namespace

absl::Status LocalTopology::Admit(const RequestContext& context) const {
  return parts_.gate.Admit(context, Rpc::kListTopics, {}).status();
}

ClusterRoutes LocalTopology::Cluster() const {
  ClusterRoutes cluster{parts_.cluster, parts_.self, NodeId{}, {{parts_.self, "", true}}};
  const MonoTime now = parts_.clock.Now();
  cluster.liveness_changed = parts_.view.liveness_changed();
  if (const auto controller = parts_.view.LeaderOf(kMetadataGroup))
    cluster.controller = controller->node;
  for (const BrokerInfo& broker : parts_.view.brokers()) {
    if (broker.node == parts_.self) {
      cluster.brokers.front().rack = broker.rack;
      continue;
    }
    cluster.brokers.push_back({broker.node, broker.kafka_address, parts_.view.IsLive(broker.node),
                               broker.rack, broker.external.kafka});
    BrokerRoute& route = cluster.brokers.back();
    // A broker that has announced its stop is gone for clients once it leads nothing, and until it
    // is ready again. It gets no `lost_since`, because no client should wait for it.
    if (parts_.view.RestartStageOf(broker.node, now) != RestartStage::kAway) {
      route.lost_since = parts_.view.LostSince(broker.node).value_or(MonoTime{});
    } else if (route.live && !LeadsForClients(parts_, broker.node)) {
      route.live = false;
      cluster.liveness_changed = now;
    }
  }
  std::sort(cluster.brokers.begin(), cluster.brokers.end(),
            [](const BrokerRoute& a, const BrokerRoute& b) { return a.node < b.node; });
  return cluster;
}

absl::StatusOr<TopicSummary> LocalTopology::FindTopic(std::string_view name) const {
  const TopicRef topic = IsInternalTopic(name) ? nullptr : parts_.catalogue.Find(name);
  if (topic) return SummaryOfTopic(*topic);
  VARVE_RETURN_IF_ERROR(CheckTopicName(name));
  return UnknownTopic(name);
}

std::optional<TopicSummary> LocalTopology::FindTopicById(TopicId id) const {
  const TopicRef topic = parts_.catalogue.FindById(id);
  if (!topic || IsInternalTopic(topic->name)) return std::nullopt;
  return SummaryOfTopic(*topic);
}

absl::StatusOr<TopicConfig> LocalTopology::FindTopicConfig(std::string_view name) const {
  VARVE_RETURN_IF_ERROR(CheckTopicName(name));
  if (const TopicRef topic = parts_.catalogue.Find(name)) return topic->config;
  return UnknownTopic(name);
}

std::vector<TopicSummary> LocalTopology::Topics() const {
  std::vector<TopicSummary> topics;
  for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX))
    if (!IsInternalTopic(topic->name) && !IsRedriveTopic(topic->name))
      topics.push_back(SummaryOfTopic(*topic));
  return topics;
}

PartitionRoute LocalTopology::RouteOf(const PartitionPlacement& placement) const {
  PartitionRoute route;
  for (const PlacedReplica& placed : placement.replicas)
    route.replicas.push_back(placed.replica.node);
  // During a reassignment the departing replicas still serve, and one of them may lead.
  for (const PlacedReplica& placed : placement.leaving)
    if (std::count(route.replicas.begin(), route.replicas.end(), placed.replica.node) == 0) {
      route.replicas.push_back(placed.replica.node);
      route.removing.push_back(placed.replica.node);
    }
  const std::vector<NodeId>& before = placement.moved_from;
  for (const PlacedReplica& placed : placement.replicas)
    if (!before.empty() && std::count(before.begin(), before.end(), placed.replica.node) == 0)
      route.adding.push_back(placed.replica.node);
  // A leader below the least term resigns at once, and clients must not learn its epoch.
  if (const auto leader = parts_.view.LeaderOf(placement.group);
      leader && leader->term >= placement.recovery_term) {
    route.leader_epoch = leader->term;
    if (parts_.view.IsLive(leader->node)) route.leader = leader->node;
  }
  for (const NodeId node : route.replicas) {
    // The leader may not have heard of a new replica yet.
    const bool is_new =
        node != route.leader && std::count(route.adding.begin(), route.adding.end(), node) > 0;
    if (is_new || (parts_.lag != nullptr && parts_.lag->Lags(route.leader, placement.group, node)))
      route.lagging.push_back(node);
  }
  return route;
}

std::vector<PartitionRoute> LocalTopology::Routes(TopicId id) const {
  std::vector<PartitionRoute> routes;
  const TopicRef topic = parts_.catalogue.FindById(id);
  if (!topic || IsInternalTopic(topic->name)) return routes;
  for (const PartitionPlacement& placement : topic->partitions)
    routes.push_back(RouteOf(placement));
  return routes;
}

std::optional<PartitionRoute> LocalTopology::Route(std::string_view name,
                                                   PartitionId partition) const {
  const TopicRef topic = IsInternalTopic(name) ? nullptr : parts_.catalogue.Find(name);
  if (!topic || partition.value() >= topic->partitions.size()) return std::nullopt;
  return RouteOf(topic->partitions[partition.value()]);
}

absl::StatusOr<NodeId> LocalTopology::FindCoordinator(CoordinatorType type,
                                                      std::string_view key) const {
  const TopicRef topic = parts_.catalogue.Find(CoordinatorTopic(type));
  if (!topic) return MakeError(Reason::UNKNOWN_TOPIC, "the coordinators are being created");
  const uint32_t number = PartitionForKey(key, static_cast<uint32_t>(topic->partitions.size()));
  const NodeId leader = RouteOf(topic->partitions[number]).leader;
  if (leader == NodeId{})
    return MakeError(Reason::LEADER_UNKNOWN, "the coordinator is being elected");
  return leader;
}

std::string_view LocalTopology::CoordinatorTopic(CoordinatorType type) const {
  return type == CoordinatorType::kGroup ? kGroupsTopic : kTransactionsTopic;
}

}  // namespace varve::server
