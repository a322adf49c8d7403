#include "tests/sim/cluster/operations.h"

#include <algorithm>

#include "server/cluster/catalogue.h"
#include "tests/sim/cluster/availability.h"
#include "tests/support/server/admin_calls.h"

namespace varve::clustersim {
namespace {

using server::BrokerService;

absl::Status SetDuty(Operator& op, size_t node, server::DutyArguments duty) {
  duty.node = op.world.cluster.node(node).id();
  return op.admin.AskController(server::kSetBrokerDutyCall, server::DutyRequestOf(duty)).status();
}

bool BeginRemoval(Operator& op, size_t node, NodeId replacement) {
  op.machines.ExpectRemoval(node);
  return op.admin.Require("the removal of a broker",
                          SetDuty(op, node, {.leave = true, .replacement = replacement}));
}

bool AwaitRemoval(Operator& op, size_t node) {
  return op.Attend(StrCat("broker ", node + 1, " has left"), [&](const Diagnosis& diagnosis) {
    return op.world.removed.contains(node) ? "" : StrCat("it is a member", diagnosis.text);
  });
}

void CancelRemoval(Operator& op, size_t node) {
  op.admin.Wait(static_cast<Nanos>(op.world.random->Below(kSecond)));
  const absl::Status cancelled = SetDuty(op, node, {.leave = false});
  if (ReasonOf(cancelled) == Reason::UNKNOWN_BROKER) {
    AwaitRemoval(op, node);
  } else if (op.admin.Require("the cancellation of a removal", cancelled)) {
    op.admin.Wait(kSecond);
    if (op.world.removed.contains(node))
      op.world.oracle.Violate("broker ", node + 1, " has left although its removal was cancelled");
  }
}

// The partitions that are to have a replica on the node.
std::set<GroupId> AssignedTo(Operator& op, size_t node) {
  std::set<GroupId> out;
  for (const server::TopicRef& topic : op.machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      if (placement.OnNode(op.world.cluster.node(node).id()) != nullptr)
        out.insert(placement.group);
  return out;
}

std::optional<v1::RebalanceReply> AskRebalance(Operator& op,
                                               const server::RebalanceArguments& request) {
  auto reply = op.admin.AskController(server::kRebalanceCall, RebalanceRequestOf(request));
  if (!op.admin.Require("a request to rebalance", reply.status())) return std::nullopt;
  return *std::move(reply);
}

// The moves in progress that have so much left to copy that they cannot end within a second.
std::vector<v1::ReplicaMove> LongMoves(Operator& op, uint64_t rate) {
  auto plan = AskRebalance(op, {.dry_run = true});
  if (!plan) return {};
  std::vector<v1::ReplicaMove> moves;
  for (const v1::ReplicaMove& move : plan->moves())
    if (move.active() && move.bytes() >= move.copied_bytes() + 4 * rate) moves.push_back(move);
  return moves;
}

// Empty if the partition rests on the brokers on which its move began.
std::string NotBackAtStart(Operator& op, const v1::ReplicaMove& move) {
  const server::Broker* newest = op.machines.Newest();
  if (newest == nullptr) return "no broker answers";
  const auto& placement = newest->catalogue().Find(move.topic())->partitions[move.partition()];
  const std::vector<NodeId> from(move.from_nodes().begin(), move.from_nodes().end());
  if (!placement.moving() && std::ranges::is_permutation(placement.nodes(), from)) return "";
  return StrCat(move.topic(), "/", move.partition(),
                placement.moving() ? " moves" : " is elsewhere");
}

void CancelMoves(Operator& op, const std::vector<v1::ReplicaMove>& moves) {
  if (!AskRebalance(op, {.action = v1::REBALANCE_ACTION_CANCEL})) return;
  for (const v1::ReplicaMove& move : moves)
    op.admin.Await("a cancelled move is taken back", [&] { return NotBackAtStart(op, move); });
  op.counts.Count(OperatorCounts::kMovesTakenBack, moves.size());
}

// The rate is lifted, so only the pause holds the moves.
void PauseMoves(Operator& op, const std::vector<v1::ReplicaMove>& moves) {
  if (!AskRebalance(op, {.action = v1::REBALANCE_ACTION_PAUSE, .rate = 0})) return;
  op.admin.Wait(2 * kSecond);
  if (op.world.random->OneIn(2)) {
    // The pause must outlast the controller.
    const size_t controller = op.machines.LeaderOf(kMetadataGroup).value_or(op.AnyMember());
    op.machines.Stop(controller);
    op.machines.Start(controller);
    op.admin.Wait(2 * kSecond);
  }
  const auto plan = AskRebalance(op, {.dry_run = true});
  if (plan && (!plan->paused() || plan->active_moves() < moves.size()))
    op.world.oracle.Violate("rebalancing was paused with ", moves.size(), " long moves, and now ",
                            plan->paused() ? "is paused" : "runs", " with ", plan->active_moves());
}

// The rule of `varve broker can-stop` for a healthy cluster: the brokers whose maintenance the
// controller recorded earlier count as stopped.
bool MayStop(Operator& op, size_t node) {
  const auto cluster =
      op.admin.AskController(server::kGetClusterCall, server::ClusterFromController());
  if (!op.admin.Require("the list of reservations", cluster.status())) return false;
  std::map<size_t, uint64_t> orders;
  for (const v1::Broker& broker : cluster->brokers())
    if (broker.maintenance()) orders[broker.node() - 1] = broker.maintenance_order();
  const uint64_t own = orders[node];
  if (own == 0) op.world.oracle.Violate("the maintenance of broker ", node + 1, " has no order");
  std::set<size_t> stopped;
  for (const auto& [other, order] : orders)
    if (order <= own) stopped.insert(other);
  const VoterCensus census(op.world, op.machines);
  const auto survives = [&](GroupId group) {
    return census.Without(group, stopped) == VoterCensus::Survivors::kMajority;
  };
  for (const server::TopicRef& topic : op.machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      if (placement.replicas.size() > 1 && !survives(placement.group)) return false;
  return survives(kMetadataGroup);
}

}  // namespace

std::string LeadershipOf(Operator& op, size_t node) {
  if (op.machines.LeaderOf(kMetadataGroup) == node) return "it is the controller";
  for (const server::TopicRef& topic : op.machines.Topics())
    for (const server::PartitionPlacement& placement : topic->partitions)
      if (placement.replicas.size() > 1 && op.machines.LeaderOf(placement.group) == node)
        return StrCat("it leads group ", placement.group);
  return "";
}

bool RemoveBrokers(Operator& op, const std::set<size_t>& nodes, NodeId replacement) {
  return std::ranges::all_of(nodes,
                             [&](size_t node) { return BeginRemoval(op, node, replacement); }) &&
         std::ranges::all_of(nodes, [&](size_t node) { return AwaitRemoval(op, node); });
}

void Grow(Operator& op) {
  const size_t wanted = op.world.Members().size() + 1 + op.world.random->Below(2);
  if (op.GrowTo(std::min(wanted, kMostBrokers))) op.AwaitMoves();
}

void Decommission(Operator& op) {
  if (!op.GrowTo(4)) return;
  const size_t node = op.AnyMember();
  const bool dead = op.world.random->OneIn(3);
  if (dead) {
    op.PredictLoss({node});
    op.machines.Kill(node);
  }
  if (!BeginRemoval(op, node, {})) return;
  if (!dead && op.world.random->OneIn(2)) return CancelRemoval(op, node);
  // A cluster is healthy while one of its brokers is leaving.
  if (dead || op.ProveHealthy()) AwaitRemoval(op, node);
}

void Replace(Operator& op) {
  if (!op.GrowTo(3)) return;
  const size_t node = op.AnyMember();
  const bool same_id = op.world.Members().size() == kMostBrokers || op.world.random->OneIn(3);
  if (same_id || op.world.random->OneIn(2)) {
    op.PredictLoss({node});
    op.machines.SwapVolume(node);
  }
  if (same_id) return op.machines.Start(node);
  const size_t added = op.machines.Add();
  if (op.admin.Await("the new broker has joined",
                     [&] { return op.world.Serves(added) ? "" : "it has not started"; }))
    RemoveBrokers(op, {node}, op.world.cluster.node(added).id());
}

void Maintain(Operator& op) {
  if (!op.GrowTo(3) || !op.AwaitMoves()) return;
  const size_t node = op.AnyMember();
  if (!op.admin.Require("the start of maintenance", SetDuty(op, node, {.maintenance = true})) ||
      !op.admin.Await(StrCat("broker ", node + 1, " in maintenance leads nothing"),
                      [&] { return LeadershipOf(op, node); }))
    return;
  const std::set<GroupId> assigned = AssignedTo(op, node);
  op.machines.Kill(node);
  if (!CheckAllServe(op.world, op.machines, op.admin, "during maintenance")) return;
  if (op.world.random->OneIn(2))
    op.admin.Wait(op.world.options.node.rebalance.dead_after + 2 * kSecond);
  if (!op.world.oracle.broken() && !std::ranges::includes(AssignedTo(op, node), assigned))
    op.world.oracle.Violate("replicas of broker ", node + 1,
                            " were rebuilt during its maintenance");
  op.machines.Start(node);
  op.admin.Require("the end of maintenance", SetDuty(op, node, {.maintenance = false}));
}

void MaintainTwoAtOnce(Operator& op) {
  if (!op.GrowTo(3) || !op.AwaitMoves() || !op.AwaitHealthy()) return;
  std::vector<size_t> nodes = {op.AnyMember(), op.AnyMember()}, allowed;
  while (nodes[1] == nodes[0]) nodes[1] = op.AnyMember();
  // The second operator's request may be in flight together with the first one's.
  if (const auto controller = op.machines.LeaderOf(kMetadataGroup);
      controller && op.world.random->OneIn(2))
    op.world.Call<v1::SetBrokerDutyReply>(
        *controller, server::kSetBrokerDutyCall,
        server::DutyRequestOf({.node = op.world.cluster.node(nodes[1]).id(), .maintenance = true}),
        [](const absl::StatusOr<v1::SetBrokerDutyReply>&) {});
  for (const size_t node : nodes) {
    if (!op.admin.Require("the start of maintenance", SetDuty(op, node, {.maintenance = true})))
      return;
    if (MayStop(op, node)) allowed.push_back(node);
    // A controller in maintenance hands over meanwhile, and the next must know the same order.
    op.admin.Wait(static_cast<Nanos>(op.world.random->Below(3 * kSecond)));
  }
  if (allowed.empty()) return op.world.oracle.Violate("neither of two operators may stop a broker");
  op.counts.Count(OperatorCounts::kStopsRefused, nodes.size() - allowed.size());
  for (const size_t node : allowed) op.machines.Kill(node);
  if (!CheckAllServe(op.world, op.machines, op.admin, "while two operators work")) return;
  for (const size_t node : allowed) op.machines.Start(node);
  for (const size_t node : nodes)
    op.admin.Require("the end of maintenance", SetDuty(op, node, {.maintenance = false}));
}

void RestartInTurn(Operator& op) {
  for (const size_t node : op.world.Members()) {
    if (!op.AwaitHealthy()) return;
    op.machines.Stop(node);
    if (op.world.Members().size() >= 3) {
      op.counts.Count(OperatorCounts::kStopsWhileHealthy);
      CheckAllServe(op.world, op.machines, op.admin,
                    StrCat("while broker ", node + 1, " restarts"));
    }
    op.machines.Start(node);
  }
}

void Rebalance(Operator& op) {
  constexpr uint64_t kRate = 16 << 10;
  if (!op.GrowTo(3) || !op.FillBulkTopic() || !op.AwaitMoves()) return;
  if (op.world.Members().size() == kMostBrokers && !RemoveBrokers(op, {op.AnyMember()})) return;
  if (!AskRebalance(op, {.rate = kRate})) return;
  op.machines.Add();
  std::vector<v1::ReplicaMove> moves;
  // The plan need not move a large partition at all.
  for (int look = 0; look < 30 && moves.empty(); ++look) {
    op.admin.Wait(200 * kMillisecond);
    moves = LongMoves(op, kRate);
  }
  const uint64_t choice = op.world.random->Below(3);
  if (choice != 0) PauseMoves(op, moves);
  if (choice != 1) CancelMoves(op, moves);
  if (AskRebalance(op, {.action = v1::REBALANCE_ACTION_RESUME, .rate = 0}) && op.ProveHealthy())
    op.AwaitMoves();
}

void ChangeReplication(Operator& op) {
  if (!op.GrowTo(3)) return;
  const auto place = op.world.AnyPlace();
  const uint64_t most = std::min<uint64_t>(op.world.Members().size(), 5);
  const auto replicas = static_cast<uint32_t>(1 + op.world.random->Below(most));
  if (!place || !op.SetReplication(place->topic, replicas) || !op.ProveHealthy()) return;
  // Later steps count on three replicas for the removal of brokers and for their disks.
  if (replicas != 3) op.SetReplication(place->topic, 3);
}

void ChangeTopics(Operator& op) {
  if (const auto place = op.world.AnyPlace(); place && place->topic != kBulkTopic)
    op.world.topics.at(place->topic).state = KnownTopic::State::kUnwanted;
  op.world.WantTopic();
  // A broker that is down meanwhile must catch up before it is ready.
  const size_t node = op.AnyMember();
  const bool stops = op.world.Members().size() >= 3;
  if (stops) op.machines.Stop(node);
  if (op.admin.ChangeUsers()) op.AwaitTopics();
  if (stops) op.machines.Start(node);
}

}  // namespace varve::clustersim
