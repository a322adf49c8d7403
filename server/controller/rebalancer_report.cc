// Rebalancer: what it tells an operator about the plan.
#include <algorithm>
#include <optional>
#include <tuple>

#include "common/base/strings.h"
#include "server/cluster/catalogue.h"
#include "server/controller/rebalance_obstacles.h"
#include "server/controller/rebalancer.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

// A request waits for at most so many new plans, however fast the cluster changes.
constexpr uint64_t kMostPlansPerRequest = 3;
// A reply lists at most this many moves, and as many pinned partitions.
constexpr int kMaxListedMoves = 1000;

v1::ReplicaMove& ListMove(const Catalogue::GroupAt& at, const std::vector<NodeId>& from,
                          const std::vector<NodeId>& to, MoveReason reason,
                          v1::RebalanceReply* reply) {
  static constexpr const char* kReasons[] = {"dead_broker", "leaving", "rack",
                                             "disk",        "balance", "other"};
  v1::ReplicaMove& move = *reply->add_moves();
  move.set_topic(at.topic->name);
  move.set_partition(at.partition.value());
  for (const NodeId node : from) move.add_from_nodes(node.value());
  for (const NodeId node : to) move.add_to_nodes(node.value());
  move.set_reason(kReasons[static_cast<size_t>(reason)]);
  return move;
}

}  // namespace

void Rebalancer::AddConditions(std::vector<Condition>* out) const {
  std::set<GroupId> groups = mover_.lacking_space();
  groups.insert(lacking_space_.begin(), lacking_space_.end());
  int64_t bytes = 0;
  for (const GroupId group : groups) bytes += load_.SizeOf(group);
  if (!groups.empty())
    out->push_back({ConditionCode::kRepairWaiting, 0,
                    StrCat("replicas of ", groups.size(), " partitions need ", (bytes >> 20) + 1,
                           " MiB, and no other disk can take one and stay below ",
                           mover_.control().max_disk_use.value_or(kDefaultMaxDiskUse), " %",
                           mover_.control().max_disk_use ? "" : " with room for queues"),
                    NodeId{}, *groups.begin()});
  if (!mover_.control().paused) return;
  out->push_back({ConditionCode::kRebalancePaused, 0,
                  StrCat("an operator has paused rebalancing; planned moves: ", planned_), NodeId{},
                  GroupId{}});
  for (const auto& [receiver, moves] : waiting_)
    if (!moves.empty() && moves.front().reason == MoveReason::kDeadBroker)
      return out->push_back({ConditionCode::kRepairWaiting, 0,
                             "rebalancing is paused, so no replica of a dead broker is rebuilt",
                             NodeId{}, moves.front().group});
}

bool Rebalancer::HasMoves() const {
  return planned_ > 0 || proposing_ || !catalogue_.MovingGroups().empty();
}

bool Rebalancer::FoundNothingToMove() const { return obstacles_ && changed_.empty(); }

bool Rebalancer::CanDescribe(const Brokers& brokers, uint64_t plans_before) const {
  if (slicer_.running()) return false;
  const uint64_t new_plans = plans_started_ - plans_before;
  // No plan can be made during a proposal, but a client goes on asking while it sees moves.
  if (proposing_) return planned_ > 0 || !started_.empty() || !catalogue_.MovingGroups().empty();
  if (new_plans >= kMostPlansPerRequest) return true;
  return (new_plans > 0 || !PlanIsOld(brokers)) && (HasMoves() || FoundNothingToMove());
}

std::optional<v1::RebalanceReply> Rebalancer::Describe(uint64_t plans_before) {
  if (slicer_.running()) return std::nullopt;
  const Brokers brokers = LookAtBrokers();
  if (!CanDescribe(brokers, plans_before) && !proposing_ && clock_.Now() >= next_requested_plan_)
    slicer_.Run([&] { return Replan(brokers, /*explains=*/true); });
  if (!CanDescribe(brokers, plans_before)) return std::nullopt;
  // A run that is reported as complete has ended, and does not act on the operator's next change.
  if (clock_.Now() >= settled_ && load_.settled() && !stale_ && !HasMoves() && FoundNothingToMove())
    requested_ = false;
  v1::RebalanceReply reply;
  reply.set_automatic(automatic());
  reply.set_running(running());
  reply.set_paused(mover_.control().paused);
  reply.set_rate(mover_.control().rate);
  reply.set_max_disk_use(mover_.control().max_disk_use.value_or(kDefaultMaxDiskUse));
  reply.set_waiting_repairs(lacking_space_.size() + mover_.lacking_space().size());
  NoteProgress(brokers, catalogue_.MovingGroups());
  reply.set_copied_bytes(progress_.copied());
  reply.set_remaining_bytes(progress_.remaining());
  DescribeBrokers(&reply);
  DescribeMoves(&reply);
  for (const std::string& obstacle : FindObstacles(brokers)) reply.add_obstacles(obstacle);
  if (const auto seconds = progress_.SecondsFor(reply.remaining_bytes());
      seconds && !reply.paused())
    reply.set_remaining_seconds(*seconds);
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      if (!IsPinned(topic->partitions[i], brokers)) continue;
      reply.set_pinned_partitions(reply.pinned_partitions() + 1);
      if (reply.pinned_size() == kMaxListedMoves) continue;
      v1::PinnedPartition& pinned = *reply.add_pinned();
      pinned.set_topic(topic->name);
      pinned.set_partition(i);
    }
  }
  return reply;
}

