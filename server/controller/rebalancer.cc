#include "server/controller/rebalancer.h"

#include <algorithm>
#include <optional>
#include <tuple>

#include "server/api/broker_metrics.h"

namespace varve::server {
namespace {

// Brokers that join or fail together are planned for together. It is also longer than a broker
// takes to register its rack after the feature level has risen.
constexpr Nanos kBrokersSettle = 3 * kSecond;
// A plan reads every partition, so a larger cluster plans less often.
constexpr Nanos kLeastBetweenPlans = kSecond;
constexpr Nanos kBetweenPlansPerPartition = 100'000;
constexpr size_t kMostPinsAtOnce = 1000;

std::vector<NodeId> AddedNodes(const std::vector<NodeId>& from, std::vector<NodeId> to) {
  std::erase_if(
      to, [&](NodeId node) { return std::find(from.begin(), from.end(), node) != from.end(); });
  return to;
}

}  // namespace

Rebalancer::Rebalancer(RebalanceSettings settings, ReplicaMover& mover, const Catalogue& catalogue,
                       const ClusterView& view, const Clock& clock, RebalanceMetrics& metrics)
    : settings_(settings),
      mover_(mover),
      catalogue_(catalogue),
      view_(view),
      clock_(clock),
      metrics_(metrics) {}

void Rebalancer::Begin() {
  End();
  began_ = clock_.Now();
}

void Rebalancer::End() {
  DropPlan();
  requested_ = pins_recorded_ = false;
  standings_.clear();
  dead_.clear();
  started_.clear();
  metrics_.planned_moves = 0;
  metrics_.active_moves = 0;
}

void Rebalancer::DropPlan() {
  waiting_.clear();
  planned_ = 0;
  stale_ = true;
}

bool Rebalancer::steady() const {
  return running() && !standings_.empty() &&
         std::none_of(standings_.begin(), standings_.end(),
                      [](const auto& each) { return each.second.first == Standing::kDown; });
}

// Drops the plan if a broker's standing has changed.
Brokers Rebalancer::LookAtBrokers() {
  Brokers brokers = mover_.LookAtBrokers();
  const MonoTime now = clock_.Now();
  decltype(standings_) standings;
  dead_.clear();
  for (const auto& [node, record] : brokers.records) {
    if (record.duty == BrokerDuty::kLeft) continue;
    Standing standing = record.duty == BrokerDuty::kLeaving ? Standing::kLeaving : Standing::kLive;
    if (standing == Standing::kLive && !brokers.live.contains(node)) {
      const Nanos silent = now - std::max(began_, view_.LostSince(node).value_or(began_));
      const bool dead = settings_.dead_after > 0 && silent >= settings_.dead_after;
      standing = dead ? Standing::kDead : Standing::kDown;
      if (dead) dead_.insert(node);
    }
    standings[node] = {standing, record.info.rack};
  }
  if (standings == standings_) return brokers;
  standings_ = std::move(standings);
  DropPlan();
  // A broker that comes and goes all the time must not hold up the others for ever.
  if (now >= settled_) settled_ = now + kBrokersSettle;
  return brokers;
}

bool Rebalancer::HasLeader(GroupId group) const {
  const auto leader = view_.LeaderOf(group);
  return leader && view_.IsLive(leader->node);
}

// The plan's own moves change the metadata and the leaders, so those count only once it is used up.
bool Rebalancer::PlanIsOld() const {
  if (stale_ || partitions_ != catalogue_.partition_count()) return true;
  return (planned_ == 0 || !running()) && (revision_ != catalogue_.revision() ||
                                           (lacked_leaders_ && view_changes_ != view_.changes()));
}

void Rebalancer::Replan(const Brokers& brokers) {
  DropPlan();
  stale_ = false;
  revision_ = catalogue_.revision();
  view_changes_ = view_.changes();
  partitions_ = catalogue_.partition_count();
  next_plan_ = clock_.Now() + std::max(kLeastBetweenPlans,
                                       static_cast<Nanos>(partitions_) * kBetweenPlansPerPartition);
  lacked_leaders_ = false;
  const auto leader_of = [&](GroupId group) -> std::optional<NodeId> {
    const auto leader = view_.LeaderOf(group);
    if (leader && brokers.live.contains(leader->node)) return leader->node;
    lacked_leaders_ = true;
    return std::nullopt;
  };
  for (PlannedMove& move :
       PlanRebalance(catalogue_.List("", SIZE_MAX), brokers, dead_, leader_of)) {
    // Lower node ids get free slots first. In the queue of a higher one, a move with two receivers
    // would block that queue until the lower one had received everything else.
    const std::vector<NodeId> added = AddedNodes(move.from, move.to);
    waiting_[*std::min_element(added.begin(), added.end())].push_back(std::move(move));
    ++planned_;
  }
}

void Rebalancer::Review(const Busy& busy) {
  if (catalogue_.feature_level() < kPlacementFeatureLevel) return;
  const Brokers brokers = LookAtBrokers();
  const std::set<GroupId> moving = catalogue_.MovingGroups();
  // Assignments that are proposed and not yet applied would be missing from the counts.
  if (const MonoTime now = clock_.Now(); now >= settled_ && !proposing_) {
    std::map<NodeId, size_t> incoming = CountIncoming(moving);
    if (now >= next_plan_ && PlanIsOld()) Replan(brokers);
    if (planned_ == 0 && started_.empty() && !PlanIsOld()) requested_ = false;
    if (!pins_recorded_) RecordInferredPins(brokers, busy);
    if (running()) StartMoves(brokers, std::move(incoming), busy);
  }
  metrics_.planned_moves = static_cast<int64_t>(planned_);
  metrics_.active_moves = static_cast<int64_t>(moving.size());
}

void Rebalancer::Start() {
  // A plan that was not running may be older than the metadata.
  if (!running()) stale_ = true;
  requested_ = true;
}

// A move without a leader copies nothing, and must not hold up others.
std::map<NodeId, size_t> Rebalancer::CountIncoming(const std::set<GroupId>& moving) {
  std::erase_if(started_, [&](const auto& each) { return !moving.contains(each.first); });
  std::map<NodeId, size_t> incoming;
  for (const GroupId group : moving) {
    if (!HasLeader(group)) continue;
    const auto at = catalogue_.FindPlacement(group);
    for (const NodeId node : AddedNodes(NodesBeforeMove(at->placement()), at->placement().nodes()))
      ++incoming[node];
  }
  return incoming;
}

bool Rebalancer::IsStillValid(const PlannedMove& move, const PartitionPlacement& now,
                              const Brokers& brokers) const {
  return now.nodes() == move.from && !IsPinned(now, brokers) && HasLeader(move.group) &&
         (!now.moving() || move.reason == MoveReason::kDeadBroker);
}

void Rebalancer::StartMoves(const Brokers& brokers, std::map<NodeId, size_t> incoming,
                            const Busy& busy) {
  const auto is_full = [&](NodeId node) { return incoming[node] >= settings_.moves_per_broker; };
  std::vector<EntityChange> changes;
  for (auto& [receiver, moves] : waiting_) {
    for (; !moves.empty(); moves.pop_front(), --planned_) {
      const PlannedMove& move = moves.front();
      const auto at = catalogue_.FindPlacement(move.group);
      if (!at || !IsStillValid(move, at->placement(), brokers)) {
        stale_ = true;
        continue;
      }
      const std::vector<NodeId> added = AddedNodes(move.from, move.to);
      const TopicId topic = at->topic->id;
      if (std::any_of(added.begin(), added.end(), is_full) || busy(topic) ||
          mover_.IsChanging(topic))
        break;
      for (const NodeId node : added) ++incoming[node];
      changes.push_back(
          PartitionChange(topic, at->partition, Reassigned(at->placement(), move.to, brokers)));
      started_[move.group] = move.reason;
    }
  }
  if (changes.empty()) return;
  proposing_ = true;
  const size_t count = changes.size();
  // The mover calls back only while it exists, and the controller destroys both together.
  mover_.ProposePartitions(std::move(changes), [this, count](const absl::Status& status) {
    proposing_ = false;
    if (status.ok()) metrics_.started_moves.Add(count);
    if (!status.ok()) stale_ = true;
  });
}

// The inference depends on brokers that may leave later, so its result is written down.
void Rebalancer::RecordInferredPins(const Brokers& brokers, const Busy& busy) {
  std::vector<EntityChange> changes;
  pins_recorded_ = true;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      if (topic->partitions[i].pinned.has_value() || !IsPinned(topic->partitions[i], brokers))
        continue;
      pins_recorded_ = false;
      if (busy(topic->id) || mover_.IsChanging(topic->id) || changes.size() == kMostPinsAtOnce)
        break;
      PartitionPlacement pinned = topic->partitions[i];
      pinned.pinned = true;
      changes.push_back(PartitionChange(topic->id, PartitionId(i), pinned));
    }
  }
  if (!changes.empty()) mover_.ProposePartitions(std::move(changes), [](const absl::Status&) {});
}

