#include "server/controller/rebalancer.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "common/base/error.h"
#include "server/api/activity_metrics.h"
#include "server/controller/move_events.h"
#include "server/controller/rebalance_obstacles.h"
#include "server/controller/replica_growth.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

// Brokers that join or fail together are planned for together. It is also longer than a broker
// takes to register its rack after the feature level has risen.
constexpr Nanos kBrokersSettle = 3 * kSecond;
// A plan reads every partition, so a larger cluster plans less often.
constexpr Nanos kLeastBetweenPlans = kSecond;
constexpr Nanos kBetweenPlansPerPartition = 100'000;
// Disks change all the time, so a plan that they limit is renewed this often.
constexpr Nanos kBetweenPlansForSpace = 5 * kSecond;
constexpr size_t kMostPinsAtOnce = 1000;

constexpr EventKind kRebalanceControlled{"rebalance_controlled", EventLevel::kInfo,
                                         "rebalancing was paused, resumed, cancelled or limited"};

Event RebalanceControlEvent(const v1::RebalanceRequest& request) {
  static constexpr std::string_view kActions[] = {"limit", "pause", "resume", "cancel"};
  Event event(kRebalanceControlled, "an operator asked for it");
  event.Field("action", kActions[static_cast<size_t>(request.action())]);
  if (request.has_rate()) event.Field("rate", request.rate());
  if (request.has_max_disk_use()) event.Field("max_disk_use", request.max_disk_use());
  return event;
}

// The brokers that copy the partition. A replacement on the same broker is one of them.
std::vector<NodeId> ReceiversOf(const PartitionPlacement& placement) {
  std::vector<NodeId> nodes = AddedNodes(NodesBeforeMove(placement), placement.nodes());
  for (const PlacedReplica& former : placement.leaving)
    if (const NodeId node = former.replica.node;
        placement.OnNode(node) != nullptr && std::ranges::count(nodes, node) == 0)
      nodes.push_back(node);
  return nodes;
}

}  // namespace

Rebalancer::Rebalancer(ReplicaMover& mover, const Catalogue& catalogue, const ClusterView& view,
                       const ClusterLoad& load, const Clock& clock, Executor& shard,
                       RebalanceMetrics& metrics)
    : mover_(mover),
      catalogue_(catalogue),
      view_(view),
      load_(load),
      clock_(clock),
      metrics_(metrics),
      slicer_(shard, clock) {}

void Rebalancer::Begin() {
  End();
  began_ = clock_.Now();
}

void Rebalancer::End() {
  slicer_.Cancel();
  DropPlan();
  requested_ = false;
  pins_after_ = "";
  standings_.clear();
  dead_.clear();
  started_.clear();
  lacking_space_.clear();
  progress_ = {};
  metrics_.planned_moves = 0;
  metrics_.active_moves = 0;
}

void Rebalancer::DropPlan() {
  waiting_.clear();
  obstacles_.reset();
  planned_ = 0;
  stale_ = true;
}

bool Rebalancer::steady() const {
  return enabled() && !standings_.empty() &&
         std::none_of(standings_.begin(), standings_.end(),
                      [](const auto& each) { return each.second.first == Standing::kDown; });
}

// Drops the plan if a broker's standing has changed. A plan that is being computed goes on, or a
// broker that keeps failing could prevent all repairs. Its moves that involve the broker never
// start.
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
      const Nanos dead_after = catalogue_.settings().Duration(ClusterSetting::kRebalanceDeadAfter);
      const bool dead = dead_after > 0 && silent >= dead_after;
      standing = dead ? Standing::kDead : Standing::kDown;
      if (dead) dead_.insert(node);
    }
    if (record.maintenance && standing != Standing::kLeaving) standing = Standing::kMaintenance;
    standings[node] = {standing, record.info.rack};
  }
  if (standings == standings_) return brokers;
  decltype(standings_) differing;
  std::ranges::set_symmetric_difference(standings, standings_,
                                        std::inserter(differing, differing.end()));
  for (const auto& [node, standing] : differing) changed_.insert(node);
  standings_ = std::move(standings);
  DropPlan();
  // A broker that comes and goes all the time must not hold up the others for ever.
  if (now >= settled_ && !slicer_.running()) settled_ = now + kBrokersSettle;
  return brokers;
}

bool Rebalancer::HasLeader(GroupId group) const {
  const auto leader = view_.LeaderOf(group);
  return leader && view_.IsLive(leader->node);
}

