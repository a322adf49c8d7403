#include "server/cluster/rack_conditions.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/membership.h"
#include "server/cluster/racks.h"
#include "server/cluster/readiness.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

// Groups the brokers by their rack or by their machine, which the functions below treat as a rack.
// As everywhere, a broker without a name for it counts as a rack of its own.
struct RackLayout {
  static RackLayout OfRacks(const ClusterView& view) { return {view, &BrokerInfo::rack, "rack"}; }
  static RackLayout OfMachines(const ClusterView& view) {
    return {view, &BrokerInfo::machine, "machine"};
  }

  RackLayout(const ClusterView& view, std::string BrokerInfo::*field, const char* noun) {
    for (const BrokerInfo& broker : view.brokers()) {
      const std::string& name = broker.*field;
      if (racks.Add(broker.node, name) == first_nodes.size()) first_nodes.push_back(broker.node);
      if (!view.LeavingFor(broker.node)) staying.Add(broker.node, name);
      if (!name.empty()) names[broker.node] = StrCat(noun, " \"", name, "\"");
    }
  }

  [[nodiscard]] std::string RackOf(NodeId node) const {
    const auto at = names.find(node);
    return at == names.end() ? StrCat("node ", node) : at->second;
  }

  Racks racks;
  Racks staying;
  std::vector<NodeId> first_nodes;  // one of each rack
  std::map<NodeId, std::string> names;
};

// How many of a partition's replicas a write needs. The metadata has no topic.
size_t ReplicasToWrite(size_t replicas, const TopicEntry* topic) {
  const int64_t min_insync = topic == nullptr ? 1 : topic->config.min_insync_replicas.value_or(1);
  return std::max(replicas / 2 + 1, std::min(static_cast<size_t>(min_insync), replicas));
}

bool StopsWithRackOf(NodeId lost, const std::vector<NodeId>& nodes, const TopicEntry* topic,
                     const Racks& racks) {
  return nodes.size() - racks.CountBeside(lost, nodes) < ReplicasToWrite(nodes.size(), topic);
}

// Fewer than three replicas, and a min.insync.replicas that requires all of them, do not count:
// those tolerate no lost broker, whatever the racks.
bool DependsOnRackOf(NodeId lost, const std::vector<NodeId>& nodes, const TopicEntry* topic,
                     const Racks& racks) {
  const bool needs_all = ReplicasToWrite(nodes.size(), topic) == nodes.size();
  return nodes.size() >= 3 && StopsWithRackOf(lost, nodes, needs_all ? nullptr : topic, racks);
}

// Empty if any rack may fail.
std::string EssentialRackText(const std::vector<NodeId>& nodes, const TopicEntry* topic,
                              const RackLayout& layout) {
  if (nodes.empty()) return "";
  const NodeId node = layout.racks.InFullestRack(nodes);
  if (!DependsOnRackOf(node, nodes, topic, layout.racks)) return "";
  return StrCat(layout.RackOf(node), " holds ", layout.racks.CountBeside(node, nodes), " of ",
                nodes.size(), topic == nullptr ? " voters of the metadata" : " replicas",
                ", and a write needs ", ReplicasToWrite(nodes.size(), topic));
}

void AddEssentialOfVoters(ConditionCode code, GroupId group, const Configuration& members,
                          const TopicEntry* topic, const RackLayout& layout,
                          std::vector<Condition>* out) {
  std::string cause = EssentialRackText(NodesOfReplicas(members.voters), topic, layout);
  if (cause.empty()) cause = EssentialRackText(NodesOfReplicas(members.outgoing), topic, layout);
  if (!cause.empty()) out->push_back({code, 0, cause, NodeId{}, group});
}

// Reports a topic once, and leaves what a move can improve to `shared_rack`.
void AddEssentialRackOfTopic(const TopicEntry& topic, const RackLayout& layout,
                             std::vector<Condition>* out) {
  size_t affected = 0;
  for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
    const std::vector<NodeId> nodes = topic.partitions[i].nodes();
    const std::string cause = EssentialRackText(nodes, &topic, layout);
    if (cause.empty() || layout.staying.FindCrowded(nodes) || ++affected > 1) continue;
    out->push_back({ConditionCode::kEssentialRack, 0, cause, NodeId{}, topic.partitions[i].group,
                    topic.name, PartitionId(i)});
  }
  if (affected > 1)
    out->back().cause += StrCat("; ", affected, " partitions of the topic depend on one rack");
}

