// Controller: partitions that have lost the majority of their replicas for good.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/controller/cluster_load.h"
#include "server/controller/controller.h"
#include "server/controller/loss_forecast.h"
#include "server/controller/lost_replicas.h"
#include "server/controller/replica_mover.h"
#include "storage/recovery_number.h"

namespace varve::server {
namespace {

constexpr size_t kMostRestartsAtOnce = 1000;

constexpr EventKind kPartitionRecovered{"partition_recovered", EventLevel::kWarn,
                                        "a partition continues without its lost replicas"};

Event RecoveryEvent(const PartitionPlacement& next, const LostReplicas& lost, std::string why) {
  return Event(kPartitionRecovered, std::move(why))
      .Broker(next.founders.front().node)
      .Partition(next.group)
      .Detail("survivors", SurvivorsText(lost));
}

// A log may have grown until the last of the lost brokers went down, so earlier reports are
// ignored.
LostReplicas ExamineReplicas(const PartitionPlacement& placement, const Brokers& brokers,
                             const ClusterView& view, const ClusterLoad& load) {
  LostReplicas lost = FindLostReplicas(placement, brokers);
  if (!lost.majority) return lost;
  MonoTime since;
  for (const NodeId node : lost.nodes)
    since = std::max(since, view.LostSince(node).value_or(since));
  RankSurvivors([&](NodeId node) { return load.EndOn(placement.group, node, since); }, &lost);
  return lost;
}

// Returns a broker that is down and may return with a replica of the partition.
std::optional<NodeId> AbsentSurvivor(const PartitionPlacement& placement, const Brokers& brokers) {
  for (const auto& [node, record] : brokers.records)
    if (brokers.IsActive(node) && !brokers.live.contains(node) &&
        RemainingReplica(placement, node, brokers) != nullptr)
      return node;
  return std::nullopt;
}

std::string AbsentSurvivorText(NodeId node) {
  return StrCat("node ", node,
                " is down and may hold the newest records; start it, or if it is lost too, replace "
                "it or run 'varve broker decommission ",
                node, "'");
}

bool IsLedByLiveBroker(const ClusterView& view, GroupId group) {
  const auto leader = view.LeaderOf(group);
  return leader && view.IsLive(leader->node);
}

bool MayHaveLostReplicas(const std::map<NodeId, BrokerRecord>& brokers) {
  return std::any_of(brokers.begin(), brokers.end(), [](const auto& broker) {
    return broker.second.metadata_epoch > ReplicaEpoch(1) ||
           broker.second.duty == BrokerDuty::kLeaving;
  });
}

// Whether `log` has every entry that may have been committed in the other replica.
bool HoldsCommitted(const raft::LogView& log, const MetadataReplicaState& other) {
  const auto has = [&](Index index, Term term) {
    return index < log.start().index || log.Has(index, term);
  };
  if (!has(other.commit_index, other.commit_term)) return false;
  if (has(other.last_index, other.last_term)) return true;
  // The commit index lags after a crash. But a leader that was elected later had all committed
  // entries. A recovery is no election, and skips at least 1,000 terms.
  constexpr uint64_t kMostElections = 100;
  const auto later =
      log.TermAt(log.LargestIndexWithTermAtMost(log.last_index(), other.last_term) + 1);
  return later && later->value() - other.last_term.value() <= kMostElections;
}

// Whether the controller has chosen this replica to continue, and has not refilled the others yet.
bool IsContinuingFrom(const PartitionPlacement& placement, const PlacedReplica& remaining) {
  return placement.abandoned_through != ReplicaEpoch{} && !placement.leaving.empty() &&
         placement.founders == std::vector{remaining.replica};
}

// Whether the node's present directory may still hold a replica that a recovery has given up.
bool MayHoldAbandoned(NodeId node, const PartitionPlacement& placement,
                      const MetadataFold& metadata, const Brokers& brokers) {
  const auto is_abandoned = [&](ReplicaId replica) {
    return replica.node == node && placement.IsAbandoned(replica);
  };
  for (const PlacedReplica& placed : placement.leaving)
    if (is_abandoned(placed.replica) && !IsOfFormerDirectory(placed, brokers)) return true;
  // A removal is recorded only after the refill. If the node has a replica, that one has replaced
  // the old data, and only the report of the removal is missing.
  const auto removed = metadata.removed_groups().find(placement.group);
  return removed != metadata.removed_groups().end() &&
         std::ranges::any_of(removed->second, is_abandoned) &&
         RemainingReplica(placement, node, brokers) == nullptr;
}

}  // namespace

// A recovery leaves one member in the metadata group, and the others are added when they are live.
bool Controller::IsMissing(NodeId node) const {
  if (host_.recovery_number() == 0 || view_.IsLive(node)) return false;
  const Configuration& members = metadata_.core().log().configuration();
  for (const auto* list : {&members.voters, &members.outgoing, &members.learners})
    if (std::ranges::count(*list, node, &ReplicaId::node) > 0) return false;
  return true;
}

Brokers Controller::BrokersForRecovery() const {
  Brokers brokers = mover_->LookAtBrokers();
  for (auto& [node, record] : brokers.records) {
    if (record.duty == BrokerDuty::kActive && IsMissing(node) &&
        IsDeclaredLost(host_.throttle().settings(), host_.recovery_number(), node))
      record.duty = BrokerDuty::kLeaving;
  }
  return brokers;
}

// A survivor is refused if taking it in would overwrite something that it may have acknowledged.
absl::Status Controller::CheckSurvivor(const JoinRequest& request) const {
  const NodeId node = request.broker.node;
  const auto refuse = [](const auto&... why) {
    return MakeError(Reason::FOREIGN_DIRECTORY, "the cluster recovered without this broker, ",
                     why...);
  };
  if (storage::KindOfRecovery(host_.recovery_number()) == storage::RecoveryKind::kExclusive)
    return refuse("from the replicas of one survivor alone");
  if (!HoldsCommitted(metadata_.core().log(), *request.metadata))
    return refuse(
        "which has metadata that the recovered cluster lacks. If 'varved recover' also ",
        "ran on this directory, run it with --undo and start again. Otherwise it ran on "
        "a survivor with older metadata: stop that broker, undo it there, and run it here");
  if (!IsMissing(node)) return absl::OkStatus();
  const Brokers brokers = mover_->LookAtBrokers();
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    for (size_t i = 0; i < topic->partitions.size(); ++i) {
      if (MayHoldAbandoned(node, topic->partitions[i], fold_, brokers))
        return refuse("and has given up its replica of ", topic->name, "/", i);
    }
  }
  return absl::OkStatus();
}