// The plan's own moves change the metadata and the leaders, so those count only once it is used up.
bool Rebalancer::PlanIsOld(const Brokers& brokers) const {
  if (stale_ || partitions_ != catalogue_.partition_count()) return true;
  if (brokers.disks.ResizedSince(disks_)) return true;
  if (planned_ > 0 && running()) return false;
  return revision_ != catalogue_.revision() ||
         (lacked_leaders_ && view_changes_ != view_.changes()) ||
         (clock_.Now() - planned_at_ >= kBetweenPlansForSpace &&
          (limited_by_space_ || planned_ > 0 || (obstacles_ && !obstacles_->empty()) ||
           brokers.disks.AnyNeedsRelief()));
}

// The versions of the input are noted first, so whatever changes during the computation makes the
// plan old. Conditions and metrics show the previous plan until this one is complete.
Async<void> Rebalancer::Replan(Brokers brokers, bool explains) {
  const MonoTime start = clock_.Now();
  ++plans_started_;
  changed_.clear();
  obstacles_.reset();
  stale_ = false;
  revision_ = catalogue_.revision();
  view_changes_ = view_.changes();
  disks_ = brokers.disks;
  partitions_ = catalogue_.partition_count();
  lacked_leaders_ = false;
  const auto leader_of = [&](GroupId group) -> std::optional<NodeId> {
    const auto leader = view_.LeaderOf(group);
    if (leader && brokers.live.contains(leader->node)) return leader->node;
    lacked_leaders_ = true;
    return std::nullopt;
  };
  const std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  const std::set<NodeId> dead = dead_;
  const bool at_rest = catalogue_.MovingGroups().empty();
  RebalancePlan plan = co_await PlanRebalance(slicer_, topics, brokers, dead, leader_of);
  const std::vector<GroupId> growing = co_await GrowthLackingSpace(slicer_, topics, brokers);
  std::ranges::copy(growing, std::back_inserter(plan.lacking_space));
  if (explains && at_rest && plan.moves.empty())
    obstacles_ = co_await ObstaclesOfBalance(slicer_, topics, catalogue_, brokers, dead, leader_of);
  co_await AdoptPlan(plan);
  planned_at_ = clock_.Now();
  next_plan_ = planned_at_ + std::max(kLeastBetweenPlans,
                                      static_cast<Nanos>(partitions_) * kBetweenPlansPerPartition);
  // However often clients ask, half of the time remains for starting moves.
  next_requested_plan_ = planned_at_ + (planned_at_ - start);
}

Async<void> Rebalancer::AdoptPlan(RebalancePlan& plan) {
  decltype(waiting_) waiting;
  for (PlannedMove& move : plan.moves) {
    co_await slicer_.Spend(1);
    // Lower node ids get free slots first. In the queue of a higher one, a move with two receivers
    // would block that queue until the lower one had received everything else.
    const std::vector<NodeId> added = AddedNodes(move.from, move.to);
    waiting[*std::min_element(added.begin(), added.end())].push_back(std::move(move));
  }
  waiting_ = std::move(waiting);
  planned_ = plan.moves.size();
  lacking_space_ = std::move(plan.lacking_space);
  limited_by_space_ = plan.limited_by_space || !lacking_space_.empty();
}

