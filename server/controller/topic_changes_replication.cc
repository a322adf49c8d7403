// TopicChanges: how many replicas partitions have, and on which brokers.
#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/placement_conditions.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/cluster_load.h"
#include "server/controller/replica_growth.h"
#include "server/controller/replica_mover.h"
#include "server/controller/topic_changes.h"

namespace varve::server {
namespace {

constexpr EventKind kReplicationAdjusted{"replication_adjusted", EventLevel::kInfo,
                                         "the controller changed a topic's replication factor"};

// The review of pending replication reads every topic.
constexpr Nanos kReplicationReviewInterval = kSecond;

bool HaveReplicas(const TopicEntry& topic, size_t replicas) {
  return std::ranges::all_of(topic.partitions, [&](const PartitionPlacement& placement) {
    return placement.replicas.size() == replicas;
  });
}

// Explains why none of the `candidates` takes the replica. A disk that has not been reported yet
// takes nothing, but may well have space.
absl::Status NoSpaceFor(const TopicEntry& topic, size_t partition, const Brokers& brokers,
                        const std::set<NodeId>& candidates, std::string_view where) {
  for (const NodeId node : candidates)
    if (const Disk* disk = brokers.disks.Find(node); disk != nullptr && disk->awaited)
      return MakeError(Reason::OVERLOADED, "node ", node,
                       " has not reported its free disk space yet");
  const int64_t bytes = brokers.size_of(topic.partitions[partition].group);
  return MakeError(Reason::INVALID_REPLICATION, "a replica of partition ", partition,
                   " of topic \"", topic.name, "\" has ", (bytes >> 20) + 1,
                   " MiB, which would take ", where,
                   " past the limit: free space, or raise the limit with 'varve cluster rebalance "
                   "--max-disk-use'");
}

}  // namespace

void TopicChanges::ReviewReplication() {
  size_t active = 0;
  size_t live = 0;
  for (const auto& [node, record] : parts_.fold.brokers()) {
    if (record.duty != BrokerDuty::kActive) continue;
    ++active;
    if (parts_.view.IsLive(node)) ++live;
  }
  const auto possible = static_cast<uint32_t>(std::min(active, kMaxDefaultReplicas));
  if (possible == 0 || !parts_.load.settled()) return;
  for (const InternalTopic& internal : kInternalTopics)
    if (const TopicRef topic = parts_.catalogue.Find(internal.name))
      SetReplication(topic, possible);
  if (brokers_.ReplacesOneOfTwo(parts_.fold.brokers()))
    for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX))
      if (topic->replication_factor > possible) SetReplication(topic, possible);
  if (possible == 1 || !replication_pending_ || parts_.clock.Now() < next_replication_review_)
    return;
  next_replication_review_ = parts_.clock.Now() + kReplicationReviewInterval;
  replication_pending_ = false;
  for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX)) {
    const auto wanted = static_cast<uint32_t>(std::min(DueReplicas(*topic, active), active));
    if (wanted <= topic->replication_factor) continue;
    replication_pending_ = true;
    // The new broker may replace a dead one, which could not leave a topic that counted on both.
    if (wanted <= live) SetReplication(topic, wanted);
  }
}

void TopicChanges::ChooseReplication(uint32_t replicas, TopicEntry* topic) const {
  topic->promised_replication_factor = 0;
  topic->wanted_replication_factor = replicas;
}

// Below feature level 13, the one replica that a single broker allowed was recorded as a choice. A
// cluster that has had other brokers cannot tell which of its topics had none.
void TopicChanges::ForgetForcedReplication() {
  if (!parts_.catalogue.has_least_level() || parts_.catalogue.feature_level() >= kFeatureLevel13 ||
      parts_.fold.brokers().size() > 1)
    return;
  for (const TopicRef& topic : parts_.catalogue.List("", SIZE_MAX)) {
    if (topic->wanted_replication_factor != 1 || IsBusy(topic->id)) continue;
    TopicEntry altered = *topic;
    ChooseReplication(kMaxDefaultReplicas, &altered);
    ProposeChanges({altered.id}, {TopicChange(altered)}, [](const absl::Status&) {});
  }
}

// The next review tries again if the topic is busy, or too few brokers are live and have space.
void TopicChanges::SetReplication(const TopicRef& topic, uint32_t replicas) {
  if (HaveReplicas(*topic, replicas) || IsBusy(topic->id) || parts_.mover.IsChanging(topic->id))
    return;
  auto altered = std::make_shared<TopicEntry>(*topic);
  std::vector<EntityChange> changes;
  if (!ChangeReplication(replicas, altered.get(), &changes).ok()) return;
  if (replicas >= altered->promised_replication_factor) altered->promised_replication_factor = 0;
  changes.insert(changes.begin(), TopicChange(*altered));
  Event event(kReplicationAdjusted, replicas < topic->replication_factor
                                        ? "fewer brokers remain"
                                        : "enough brokers are available");
  event.Topic(topic->name).Field("from", topic->replication_factor).Field("to", replicas);
  ProposeAlteration(altered->id, changes, {event}, [](const absl::StatusOr<TopicRef>&) {});
}