std::string RackLossText(NodeId lost, const Configuration& metadata,
                         const std::vector<TopicRef>& topics, const RackLayout& layout) {
  const Racks& racks = layout.racks;
  std::string text = StrCat("the loss of ", layout.RackOf(lost), " would stop ");
  const auto contact = [&](NodeId node) {
    return racks.Of(node) == racks.Of(lost) ? PeerContact::kSilent : PeerContact::kConnected;
  };
  if (IsCutOff(metadata, contact)) return text + "the whole cluster";
  if (StopsWithRackOf(lost, NodesOfReplicas(metadata.voters), nullptr, racks))
    text += "the metadata and ";
  size_t all = 0, stopped = 0, stopped_internal = 0;
  for (const TopicRef& topic : topics) {
    const bool internal = IsInternalTopic(topic->name);
    if (!internal) all += topic->partitions.size();
    for (const PartitionPlacement& placement : topic->partitions)
      if (StopsWithRackOf(lost, placement.nodes(), topic.get(), racks))
        ++(internal ? stopped_internal : stopped);
  }
  text += StrCat(stopped, " of ", all, " partitions");
  if (stopped_internal > 0)
    text +=
        StrCat(", and ", stopped_internal, " internal ones with groups, transactions or queues");
  return text;
}

// What a broker reports as its machine without the setting: a UUID in lower case.
bool IsBootId(std::string_view machine) {
  constexpr std::string_view kShape = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  return std::ranges::equal(machine, kShape, [](char c, char shape) {
    return shape == '-' ? c == '-' : (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
  });
}

// Brokers that share one machine, which nobody has named, are a trial that need not outlast it. A
// broker that has not reported its machine yet may belong to such a trial.
bool IsTrialOnOneMachine(const ClusterView& view) {
  std::set<std::string> machines;
  for (const BrokerInfo& broker : view.brokers())
    if (!broker.machine.empty()) machines.insert(broker.machine);
  return machines.size() <= 1 && std::ranges::all_of(machines, IsBootId);
}

bool AnythingDependsOn(NodeId lost, const Configuration& metadata,
                       const std::vector<TopicRef>& topics, const Racks& racks) {
  for (const TopicRef& topic : topics)
    for (const PartitionPlacement& placement : topic->partitions)
      if (DependsOnRackOf(lost, placement.nodes(), topic.get(), racks)) return true;
  return DependsOnRackOf(lost, NodesOfReplicas(metadata.voters), nullptr, racks) ||
         DependsOnRackOf(lost, NodesOfReplicas(metadata.outgoing), nullptr, racks);
}

// Reports each machine once, because one move of a broker cures all of its partitions.
void AddEssentialMachines(const Configuration& metadata, const Catalogue& catalogue,
                          const ClusterView& view, std::vector<Condition>* out) {
  if (IsTrialOnOneMachine(view)) return;
  const RackLayout machines = RackLayout::OfMachines(view);
  for (size_t machine = 0; machine < machines.racks.size(); ++machine) {
    if (machines.racks.BrokersIn(machine) < 2) continue;
    const NodeId first = machines.first_nodes[machine];
    const std::vector<TopicRef> topics = catalogue.List("", SIZE_MAX);
    if (!AnythingDependsOn(first, metadata, topics, machines.racks)) continue;
    std::string cause = StrCat("nodes ", first);
    for (const auto& [node, name] : machines.names)
      if (node != first && machines.racks.Of(node) == machine) cause += StrCat(", ", node);
    cause += " run together, and " + RackLossText(first, metadata, topics, machines);
    out->push_back({ConditionCode::kEssentialMachine, 0, std::move(cause), first, GroupId{}});
  }
}

void AddEssentialsOfMove(GroupId group, const Configuration& members, const TopicEntry* topic,
                         const ClusterView& view, std::vector<Condition>* out) {
  if (const RackLayout racks = RackLayout::OfRacks(view); racks.racks.size() >= 3)
    AddEssentialOfVoters(ConditionCode::kEssentialRack, group, members, topic, racks, out);
  // No move can cure one machine for all brokers, which the controller reports.
  if (const RackLayout machines = RackLayout::OfMachines(view);
      machines.racks.size() > 1 && !IsTrialOnOneMachine(view))
    AddEssentialOfVoters(ConditionCode::kEssentialMachine, group, members, topic, machines, out);
}

}  // namespace

void AddRackConditions(GroupId group, const Configuration& members, const Catalogue& catalogue,
                       const ClusterView& view, std::vector<Condition>* out) {
  if (group != kMetadataGroup) {
    const auto at = catalogue.FindPlacement(group);
    if (at && !AreReplicas(members, at->placement().goal()))
      AddEssentialsOfMove(group, members, at->topic.get(), view, out);
    return;
  }
  AddEssentialMachines(members, catalogue, view, out);
  const RackLayout layout = RackLayout::OfRacks(view);
  if (layout.names.empty() || layout.racks.size() < 2) return;
  const std::vector<TopicRef> topics = catalogue.List("", SIZE_MAX);
  if (layout.racks.size() == 2) {
    const auto loss = [&](size_t rack) {
      return RackLossText(layout.first_nodes[rack], members, topics, layout);
    };
    out->push_back({ConditionCode::kTwoRacks, 0, loss(0) + "; " + loss(1), NodeId{}, GroupId{}});
    return;
  }
  AddEssentialOfVoters(ConditionCode::kEssentialRack, group, members, nullptr, layout, out);
  for (const TopicRef& topic : topics) AddEssentialRackOfTopic(*topic, layout, out);
}

}  // namespace varve::server