void Rebalancer::Review(const Busy& busy) {
  const Brokers brokers = LookAtBrokers();
  const std::set<GroupId> moving = catalogue_.MovingGroups();
  NoteProgress(brokers, moving);
  if (!proposing_) UndoOverfillingMoves(brokers, busy);
  // Assignments that are proposed and not yet applied would be missing from the counts.
  const MonoTime now = clock_.Now();
  const bool ready = now >= settled_ && !proposing_ && load_.settled();
  if (ready && !slicer_.running() && now >= next_plan_ && PlanIsOld(brokers))
    slicer_.Run([&] { return Replan(brokers, /*explains=*/false); });
  if (ready && !slicer_.running()) {
    std::map<NodeId, size_t> incoming = CountIncoming(moving);
    if (planned_ == 0 && started_.empty() && !PlanIsOld(brokers)) requested_ = false;
    RecordInferredPins(brokers, busy);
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
  const CopyPurpose purpose =
      move.reason == MoveReason::kDeadBroker ? CopyPurpose::kRepair : CopyPurpose::kMove;
  const auto fits = [&](NodeId node) {
    return now.MayBeOn(node) || brokers.disks.Admits(node, load_.SizeOf(move.group), purpose);
  };
  const auto changed = [this](NodeId node) { return changed_.contains(node); };
  if (std::ranges::any_of(move.from, changed) || std::ranges::any_of(move.to, changed))
    return false;
  return now.nodes() == move.from && std::ranges::all_of(move.to, fits) &&
         !IsPinned(now, brokers) && HasLeader(move.group) &&
         (!now.moving() || move.reason == MoveReason::kDeadBroker);
}

void Rebalancer::StartMoves(Brokers brokers, std::map<NodeId, size_t> incoming, const Busy& busy) {
  const auto most =
      static_cast<size_t>(catalogue_.settings().Number(ClusterSetting::kRebalanceMovesPerBroker));
  const auto is_full = [&](NodeId node) { return incoming[node] >= most; };
  std::vector<EntityChange> changes;
  std::vector<Event> events;
  size_t discarded = 0;
  for (auto& [receiver, moves] : waiting_) {
    for (; !moves.empty(); moves.pop_front(), --planned_) {
      const PlannedMove& move = moves.front();
      const auto at = catalogue_.FindPlacement(move.group);
      if (!at || !IsStillValid(move, at->placement(), brokers)) {
        stale_ = true;
        if (++discarded > kWorkPerSlice) break;
        continue;
      }
      const std::vector<NodeId> added = AddedNodes(move.from, move.to);
      const TopicId topic = at->topic->id;
      if (std::any_of(added.begin(), added.end(), is_full) || busy(topic) ||
          mover_.IsChanging(topic))
        break;
      for (const NodeId node : added) {
        ++incoming[node];
        brokers.Count(node, 1, load_.SizeOf(move.group));
      }
      const PartitionPlacement next = Reassigned(at->placement(), move.to, brokers, move.reason);
      changes.push_back(PartitionChange(topic, at->partition, next));
      events.push_back(PlannedMoveStarted(at->placement(), next, move.reason));
      started_[move.group] = move.reason;
    }
  }
  if (changes.empty()) return;
  const size_t count = changes.size();
  Propose({std::move(changes), std::move(events)}, [this, count](const absl::Status& status) {
    if (status.ok()) metrics_.started_moves.Add(count);
  });
}

// The mover calls back only while it exists, and the controller destroys both together.
void Rebalancer::Propose(Proposal proposal, ReplicaMover::Done done) {
  proposing_ = true;
  auto ended = [this, done = std::move(done)](absl::Status status) mutable {
    proposing_ = false;
    if (!status.ok()) stale_ = true;
    done(std::move(status));
  };
  mover_.ProposePartitions(std::move(proposal.changes),
                           mover_.Announcing(std::move(proposal.events), std::move(ended)));
}

Rebalancer::Proposal Rebalancer::Undone(
    const Brokers& brokers, const std::string& why,
    absl::FunctionRef<bool(const Catalogue::GroupAt&)> chosen) const {
  Proposal proposal;
  for (const GroupId group : catalogue_.MovingGroups()) {
    const auto at = catalogue_.FindPlacement(group);
    if (!at || !at->placement().rebalancing() || !chosen(*at)) continue;
    const PartitionPlacement& now = at->placement();
    const PartitionPlacement next = Reassigned(now, now.moved_from, brokers);
    proposal.changes.push_back(PartitionChange(at->topic->id, at->partition, next));
    proposal.events.push_back(MoveCancelled(now, next, why));
  }
  return proposal;
}

// Writes can use up the space that a long copy was counting on. The copy is given up once it would
// take half of what the limit keeps free. A small repair goes on, because it may pass the limit.
void Rebalancer::UndoOverfillingMoves(const Brokers& brokers, const Busy& busy) {
  const auto must_end = [&](const Catalogue::GroupAt& at) {
    const auto overfills = [&](NodeId node) {
      const Disk* disk = brokers.disks.Find(node);
      if (disk == nullptr || 2 * disk->peak <= disk->limit + disk->capacity) return false;
      const bool small = load_.SizeOf(at.placement().group) <= (disk->capacity - disk->peak) / 4;
      return at.placement().move_reason != MoveReason::kDeadBroker || !small ||
             !brokers.disks.Admits(node, 0, CopyPurpose::kRepair);
    };
    return !busy(at.topic->id) && !mover_.IsChanging(at.topic->id) &&
           std::ranges::any_of(ReceiversOf(at.placement()), overfills);
  };
  Proposal proposal = Undone(brokers, "the target disk no longer has the space", must_end);
  if (proposal.changes.empty()) return;
  stale_ = true;
  Propose(std::move(proposal), [](const absl::Status&) {});
}

bool Rebalancer::MustWait(const v1::RebalanceRequest& request, const Busy& busy) const {
  if (proposing_ || request.action() != v1::REBALANCE_ACTION_CANCEL) return proposing_;
  return std::ranges::any_of(catalogue_.MovingGroups(), [&](GroupId group) {
    const auto at = catalogue_.FindPlacement(group);
    return at && (busy(at->topic->id) || mover_.IsChanging(at->topic->id));
  });
}

void Rebalancer::Control(const v1::RebalanceRequest& request, ReplicaMover::Done done) {
  Proposal proposal;
  if (request.action() == v1::REBALANCE_ACTION_CANCEL) {
    proposal = Undone(LookAtBrokers(), "an operator cancelled the rebalancing",
                      [](const Catalogue::GroupAt&) { return true; });
    requested_ = false;
  }
  const auto set = [&](std::string_view name, uint64_t value) {
    proposal.changes.push_back({BrokerSettingKey(NodeId{}, std::string(name)),
                                value == 0 ? std::nullopt : std::optional(StrCat(value))});
  };
  if (request.action() != v1::REBALANCE_ACTION_START)
    set(kRebalancePaused, request.action() == v1::REBALANCE_ACTION_RESUME ? 0 : 1);
  if (request.has_rate()) set(kRebalanceRate, request.rate());
  if (request.has_max_disk_use()) set(kRebalanceMaxDiskUse, request.max_disk_use());
  proposal.events.push_back(RebalanceControlEvent(request));
  Propose(std::move(proposal), [this, cancels = request.action() == v1::REBALANCE_ACTION_CANCEL,
                                done = std::move(done)](absl::Status status) mutable {
    stale_ = true;
    if (cancels) progress_ = {};
    done(std::move(status));
  });
}

MoveProgress::Move Rebalancer::ProgressOf(const PartitionPlacement& placement) const {
  MoveProgress::Move move;
  for (const NodeId node : ReceiversOf(placement)) {
    move.bytes += static_cast<uint64_t>(load_.SizeOf(placement.group));
    move.copied += static_cast<uint64_t>(load_.BytesOn(placement.group, node));
  }
  return move;
}

void Rebalancer::NoteProgress(const Brokers& brokers, const std::set<GroupId>& moving) {
  const auto leaves = [](const auto& each) { return each.second.duty == BrokerDuty::kLeaving; };
  if (moving.empty() && !proposing_ && (planned_ == 0 || !enabled()) &&
      std::ranges::none_of(brokers.records, leaves)) {
    progress_ = {};
    return;
  }
  std::map<GroupId, MoveProgress::Move> moves;
  for (const GroupId group : moving)
    moves[group] = ProgressOf(catalogue_.FindPlacement(group)->placement());
  progress_.Note(clock_.Now(), std::move(moves));
}

// The inference depends on brokers that may leave later, so its result is written down. Each call
// reads a slice of the topics, from the first one that still has such a pin.
void Rebalancer::RecordInferredPins(const Brokers& brokers, const Busy& busy) {
  if (!pins_after_) return;
  std::vector<EntityChange> changes;
  const std::vector<TopicRef> topics = catalogue_.List(*pins_after_, kWorkPerSlice);
  if (topics.empty()) pins_after_.reset();
  bool recorded = true;
  size_t work = 0;
  for (const TopicRef& topic : topics) {
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      if (topic->partitions[i].pinned.has_value() || !IsPinned(topic->partitions[i], brokers))
        continue;
      recorded = false;
      if (busy(topic->id) || mover_.IsChanging(topic->id) || changes.size() == kMostPinsAtOnce)
        break;
      PartitionPlacement pinned = topic->partitions[i];
      pinned.pinned = true;
      changes.push_back(PartitionChange(topic->id, PartitionId(i), pinned));
    }
    if (recorded) pins_after_ = topic->name;
    work += topic->partitions.size();
    if (work >= kWorkPerSlice) break;
  }
  if (!changes.empty()) mover_.ProposePartitions(std::move(changes), [](const absl::Status&) {});
}

}  // namespace varve::server