RebalanceReply Rebalancer::Describe() {
  const Brokers brokers = LookAtBrokers();
  if (PlanIsOld() && !proposing_) Replan(brokers);
  RebalanceReply reply;
  reply.automatic = settings_.automatic;
  reply.running = running();
  DescribeBrokers(&reply);
  DescribeMoves(&reply);
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX))
    for (uint32_t i = 0; i < topic->partitions.size(); ++i)
      if (IsPinned(topic->partitions[i], brokers) && ++reply.pinned_partitions <= kMaxListedMoves)
        reply.pinned.push_back({topic->name, PartitionId(i)});
  return reply;
}

void Rebalancer::DescribeBrokers(RebalanceReply* reply) const {
  static constexpr std::string_view kNames[] = {"live", "down", "dead", "leaving"};
  std::map<NodeId, NodeLoad> loads = catalogue_.Loads();
  std::map<NodeId, uint64_t> leaders = view_.LeaderCounts();
  std::map<NodeId, int64_t> gains;
  for (const auto& [receiver, moves] : waiting_) {
    for (const PlannedMove& move : moves) {
      const auto at = catalogue_.FindPlacement(move.group);
      if (!at || IsInternalTopic(at->topic->name)) continue;
      for (const PlacedReplica& placed : at->placement().replicas) --gains[placed.replica.node];
      for (const NodeId node : move.to) ++gains[node];
    }
  }
  for (const auto& [node, standing] : standings_) {
    const int64_t replicas = loads[node].replicas;
    reply->brokers.push_back({node, standing.second, kNames[static_cast<size_t>(standing.first)],
                              static_cast<uint64_t>(replicas),
                              static_cast<uint64_t>(replicas + gains[node]),
                              view_.IsLive(node) ? leaders[node] : 0});
  }
}

