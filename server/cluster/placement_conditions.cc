#include "server/cluster/placement_conditions.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/racks.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

size_t CountStayingBrokers(const ClusterView& view) {
  return static_cast<size_t>(std::ranges::count_if(
      view.brokers(), [&](const BrokerInfo& broker) { return !view.LeavingFor(broker.node); }));
}

void AddSharedRacks(const Catalogue& catalogue, const ClusterView& view,
                    std::vector<Condition>* out) {
  Racks racks;
  std::map<NodeId, std::string> names;
  for (const BrokerInfo& broker : view.brokers()) {
    if (view.LeavingFor(broker.node)) continue;
    racks.Add(broker.node, broker.rack);
    names[broker.node] = broker.rack;
  }
  if (racks.size() == names.size()) return;
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      const std::vector<NodeId> nodes = topic->partitions[i].nodes();
      const std::optional<NodeId> crowded = racks.FindCrowded(nodes);
      if (!crowded) continue;
      std::string cause =
          StrCat("rack \"", names[*crowded], "\" holds ", racks.CountBeside(*crowded, nodes),
                 " of ", nodes.size(), " replicas:");
      for (const NodeId node : nodes)
        if (racks.Of(node) == racks.Of(*crowded)) cause += StrCat(" node ", node);
      out->push_back({ConditionCode::kSharedRack, 0, std::move(cause), NodeId{},
                      topic->partitions[i].group, topic->name, PartitionId(i)});
    }
  }
}

void AddTooFewReplicas(const TopicEntry& topic, size_t brokers, WallTime now,
                       std::vector<Condition>* out) {
  const auto count = [](const PartitionPlacement& each) { return each.replicas.size(); };
  const auto add = [&](ConditionCode code, size_t replicas, const std::string& cause, Nanos age) {
    const auto first = std::ranges::find(topic.partitions, replicas, count);
    out->push_back({code, age, StrCat("topic \"", topic.name, "\" has ", cause), NodeId{},
                    first->group, topic.name,
                    PartitionId(static_cast<uint32_t>(first - topic.partitions.begin()))});
  };
  const size_t fewest = count(*std::ranges::min_element(topic.partitions, {}, count));
  const bool internal = IsInternalTopic(topic.name);
  const size_t due = DueReplicas(topic, brokers);
  const auto pairs = std::ranges::count(topic.partitions, 2u, count);
  if ((internal ? fewest : topic.replication_factor) < due) {
    const int64_t age_ms = topic.promised_replication_factor != 0 ? now - topic.created : 0;
    add(ConditionCode::kBelowDefaultReplication, fewest,
        StrCat(fewest, " of its ", due, " default replicas"),
        std::max<int64_t>(age_ms, 0) * kMillisecond);
  } else if (pairs > 0) {
    add(ConditionCode::kTwoReplicas, 2,
        StrCat("two replicas in ", pairs, " of its ", topic.partitions.size(),
               " partitions, and needs both for a majority"),
        0);
  } else if (fewest == 1 && brokers >= 3 && topic.wanted_replication_factor == 0) {
    add(ConditionCode::kSingleReplica, 1, "one replica, so the loss of a disk loses its records",
        0);
  }
}

}  // namespace

// A user's topic waits for a third broker, because with two replicas either broker could stop it.
size_t DueReplicas(const TopicEntry& topic, size_t brokers) {
  if (IsInternalTopic(topic.name)) return std::min(kMaxDefaultReplicas, brokers);
  const size_t regained =
      brokers < 3 ? 1 : std::min<size_t>(topic.final_replication_factor(), brokers);
  return std::max<size_t>(topic.promised_replication_factor, regained);
}

void AddPlacementConditions(const Catalogue& catalogue, const ClusterView& view, WallTime now,
                            std::vector<Condition>* out) {
  const size_t brokers = CountStayingBrokers(view);
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX))
    AddTooFewReplicas(*topic, brokers, now, out);
  AddSharedRacks(catalogue, view, out);
  for (const BrokerInfo& broker : view.brokers())
    if (view.InMaintenance(broker.node))
      out->push_back({ConditionCode::kInMaintenance, 0,
                      StrCat("node ", broker.node, " is in maintenance"), broker.node, GroupId{}});
}

void AddTooFewMetadataVoters(const Configuration& members, const ClusterView& view,
                             std::vector<Condition>* out) {
  size_t voters = members.voters.size();
  if (!members.outgoing.empty()) voters = std::min(voters, members.outgoing.size());
  if (voters >= 3 || CountStayingBrokers(view) < 3) return;
  out->push_back({ConditionCode::kBelowDefaultReplication, 0,
                  StrCat("the metadata has ", voters, " of its 3 default voters"), NodeId{},
                  kMetadataGroup});
}

}  // namespace varve::server