void Rebalancer::DescribeBrokers(v1::RebalanceReply* reply) const {
  static constexpr const char* kNames[] = {"live", "down", "dead", "leaving", "maintenance"};
  std::map<NodeId, NodeLoad> loads = catalogue_.Loads();
  std::map<NodeId, uint64_t> leaders = view_.LeaderCounts();
  std::map<NodeId, int64_t> gains, gained_bytes;
  for (const auto& [receiver, moves] : waiting_) {
    for (const PlannedMove& move : moves) {
      const int64_t bytes = load_.SizeOf(move.group);
      reply->set_remaining_bytes(reply->remaining_bytes() +
                                 AddedNodes(move.from, move.to).size() * bytes);
      for (const NodeId node : move.from) gained_bytes[node] -= bytes;
      for (const NodeId node : move.to) gained_bytes[node] += bytes;
      if (move.group < kFirstTopicGroup) continue;
      for (const NodeId node : move.from) --gains[node];
      for (const NodeId node : move.to) ++gains[node];
    }
  }
  std::map<NodeId, double> rates;
  for (const auto& [group, rate] : load_.Rates())
    if (const auto leader = view_.LeaderOf(group)) rates[leader->node] += rate;
  for (const auto& [node, standing] : standings_) {
    const int64_t replicas = loads[node].replicas;
    v1::BrokerBalance& broker = *reply->add_brokers();
    broker.set_node(node.value());
    broker.set_rack(standing.second);
    broker.set_state(kNames[static_cast<size_t>(standing.first)]);
    broker.set_replicas(static_cast<uint64_t>(replicas));
    broker.set_planned_replicas(static_cast<uint64_t>(replicas + gains[node]));
    broker.set_leaders(view_.IsLive(node) ? leaders[node] : 0);
    broker.set_leader_bytes_per_second(static_cast<uint64_t>(rates[node]));
    load_.Describe(gained_bytes[node], &broker);
    if (standing.first == Standing::kLeaving)
      reply->set_remaining_bytes(reply->remaining_bytes() + load_.AssignedTo(node));
  }
}

void Rebalancer::DescribeMoves(v1::RebalanceReply* reply) const {
  std::set<GroupId> moving = catalogue_.MovingGroups();
  // The newest moves are not in the catalogue until their proposal is applied.
  if (proposing_)
    for (const auto& [group, reason] : started_) moving.insert(group);
  reply->set_active_moves(moving.size());
  reply->set_planned_moves(planned_);
  for (const GroupId group : moving) {
    const auto at = catalogue_.FindPlacement(group);
    if (!at || !at->placement().moving()) continue;
    if (reply->moves_size() == kMaxListedMoves) return;
    const PartitionPlacement& now = at->placement();
    const MoveProgress::Move progress = ProgressOf(now);
    v1::ReplicaMove& move =
        ListMove(*at, NodesBeforeMove(now), now.nodes(), now.move_reason, reply);
    move.set_active(true);
    move.set_bytes(progress.bytes);
    move.set_copied_bytes(progress.copied);
  }
  std::vector<const PlannedMove*> planned;
  planned.reserve(planned_);
  for (const auto& [receiver, moves] : waiting_)
    for (const PlannedMove& move : moves) planned.push_back(&move);
  const auto listed = static_cast<ptrdiff_t>(std::min<size_t>(planned.size(), kMaxListedMoves));
  std::ranges::partial_sort(planned, planned.begin() + listed,
                            [](const PlannedMove* a, const PlannedMove* b) {
                              return std::tie(a->reason, a->group) < std::tie(b->reason, b->group);
                            });
  for (const PlannedMove* move : planned) {
    if (reply->moves_size() == kMaxListedMoves) return;
    if (const auto at = catalogue_.FindPlacement(move->group))
      ListMove(*at, move->from, move->to, move->reason, reply)
          .set_bytes(AddedNodes(move->from, move->to).size() * load_.SizeOf(move->group));
  }
}

std::vector<std::string> Rebalancer::FindObstacles(const Brokers& brokers) const {
  const auto leader_of = [&](GroupId group) -> std::optional<NodeId> {
    const auto leader = view_.LeaderOf(group);
    if (leader && brokers.live.contains(leader->node)) return leader->node;
    return std::nullopt;
  };
  if (HasMoves()) return ObstaclesOfMoves(catalogue_, brokers, leader_of);
  if (!FoundNothingToMove()) return {"the cluster kept changing while the plan was computed"};
  return *obstacles_;
}

}  // namespace varve::server