void Rebalancer::DescribeMoves(RebalanceReply* reply) const {
  std::set<GroupId> moving = catalogue_.MovingGroups();
  // The newest moves are not in the catalogue until their proposal is applied.
  if (proposing_)
    for (const auto& [group, reason] : started_) moving.insert(group);
  reply->active_moves = moving.size();
  reply->planned_moves = planned_;
  for (const GroupId group : moving) {
    const auto at = catalogue_.FindPlacement(group);
    if (!at || !at->placement().moving()) continue;
    if (reply->moves.size() == kMaxListedMoves) return;
    const auto started = started_.find(group);
    reply->moves.push_back(
        {at->topic->name, at->partition, NodesBeforeMove(at->placement()), at->placement().nodes(),
         started == started_.end() ? MoveReason::kOther : started->second, true});
  }
  std::vector<const PlannedMove*> planned;
  planned.reserve(planned_);
  for (const auto& [receiver, moves] : waiting_)
    for (const PlannedMove& move : moves) planned.push_back(&move);
  std::sort(planned.begin(), planned.end(), [](const PlannedMove* a, const PlannedMove* b) {
    return std::tie(a->reason, a->group) < std::tie(b->reason, b->group);
  });
  for (const PlannedMove* move : planned) {
    if (reply->moves.size() == kMaxListedMoves) return;
    if (const auto at = catalogue_.FindPlacement(move->group))
      reply->moves.push_back({at->topic->name, at->partition, move->from, move->to, move->reason});
  }
}

}  // namespace varve::server
