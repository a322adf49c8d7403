// Controller: partitions that have lost the majority of their replicas for good.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/controller.h"
#include "server/controller/lost_replicas.h"

namespace varve::server {
namespace {

constexpr size_t kMostRestartsAtOnce = 1000;

bool IsLedByLiveBroker(const ClusterView& view, GroupId group) {
  const auto leader = view.LeaderOf(group);
  return leader && view.IsLive(leader->node);
}

bool MayHaveLostReplicas(const MetadataFold& fold) {
  return std::any_of(fold.brokers().begin(), fold.brokers().end(), [](const auto& broker) {
    return broker.second.metadata_epoch > ReplicaEpoch(1) ||
           broker.second.duty == BrokerDuty::kLeaving;
  });
}

Condition LossCondition(const LostReplicas& lost, bool stuck) {
  std::string nodes;
  for (const NodeId node : lost.nodes) nodes += StrCat(nodes.empty() ? "" : ", ", node);
  std::string cause = lost.nodes.size() == 1 ? StrCat("the replica on node ", nodes, " is lost")
                                             : StrCat("the replicas on nodes ", nodes, " are lost");
  if (!stuck) {
    cause += " and not rebuilt yet";
  } else if (lost.survivor) {
    cause += StrCat("; the partition can continue with what node ", *lost.survivor, " holds");
  } else {
    cause += "; the partition can only start again empty";
  }
  return {stuck ? ConditionCode::kReplicasLost : ConditionCode::kUnderReplicated, 0,
          std::move(cause), NodeId{}, GroupId{}};
}

}  // namespace

std::vector<Condition> Controller::DescribeLostReplicas() const {
  std::vector<Condition> out;
  if (!CheckDeciding().ok() || !MayHaveLostReplicas(fold_)) return out;
  const Brokers brokers = mover_->LookAtBrokers();
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    for (const PartitionPlacement& placement : topic->partitions) {
      LostReplicas lost = FindLostReplicas(placement, brokers);
      const bool stuck = lost.majority && !IsLedByLiveBroker(view_, placement.group);
      for (const PlacedReplica& placed : placement.leaving)
        if (placement.IsAbandoned(placed.replica)) lost.nodes.insert(placed.replica.node);
      if (lost.nodes.empty()) continue;
      out.push_back(LossCondition(lost, stuck));
      out.back().group = placement.group;
    }
  }
  return out;
}

absl::StatusOr<EntityChange> Controller::RecoveryOf(const TopicEntry& topic, PartitionId partition,
                                                    const Brokers& brokers) const {
  const PartitionPlacement& placement = topic.partitions[partition.value()];
  const LostReplicas lost = FindLostReplicas(placement, brokers);
  const auto refuse = [&](std::string_view why) {
    return MakeError(Reason::INVALID_REQUEST, "partition ", partition, " of topic \"", topic.name,
                     "\" is not recovered: ", why);
  };
  if (IsLedByLiveBroker(view_, placement.group)) return refuse("it has a leader");
  if (!lost.majority)
    return refuse(
        "its replicas may still elect a leader; start, replace or decommission the brokers that "
        "are down");
  VARVE_RETURN_IF_ERROR(catalogue_.RequireFeatureLevel(kFeatureLevel6, "recovering a partition"));
  const NodeId preferred = placement.replicas.front().replica.node;
  const NodeId node =
      lost.survivor.value_or(brokers.live.contains(preferred) ? preferred : options_.self.node);
  const PartitionPlacement next = RecoveredPlacement(placement, node, brokers);
  if (mover_->suspects().contains({placement.group, next.founders.front()}))
    return refuse(StrCat("the remaining replica on node ", node, " is suspect"));
  return PartitionChange(topic.id, partition, next);
}

void Controller::AcceptLoss(const TopicEntry& topic, PartitionId partition, Done done) {
  const absl::StatusOr<EntityChange> change = RecoveryOf(topic, partition, mover_->LookAtBrokers());
  if (!change.ok()) return done(change.status());
  ProposeOperatorsChoice(topic.id, {*change}, std::move(done));
}

void Controller::ElectUncleanLeaders() {
  if (!MayHaveLostReplicas(fold_) || !unclean_election_.BeginReview(clock_.Now())) return;
  const Brokers brokers = mover_->LookAtBrokers();
  std::vector<EntityChange> changes;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    if (!AllowsUncleanElection(topic->config) || IsBusy(topic->id) || mover_->IsChanging(topic->id))
      continue;
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      absl::StatusOr<EntityChange> change = RecoveryOf(*topic, PartitionId(i), brokers);
      if (change.ok() && unclean_election_.NoteStuck(topic->partitions[i].group) &&
          changes.size() < kMostRestartsAtOnce)
        changes.push_back(*std::move(change));
    }
  }
  if (!changes.empty()) mover_->ProposePartitions(std::move(changes), [](const absl::Status&) {});
}

// The command leaves this broker as the only member of the metadata group. The others are not added
// again before this has finished, so a restart in between continues the work.
bool Controller::RestartLostPartitions() {
  if (host_.recovery_number() == 0 || !log_.alone() || view_.brokers().size() < 2 ||
      !metadata_.core().log().configuration().learners.empty())
    return false;
  const Brokers brokers = mover_->LookAtBrokers();
  const NodeId self = options_.self.node;
  bool unfinished = false;
  std::vector<EntityChange> changes;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    const bool busy = IsBusy(topic->id) || mover_->IsChanging(topic->id);
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      const PartitionPlacement& placement = topic->partitions[i];
      if (RemainingReplica(placement, self, brokers) != nullptr) continue;
      unfinished = true;
      if (busy || changes.size() == kMostRestartsAtOnce) break;
      changes.push_back(
          PartitionChange(topic->id, PartitionId(i), RecoveredPlacement(placement, self, brokers)));
    }
  }
  if (!changes.empty()) mover_->ProposePartitions(std::move(changes), [](const absl::Status&) {});
  return unfinished;
}

}  // namespace varve::server