// The first replicas in different racks stay; others come to the brokers that have the fewest.
absl::Status TopicChanges::ChangeReplication(uint32_t replicas, TopicEntry* topic,
                                             std::vector<EntityChange>* changes) {
  if (HaveReplicas(*topic, replicas)) return absl::OkStatus();
  Brokers brokers = parts_.mover.LookAtBrokers();
  brokers.CountTopic(*topic);
  for (size_t i = 0; i < topic->partitions.size(); ++i) {
    PartitionPlacement& placement = topic->partitions[i];
    std::vector<NodeId> nodes = placement.nodes();
    // A smaller set that kept a dead broker in place of a live one could never be reached.
    for (const NodeId node : placement.nodes())
      if (nodes.size() > replicas && !brokers.live.contains(node)) std::erase(nodes, node);
    nodes = KeptNodes(std::move(nodes), replicas, brokers.racks);
    const Growth growth = GrowReplicas(placement.group, replicas, &nodes, &brokers);
    if (growth == Growth::kLacksSpace) {
      std::set<NodeId> others = brokers.live;
      for (const NodeId node : nodes) others.erase(node);
      return NoSpaceFor(*topic, i, brokers, others, "any other disk");
    }
    if (growth == Growth::kLacksBrokers)
      return MakeError(Reason::INVALID_REPLICATION, "replication factor ", replicas,
                       " needs as many live brokers");
    placement = WithReplicasOn(placement, nodes, brokers);
    changes->push_back(
        PartitionChange(topic->id, PartitionId(static_cast<uint32_t>(i)), placement));
  }
  topic->replication_factor = replicas;
  return absl::OkStatus();
}

absl::Status TopicChanges::CheckAssignments(const std::vector<std::vector<NodeId>>& assignments,
                                            size_t replicas) const {
  const std::vector<NodeId> active = brokers_.BrokersForReplicas(SIZE_MAX);
  for (const std::vector<NodeId>& nodes : assignments) {
    std::set<NodeId> named;
    for (const NodeId node : nodes) {
      if (!std::binary_search(active.begin(), active.end(), node))
        return MakeError(Reason::UNKNOWN_BROKER, "node ", node,
                         " is no active broker of the cluster");
      if (!named.insert(node).second)
        return MakeError(Reason::INVALID_REPLICATION, "node ", node, " is named twice");
    }
    if (nodes.empty())
      return MakeError(Reason::INVALID_REPLICATION, "a partition needs at least one replica");
    if (nodes.size() != replicas)
      return MakeError(Reason::INVALID_REPLICATION, "the topic has ", replicas,
                       " replicas, and the request names ", nodes.size(), " nodes");
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<EntityChange>> TopicChanges::PlanMove(TopicEntry topic,
                                                                 const ControllerCall& call) const {
  const PartitionId partition(call.move_partition().partition());
  const bool cancel = call.kafka().cancel();
  PartitionPlacement& placement = topic.partitions[partition.value()];
  if (cancel && placement.moved_from.empty())
    return MakeError(Reason::INVALID_REQUEST, "partition ", partition, " of topic \"", topic.name,
                     "\" is not being moved");
  const std::vector<NodeId> nodes =
      cancel ? placement.moved_from : NodesOf(call.move_partition().replica_nodes());
  const bool any_count = call.kafka().any_count() || cancel;
  absl::Status status =
      CheckAssignments({nodes}, any_count ? nodes.size() : topic.replication_factor);
  if (!status.ok()) return status;
  const Brokers brokers = parts_.mover.LookAtBrokers();
  const int64_t bytes = brokers.size_of(placement.group);
  for (const NodeId node : nodes)
    if (!cancel && !placement.MayBeOn(node) && !brokers.disks.Fits(node, bytes))
      return NoSpaceFor(topic, partition.value(), brokers, {node},
                        StrCat("the disk of node ", node));

  const bool resizes = nodes.size() != placement.replicas.size();
  placement = Reassigned(placement, nodes, brokers);
  // A cancellation pins too, or the rebalancer would start the same move again.
  placement.pinned = true;
  std::vector<EntityChange> changes = {PartitionChange(topic.id, partition, placement)};
  // While partitions differ, the topic's replication factor is that of the largest.
  size_t most = 0;
  for (const PartitionPlacement& each : topic.partitions)
    most = std::max(most, each.replicas.size());
  if (resizes) {
    topic.replication_factor = static_cast<uint32_t>(most);
    ChooseReplication(topic.replication_factor, &topic);
    changes.insert(changes.begin(), TopicChange(topic));
  }
  return changes;
}

}  // namespace varve::server