std::vector<Condition> Controller::DescribeLostReplicas() const {
  std::vector<Condition> out;
  if (!CheckDeciding().ok()) return out;
  const Brokers brokers = BrokersForRecovery();
  if (!MayHaveLostReplicas(brokers.records)) return out;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    for (const PartitionPlacement& placement : topic->partitions) {
      LostReplicas lost = ExamineReplicas(placement, brokers, view_, *load_);
      const bool led = IsLedByLiveBroker(view_, placement.group);
      const bool stopped = !led && 2 * lost.nodes.size() >= placement.replicas.size();
      const auto absent = stopped ? AbsentSurvivor(placement, brokers) : std::nullopt;
      if (absent && IsMissing(*absent)) {
        out.push_back({ConditionCode::kReplicasLost, 0,
                       StrCat("its majority is lost, but ", AbsentSurvivorText(*absent)), NodeId{},
                       placement.group});
        continue;
      }
      lost.majority = lost.majority && !led;
      for (const PlacedReplica& placed : placement.leaving)
        if (placement.IsAbandoned(placed.replica)) lost.nodes.insert(placed.replica.node);
      if (lost.nodes.empty()) continue;
      out.push_back({lost.majority ? ConditionCode::kReplicasLost : ConditionCode::kUnderReplicated,
                     0, LossText(lost), NodeId{}, placement.group});
    }
  }
  return out;
}

absl::StatusOr<Controller::Recovery> Controller::RecoveryOf(const TopicEntry& topic,
                                                            PartitionId partition,
                                                            const Brokers& brokers,
                                                            std::string_view cause) const {
  const PartitionPlacement& placement = topic.partitions[partition.value()];
  const LostReplicas lost = ExamineReplicas(placement, brokers, view_, *load_);
  const auto refuse = [&](std::string_view why, Reason reason = Reason::INVALID_REQUEST) {
    return MakeError(reason, "partition ", partition, " of topic \"", topic.name,
                     "\" is not recovered: ", why);
  };
  if (IsLedByLiveBroker(view_, placement.group)) return refuse("it has a leader");
  if (const auto absent = AbsentSurvivor(placement, brokers); absent && IsMissing(*absent))
    return refuse(AbsentSurvivorText(*absent));
  if (!lost.majority)
    return refuse(
        "its replicas may still elect a leader; start, replace or decommission the brokers that "
        "are down");
  if (const auto awaited = AwaitedSurvivor(lost))
    return refuse(StrCat("node ", *awaited, " has not reported where its log ends yet"),
                  Reason::OVERLOADED);
  const NodeId preferred = placement.replicas.front().replica.node;
  NodeId node = brokers.live.contains(preferred) ? preferred : options_.self.node;
  if (!lost.survivors.empty()) node = lost.survivors.front().replica.node;
  const PartitionPlacement next =
      RecoveredPlacement(topic, partition, node, brokers, clock_.Wall());
  if (mover_->suspects().contains({placement.group, next.founders.front()}))
    return refuse(StrCat("the remaining replica on node ", node, " is suspect"));
  return Recovery{PartitionChange(topic.id, partition, next),
                  RecoveryEvent(next, lost, std::string(cause))};
}

