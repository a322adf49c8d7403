#include "server/controller/replica_mover.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/move_events.h"

namespace varve::server {
namespace {

constexpr EventKind kBrokerLeft{"broker_left", EventLevel::kInfo, "a broker left the cluster"};

// Partitions that may be on the move at once: each copies its log.
constexpr size_t kMaxMoving = 64;
// What could not be done when it was looked at last (nobody could take over) is tried again.
constexpr Nanos kLookInterval = 2 * kSecond;
constexpr size_t kMostAtOnce = 1000;

}  // namespace

ReplicaMover::ReplicaMover(const MetadataFold& fold, const Catalogue& catalogue,
                           const ClusterView& view, const ClusterLoad& load,
                           const BrokerSettings& settings, const Clock& clock, Executor& shard,
                           Propose propose)
    : fold_(fold),
      catalogue_(catalogue),
      view_(view),
      load_(load),
      settings_(settings),
      clock_(clock),
      propose_(std::move(propose)),
      slicer_(shard, clock) {}

void ReplicaMover::Begin() {
  End();
  changing_.clear();
  reporting_ = false;
  suspects_.clear();
  lacking_space_.clear();
  departing_.clear();
  look_ = check_all_ = check_removals_ = true;
}

void ReplicaMover::Notice(const MetadataChanges& changes) {
  if (changes.brokers) look_ = check_all_ = check_removals_ = true;
  for (const TopicRef& topic : changes.put_topics) {
    look_ = true;
    if (!check_all_) unchecked_.insert(topic->name);
  }
  // A former controller does not review, and must not collect the names of deleted topics.
  if (unchecked_.size() > catalogue_.size() + kMostAtOnce) {
    unchecked_.clear();
    check_all_ = true;
  }
  for (const auto& [group, replicas] : changes.removed_groups)
    for (const ReplicaId& replica : replicas) check_removals_ |= HasLeft(replica.node);
}

Brokers ReplicaMover::LookAtBrokers() const {
  Brokers out;
  out.records = fold_.brokers();
  for (const auto& [node, record] : out.records) {
    if (view_.IsLive(node)) out.live.insert(node);
    if (record.duty == BrokerDuty::kActive) out.racks.Add(node, record.info.rack);
  }
  for (const auto& [node, load] : catalogue_.Loads()) out.replicas[node] = load.replicas;
  out.disks = load_.LookAtDisks(control().max_disk_use);
  out.size_of = [&load = load_](GroupId group) { return load.SizeOf(group); };
  return out;
}

// Only where a leader elsewhere can fill the next one. A sole voter's data is the only copy,
// whatever is wrong with it. When the group can do without the replica is for that leader to say
// (PartitionHost::Place).
bool ReplicaMover::CanLose(GroupId group, ReplicaId replica) const {
  const auto leader = view_.LeaderOf(group);
  return leader && leader->node != replica.node && view_.IsLive(leader->node);
}

// A move that cannot finish as it is takes no slot, or it could keep out its own repair. The moves
// of an operator and of the rebalancer take none either: the latter has its own limit.
size_t ReplicaMover::FreeSlots(const Brokers& brokers) const {
  size_t moving = 0;
  for (const GroupId group : catalogue_.MovingGroups()) {
    const auto at = catalogue_.FindPlacement(group);
    const PartitionPlacement& placement = at->placement();
    const auto is_live = [&](const PlacedReplica& placed) {
      return brokers.live.contains(placed.replica.node);
    };
    const auto newest = std::max_element(placement.replicas.begin(), placement.replicas.end(),
                                         [](const PlacedReplica& a, const PlacedReplica& b) {
                                           return a.replica.epoch < b.replica.epoch;
                                         });
    if (placement.moved_from.empty() && is_live(*newest) &&
        !NeedsRenewal(placement, suspects_, brokers) && ++moving == kMaxMoving)
      break;
  }
  return kMaxMoving - moving;
}

bool ReplicaMover::RenewTopic(const TopicEntry& topic, size_t slots, Brokers* brokers,
                              std::vector<EntityChange>* changes, std::vector<Event>* events) {
  bool clean = true;
  for (uint32_t i = 0; i < topic.partitions.size(); ++i) {
    const PartitionPlacement& placement = topic.partitions[i];
    if (!NeedsRenewal(placement, suspects_, *brokers)) continue;
    if (slots == 0) return false;
    if (std::exchange(clean, false)) brokers->CountTopic(topic);
    const auto can_lose = [&](ReplicaId replica) { return CanLose(placement.group, replica); };
    const Renewal renewal = RenewedPlacement(placement, suspects_, can_lose, brokers);
    if (renewal.lacks_space) lacking_space_.insert(placement.group);
    if (!renewal.next) continue;
    changes->push_back(PartitionChange(topic.id, PartitionId(i), *renewal.next));
    events->push_back(RenewalStarted(placement, *renewal.next, *brokers));
    --slots;
  }
  return clean;
}

// Notice covers what changes during the search: a changed broker causes another one afterwards.
Async<void> ReplicaMover::FindTopicsToRenew() {
  const Brokers brokers = LookAtBrokers();
  const auto needs_renewal = [&](const PartitionPlacement& placement) {
    return NeedsRenewal(placement, suspects_, brokers);
  };
  const std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  for (const TopicRef& topic : topics) {
    co_await slicer_.Spend(topic->partitions.size());
    if (std::ranges::none_of(topic->partitions, needs_renewal)) continue;
    unchecked_.insert(topic->name);
    look_ = true;
  }
}

void ReplicaMover::Review(const std::function<bool(TopicId)>& busy) {
  const MonoTime now = clock_.Now();
  if ((!look_ && now < next_look_) || !load_.settled()) return;
  if (!slicer_.running() && std::exchange(check_all_, false))
    slicer_.Run([this] { return FindTopicsToRenew(); });
  look_ = check_all_;
  lacking_space_.clear();
  next_look_ = now + kLookInterval;
  Brokers brokers = LookAtBrokers();
  const size_t slots = FreeSlots(brokers);
  std::vector<EntityChange> changes;
  std::vector<Event> events;
  for (auto at = unchecked_.begin(); at != unchecked_.end() && changes.size() < slots;) {
    const TopicRef topic = catalogue_.Find(*at);
    const bool clean =
        !topic || (!changing_.contains(topic->id) && !busy(topic->id) &&
                   RenewTopic(*topic, slots - changes.size(), &brokers, &changes, &events));
    at = clean ? unchecked_.erase(at) : std::next(at);
  }
  ReviewBrokers(brokers);
  ForgetRemovalsOfTheGone();
  if (!changes.empty()) ProposePartitions(std::move(changes), Announcing(std::move(events)));
}

// A broker that leaves is gone when no partition knows it any more; what it still has to remove
// does not count, since it may be dead.
void ReplicaMover::ReviewBrokers(const Brokers& brokers) {
  for (const auto& [node, record] : brokers.records) {
    if (record.duty != BrokerDuty::kLeaving || catalogue_.CountReplicas(node) > 0) continue;
    const auto controller = view_.LeaderOf(kMetadataGroup);
    if (controller && controller->node == node) continue;  // it hands over first
    if (!departing_.insert(node).second) continue;
    BrokerRecord gone = record;
    gone.duty = BrokerDuty::kLeft;
    gone.maintenance = false;
    propose_({BrokerChange(gone)}, lifetime_.Guard([this, node = node](const absl::Status& status) {
      departing_.erase(node);
      if (status.ok())
        view_.events().Emit(Event(kBrokerLeft, "its replicas have moved").Broker(node));
    }));
  }
}

bool ReplicaMover::HasLeft(NodeId node) const {
  const auto broker = fold_.brokers().find(node);
  return broker != fold_.brokers().end() && broker->second.duty == BrokerDuty::kLeft;
}

// Who has left removes nothing any more.
void ReplicaMover::ForgetRemovalsOfTheGone() {
  if (reporting_ || !check_removals_) return;
  std::vector<ReplicaReport> gone;
  for (const auto& [group, replicas] : fold_.removed_groups()) {
    for (const ReplicaId& replica : replicas)
      if (HasLeft(replica.node)) gone.push_back({ReplicaReport::Kind::kRemoved, group, {replica}});
    if (gone.size() >= kMostAtOnce) break;
  }
  check_removals_ = !gone.empty();
  if (!gone.empty())
    TakeReports(
        gone, [](TopicId) { return false; }, [](absl::Status) {});
}

void ReplicaMover::ProposePartitions(std::vector<EntityChange> changes, Done done) {
  std::set<TopicId> topics;
  for (const EntityChange& change : changes) topics.insert(change.key.topic);
  ProposeFor(topics, std::move(changes), lifetime_.Guard(std::move(done)));
}

ReplicaMover::Done ReplicaMover::Announcing(std::vector<Event> events, Done done) const {
  return [&sink = view_.events(), events = std::move(events),
          done = std::move(done)](absl::Status status) mutable {
    if (status.ok())
      for (const Event& event : events) sink.Emit(event);
    if (done) done(std::move(status));
  };
}

void ReplicaMover::ProposeFor(const std::set<TopicId>& topics, std::vector<EntityChange> changes,
                              Done done) {
  changing_.insert(topics.begin(), topics.end());
  propose_(std::move(changes), [this, alive = lifetime_.token(), topics,
                                done = std::move(done)](absl::Status status) mutable {
    if (!alive.expired()) {
      for (const TopicId& topic : topics) changing_.erase(topic);
      look_ = true;
    }
    done(std::move(status));
  });
}

// --- Reports

void ReplicaMover::TakeReports(const std::vector<ReplicaReport>& reports,
                               const std::function<bool(TopicId)>& busy, Done done) {
  if (reporting_) return done(MakeError(Reason::OVERLOADED, "other reports are being recorded"));
  std::vector<EntityChange> changes;
  std::set<TopicId> topics;
  Removed removed;
  std::vector<Event> events;
  bool postponed = false;
  for (const ReplicaReport& report : reports) {
    const auto at = catalogue_.FindPlacement(report.group);
    if (report.kind == ReplicaReport::Kind::kRemoved) {
      OnRemoved(report, &removed);
    } else if (!at) {
      continue;  // deleted meanwhile
    } else if (report.kind == ReplicaReport::Kind::kSuspect) {
      // Told again until it is not wanted any more: the next controller knows nothing of it.
      const std::vector<ReplicaId> wanted = at->placement().goal();
      for (const ReplicaId& replica : report.replicas) {
        if (std::find(wanted.begin(), wanted.end(), replica) == wanted.end()) continue;
        suspects_.insert({report.group, replica});
        unchecked_.insert(at->topic->name);
        look_ = postponed = true;
      }
    } else if (changing_.contains(at->topic->id) || busy(at->topic->id)) {
      postponed = true;
    } else {
      OnGoalReached(report, &changes, &topics, &removed, &events);
    }
  }
  for (const auto& [group, replicas] : removed)
    changes.push_back(replicas.empty() ? EntityChange{RemovedGroupKey(group), std::nullopt}
                                       : RemovedGroupChange(group, replicas, clock_.Wall()));
  const absl::Status answer = postponed
                                  ? MakeError(Reason::OVERLOADED, "some of it is still to be done")
                                  : absl::OkStatus();
  if (changes.empty()) return done(answer);
  reporting_ = true;
  ProposeFor(topics, std::move(changes),
             Announcing(std::move(events), [this, alive = lifetime_.token(), answer,
                                            done = std::move(done)](absl::Status status) mutable {
               if (!alive.expired()) reporting_ = false;
               done(status.ok() ? answer : std::move(status));
             }));
}

std::vector<ReplicaId>& ReplicaMover::RemovedOf(GroupId group, Removed* removed) const {
  const auto [at, fresh] = removed->try_emplace(group);
  const auto known = fold_.removed_groups().find(group);
  if (fresh && known != fold_.removed_groups().end()) at->second = known->second;
  return at->second;
}

// The report may be of a goal that is not the goal any more.
void ReplicaMover::OnGoalReached(const ReplicaReport& report, std::vector<EntityChange>* changes,
                                 std::set<TopicId>* topics, Removed* removed,
                                 std::vector<Event>* events) const {
  const auto at = catalogue_.FindPlacement(report.group);
  PartitionPlacement next = at->placement();
  if ((next.leaving.empty() && next.moved_from.empty()) || next.goal() != report.replicas) return;
  next.moved_from.clear();
  next.move_reason = MoveReason::kOther;
  std::vector<ReplicaId>& gone = RemovedOf(report.group, removed);
  for (const PlacedReplica& placed : std::exchange(next.leaving, {})) {
    // Its successor has replaced the data. While listed, it would exclude its broker from a
    // recovery.
    if (next.IsAbandoned(placed.replica) && next.OnNode(placed.replica.node) != nullptr) continue;
    if (std::ranges::count(gone, placed.replica) == 0) gone.push_back(placed.replica);
  }
  changes->push_back(PartitionChange(at->topic->id, at->partition, next));
  topics->insert(at->topic->id);
  events->push_back(MoveCompleted(next));
}

void ReplicaMover::OnRemoved(const ReplicaReport& report, Removed* removed) const {
  if (!fold_.removed_groups().contains(report.group)) return;
  std::vector<ReplicaId>& left = RemovedOf(report.group, removed);
  for (const ReplicaId& gone : report.replicas)
    std::erase_if(left, [&](const ReplicaId& replica) {
      return replica.node == gone.node && replica.epoch <= gone.epoch;
    });
}

}  // namespace varve::server