void Controller::AcceptLoss(const TopicEntry& topic, PartitionId partition, Done done) {
  const absl::StatusOr<Recovery> recovery =
      RecoveryOf(topic, partition, BrokersForRecovery(), "an operator accepted the loss");
  if (!recovery.ok()) return done(recovery.status());
  ProposeOperatorsChoice(topic.id, {recovery->change},
                         mover_->Announcing({recovery->event}, std::move(done)));
}

void Controller::ElectUncleanLeaders() {
  if (!MayHaveLostReplicas(fold_.brokers()) || !unclean_election_.BeginReview(clock_.Now())) return;
  // Missing brokers do not count as lost here, because a survivor may start late.
  const Brokers brokers = mover_->LookAtBrokers();
  std::vector<EntityChange> changes;
  std::vector<Event> events;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    if (!AllowsUncleanElection(topic->config) || IsBusy(topic->id) || mover_->IsChanging(topic->id))
      continue;
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      absl::StatusOr<Recovery> recovery =
          RecoveryOf(*topic, PartitionId(i), brokers, "the topic allows unclean leader elections");
      if (!recovery.ok() || !unclean_election_.NoteStuck(topic->partitions[i].group) ||
          changes.size() == kMostRestartsAtOnce)
        continue;
      changes.push_back(std::move(recovery->change));
      events.push_back(std::move(recovery->event));
    }
  }
  if (!changes.empty())
    mover_->ProposePartitions(std::move(changes), mover_->Announcing(std::move(events)));
}

// The command leaves this broker as the only member of the metadata group. The others are not added
// again before this has finished, so a restart in between continues the work.
bool Controller::RestartLostPartitions() {
  using storage::RecoveryKind;
  const RecoveryKind kind = storage::KindOfRecovery(host_.recovery_number());
  const bool waits = kind == RecoveryKind::kOnlySurvivor;
  if (host_.recovery_number() == 0 || kind == RecoveryKind::kLostBrokers ||
      (waits && survivor_wait_.has_survivor()) || !log_.alone() || view_.brokers().size() < 2 ||
      !metadata_.core().log().configuration().learners.empty())
    return false;
  const Brokers brokers = BrokersForRecovery();
  const auto is_missing = [this](const BrokerInfo& broker) { return IsMissing(broker.node); };
  if (waits && !survivor_wait_.IsOver(clock_.Now()) &&
      std::ranges::any_of(view_.brokers(), is_missing))
    return true;
  const NodeId self = options_.self.node;
  bool unfinished = false;
  std::vector<EntityChange> changes;
  std::vector<Event> events;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    const bool busy = IsBusy(topic->id) || mover_->IsChanging(topic->id);
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      const PartitionPlacement& placement = topic->partitions[i];
      const PlacedReplica* remaining = RemainingReplica(placement, self, brokers);
      // After an exclusive recovery, the command has already forced the replicas here.
      if (remaining != nullptr && (!waits || IsLedByLiveBroker(view_, placement.group) ||
                                   IsContinuingFrom(placement, *remaining) ||
                                   !FindLostReplicas(placement, brokers).majority))
        continue;
      unfinished = true;
      if (busy || changes.size() == kMostRestartsAtOnce) break;
      const auto next = RecoveredPlacement(*topic, PartitionId(i), self, brokers, clock_.Wall());
      changes.push_back(PartitionChange(topic->id, PartitionId(i), next));
      events.push_back(RecoveryEvent(next, ExamineReplicas(placement, brokers, view_, *load_),
                                     "an operator declared this broker the only survivor"));
    }
  }
  if (!changes.empty())
    mover_->ProposePartitions(std::move(changes), mover_->Announcing(std::move(events)));
  return unfinished;
}

}  // namespace varve::server
