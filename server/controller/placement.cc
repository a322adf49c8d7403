#include "server/controller/placement.h"

#include <algorithm>
#include <tuple>

#include "common/base/check.h"
#include "server/api/defect.h"

namespace varve::server {
namespace {

ReplicaEpoch DirectoryOf(NodeId node, const Brokers& brokers) {
  const auto at = brokers.records.find(node);
  return at == brokers.records.end() ? ReplicaEpoch(1) : at->second.metadata_epoch;
}

// Gives the goal's replica on the node another epoch.
void BeginAnew(NodeId node, const Brokers& brokers, PartitionPlacement* placement) {
  for (PlacedReplica& placed : placement->replicas) {
    if (placed.replica.node != node || Planted(Defect::kWipedKeepsEpoch)) continue;
    placement->leaving.push_back(placed);
    placed = NewReplica(node, brokers, placement);
    // The repair needs the move in progress to end, so no pause or rate may hold that up.
    placement->move_reason = MoveReason::kOther;
  }
}

// Chooses another broker in place of `node`, which is one of `nodes`. Returns whether there is one.
bool Substitute(NodeId& node, const std::vector<NodeId>& nodes, int64_t bytes, CopyPurpose purpose,
                Brokers* brokers) {
  const NodeId named = brokers->records.at(node).replacement;
  const bool takes = brokers->IsActive(named) && std::ranges::count(nodes, named) == 0 &&
                     brokers->disks.Admits(named, bytes, purpose);
  const std::optional<NodeId> other = takes ? named : brokers->LeastLoaded(nodes, bytes, purpose);
  if (!other) return false;
  brokers->Count(node, -1);
  brokers->Count(*other, 1, bytes);
  node = *other;
  return true;
}

// If the replica is moving off a broker whose removal was cancelled, returns the nodes to go back
// to.
std::optional<std::vector<NodeId>> NodesAfterCancelledRemoval(const PartitionPlacement& now,
                                                              const Brokers& brokers) {
  if (now.move_reason != MoveReason::kLeaving || now.leaving.empty()) return std::nullopt;
  const PlacedReplica& former = now.leaving.back();
  const NodeId node = former.replica.node;
  const auto newest = std::ranges::max_element(
      now.replicas, {}, [](const PlacedReplica& placed) { return placed.replica.epoch; });
  if (!brokers.IsActive(node) || !brokers.live.contains(node) || now.OnNode(node) != nullptr ||
      IsOfFormerDirectory(former, brokers) || now.IsAbandoned(former.replica) ||
      newest->replica.epoch < former.replica.epoch)
    return std::nullopt;
  std::vector<NodeId> nodes = now.nodes();
  std::ranges::replace(nodes, newest->replica.node, node);
  return nodes;
}

// A replica that is moving away is not refilled, so the move alone can restore the lost copy.
bool IsLimitedMoveOffLostDisk(const PartitionPlacement& now, const Brokers& brokers) {
  return now.move_reason != MoveReason::kOther &&
         std::ranges::any_of(now.leaving, [&](const PlacedReplica& former) {
           return IsOfFormerDirectory(former, brokers) &&
                  now.OnNode(former.replica.node) == nullptr;
         });
}

}  // namespace

PlacedReplica NewReplica(NodeId node, const Brokers& brokers, PartitionPlacement* placement) {
  ++placement->last_epoch;
  return {{node, placement->last_epoch}, DirectoryOf(node, brokers)};
}

bool IsOfFormerDirectory(const PlacedReplica& placed, const Brokers& brokers) {
  return placed.broker_epoch < DirectoryOf(placed.replica.node, brokers);
}

bool Brokers::IsActive(NodeId node) const {
  const auto at = records.find(node);
  return at != records.end() && at->second.duty == BrokerDuty::kActive;
}

void Brokers::CountTopic(const TopicEntry& topic) {
  in_topic.clear();
  for (const PartitionPlacement& placement : topic.partitions)
    for (const PlacedReplica& placed : placement.replicas) ++in_topic[placed.replica.node];
}

void Brokers::Count(NodeId node, int change, int64_t bytes) {
  replicas[node] += change;
  in_topic[node] += change;
  disks.Assign(node, change * bytes, change > 0 ? bytes : 0);
}

bool Brokers::HasSpare(const std::vector<NodeId>& others) const {
  return std::ranges::any_of(
      live, [&](NodeId node) { return IsActive(node) && std::ranges::count(others, node) == 0; });
}

std::optional<NodeId> Brokers::LeastLoaded(const std::vector<NodeId>& others, int64_t bytes,
                                           CopyPurpose purpose) const {
  const auto count = [](const std::map<NodeId, int64_t>& counts, NodeId node) -> int64_t {
    const auto at = counts.find(node);
    return at == counts.end() ? 0 : at->second;
  };
  std::optional<NodeId> best;
  std::tuple<bool, size_t, bool, bool, int64_t, int64_t> least;
  for (const auto& [node, record] : records) {
    if (record.duty != BrokerDuty::kActive || !live.contains(node)) continue;
    if (std::ranges::count(others, node) > 0 || !disks.Admits(node, bytes, purpose)) continue;
    const std::tuple cost(record.maintenance, racks.CountBeside(node, others),
                          !disks.Fits(node, bytes), !disks.IsRoomy(node, bytes),
                          count(in_topic, node), count(replicas, node));
    if (best && cost >= least) continue;
    best = node;
    least = cost;
  }
  return best;
}

TopicSpread::TopicSpread(const std::vector<BrokerInfo>& brokers, const Disks& disks,
                         const std::vector<PartitionPlacement>& present) {
  std::map<NodeId, size_t> replicas, leaders;
  for (const PartitionPlacement& placement : present) {
    for (const PlacedReplica& placed : placement.replicas) ++replicas[placed.replica.node];
    if (!placement.replicas.empty()) ++leaders[placement.replicas.front().replica.node];
  }
  for (const BrokerInfo& broker : brokers) {
    const size_t rack = racks_.Add(broker.node, broker.rack);
    candidates_.push_back({broker.node, rack, replicas[broker.node], leaders[broker.node],
                           !disks.Fits(broker.node, 0),
                           disks.AboveMean(broker.node) > kDiskLeeway});
    rack_replicas_.resize(racks_.size());
    rack_replicas_[rack] += replicas[broker.node];
  }
}

// `used` counts the partition's replicas by rack. Of equal brokers, the one in the emptier rack
// wins: otherwise the last empty brokers end up in one rack, where a partition can use only one.
bool TopicSpread::IsBetter(const Candidate& a, const Candidate& b,
                           const std::vector<size_t>& used) const {
  if (a.full != b.full) return b.full;
  if (used[a.rack] != used[b.rack]) return used[a.rack] < used[b.rack];
  if (a.fuller != b.fuller) return b.fuller;
  if (a.replicas != b.replicas) return a.replicas < b.replicas;
  return rack_replicas_[a.rack] * racks_.BrokersIn(b.rack) <
         rack_replicas_[b.rack] * racks_.BrokersIn(a.rack);
}

std::vector<NodeId> TopicSpread::Next(size_t replicas) {
  std::vector<size_t> used(racks_.size());
  std::vector<Candidate*> chosen;
  while (chosen.size() < std::min(replicas, candidates_.size())) {
    Candidate* best = nullptr;
    for (Candidate& candidate : candidates_)
      if ((best == nullptr || IsBetter(candidate, *best, used)) &&
          std::find(chosen.begin(), chosen.end(), &candidate) == chosen.end())
        best = &candidate;
    VARVE_CHECK(best != nullptr);
    chosen.push_back(best);
    ++best->replicas;
    ++used[best->rack];
    ++rack_replicas_[best->rack];
  }
  const auto leader = std::min_element(
      chosen.begin(), chosen.end(),
      [](const Candidate* a, const Candidate* b) { return a->leaders < b->leaders; });
  std::rotate(chosen.begin(), leader, chosen.end());
  ++chosen.front()->leaders;
  std::vector<NodeId> nodes;
  nodes.reserve(chosen.size());
  for (const Candidate* candidate : chosen) nodes.push_back(candidate->node);
  return nodes;
}

std::vector<NodeId> KeptNodes(std::vector<NodeId> nodes, size_t count, const Racks& racks) {
  // A broker that is in no rack is leaving. It counts as alone, and its replica moves later.
  const auto crowd = [&](NodeId node) {
    return std::max<size_t>(racks.CountBeside(node, nodes), 1);
  };
  while (nodes.size() > count) {
    const auto dropped = std::max_element(nodes.rbegin(), nodes.rend(),
                                          [&](NodeId a, NodeId b) { return crowd(a) < crowd(b); });
    nodes.erase(std::next(dropped).base());
  }
  return nodes;
}

// The controller by itself only adds replicas, drops the last ones, or replaces those of a broker
// that leaves. It never reorders them, nor replaces one on a broker that is still a member.
bool IsPinned(const PartitionPlacement& placement, const Brokers& brokers) {
  if (placement.pinned.has_value()) return *placement.pinned;
  if (!placement.moved_from.empty()) return true;
  size_t kept = 0;
  bool reordered = false, abandoned = false;
  for (size_t i = 0; i < placement.founders.size(); ++i) {
    const ReplicaId founder = placement.founders[i];
    if (const PlacedReplica* here = placement.OnNode(founder.node)) {
      ++kept;
      reordered = reordered || static_cast<size_t>(here - placement.replicas.data()) != i;
    } else if (brokers.IsActive(founder.node)) {
      // A later directory may be a new broker that took the id of one that left.
      abandoned = abandoned || DirectoryOf(founder.node, brokers) == founder.epoch;
    }
  }
  if (kept < placement.replicas.size()) return abandoned;
  return reordered && kept == placement.founders.size();
}

std::vector<NodeId> AddedNodes(const std::vector<NodeId>& from, std::vector<NodeId> to) {
  std::erase_if(
      to, [&](NodeId node) { return std::find(from.begin(), from.end(), node) != from.end(); });
  return to;
}

// Without a record, the newest replica is taken for the one that replaces a departing one.
std::vector<NodeId> NodesBeforeMove(const PartitionPlacement& placement) {
  if (!placement.moved_from.empty()) return placement.moved_from;
  std::vector<NodeId> nodes;
  for (const PlacedReplica& placed : placement.replicas) {
    const auto is_older = [&](const PlacedReplica& departing) {
      return departing.replica.epoch < placed.replica.epoch;
    };
    if (placed.replica.epoch < placement.last_epoch ||
        std::none_of(placement.leaving.begin(), placement.leaving.end(), is_older))
      nodes.push_back(placed.replica.node);
  }
  for (const PlacedReplica& placed : placement.leaving)
    if (std::find(nodes.begin(), nodes.end(), placed.replica.node) == nodes.end())
      nodes.push_back(placed.replica.node);
  return nodes;
}

PartitionPlacement WithReplicasOn(PartitionPlacement now, const std::vector<NodeId>& nodes,
                                  const Brokers& brokers) {
  // Afterwards the pin could no longer be inferred.
  now.pinned = IsPinned(now, brokers);
  std::vector<PlacedReplica> goal;
  for (const NodeId node : nodes) {
    if (const PlacedReplica* here = now.OnNode(node)) {
      goal.push_back(*here);
      continue;
    }
    // The newest of the node: the data of those before it is gone.
    const auto back =
        std::find_if(now.leaving.rbegin(), now.leaving.rend(),
                     [&](const PlacedReplica& placed) { return placed.replica.node == node; });
    if (back == now.leaving.rend() || IsOfFormerDirectory(*back, brokers) ||
        now.IsAbandoned(back->replica)) {
      goal.push_back(NewReplica(node, brokers, &now));
    } else {
      goal.push_back(*back);
      now.leaving.erase(std::next(back).base());
    }
  }
  for (const PlacedReplica& placed : now.replicas)
    if (std::find(goal.begin(), goal.end(), placed) == goal.end() &&
        !Planted(Defect::kLeavingForgotten))
      now.leaving.push_back(placed);
  now.replicas = std::move(goal);
  now.move_reason = MoveReason::kOther;
  return now;
}

PartitionPlacement Reassigned(const PartitionPlacement& now, const std::vector<NodeId>& nodes,
                              const Brokers& brokers, MoveReason reason) {
  const std::vector<NodeId> before = now.moved_from.empty() ? now.nodes() : now.moved_from;
  PartitionPlacement next = WithReplicasOn(now, nodes, brokers);
  const bool moves = !std::is_permutation(before.begin(), before.end(), nodes.begin(), nodes.end());
  next.moved_from.clear();
  if (!moves) return next;
  next.moved_from = before;
  next.move_reason = reason;
  return next;
}

bool NeedsRenewal(const PartitionPlacement& placement, const SuspectReplicas& suspects,
                  const Brokers& brokers) {
  if (NodesAfterCancelledRemoval(placement, brokers) ||
      IsLimitedMoveOffLostDisk(placement, brokers))
    return true;
  return std::any_of(placement.replicas.begin(), placement.replicas.end(),
                     [&](const PlacedReplica& placed) {
                       const auto at = brokers.records.find(placed.replica.node);
                       return at != brokers.records.end() &&
                              (at->second.duty != BrokerDuty::kActive ||
                               placed.broker_epoch < at->second.metadata_epoch ||
                               suspects.contains({placement.group, placed.replica}));
                     });
}

Renewal RenewedPlacement(const PartitionPlacement& now, const SuspectReplicas& suspects,
                         const std::function<bool(ReplicaId)>& can_lose, Brokers* brokers) {
  const int64_t bytes = brokers->size_of(now.group);
  Renewal out;
  if (const auto back = NodesAfterCancelledRemoval(now, *brokers)) {
    out.next = now.moved_from.empty() ? WithReplicasOn(now, *back, *brokers)
                                      : Reassigned(now, *back, *brokers);
    return out;
  }
  std::vector<NodeId> nodes = now.nodes(), anew;
  MoveReason reason = MoveReason::kLeaving;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const PlacedReplica& placed = now.replicas[i];
    if (!brokers->records.contains(nodes[i])) continue;
    const bool wiped = IsOfFormerDirectory(placed, *brokers);
    const CopyPurpose purpose =
        wiped || !brokers->live.contains(nodes[i]) ? CopyPurpose::kRepair : CopyPurpose::kMove;
    if (!brokers->IsActive(nodes[i])) {
      if (!Substitute(nodes[i], nodes, bytes, purpose, brokers))
        out.lacks_space |= brokers->HasSpare(nodes);
      continue;
    }
    if ((!wiped && !suspects.contains({now.group, placed.replica})) || !can_lose(placed.replica))
      continue;
    // The size of a new disk is known only while its broker is live.
    if (wiped && bytes > 0 && !brokers->live.contains(nodes[i])) continue;
    if (!wiped || brokers->disks.Admits(nodes[i], bytes, purpose)) {
      anew.push_back(nodes[i]);
      if (wiped) brokers->disks.Assign(nodes[i], bytes, bytes);
    } else if (!IsPinned(now, *brokers) && Substitute(nodes[i], nodes, bytes, purpose, brokers)) {
      reason = MoveReason::kOther;
    } else {
      out.lacks_space = true;
    }
  }
  if (nodes != now.nodes()) {
    out.next = WithReplicasOn(now, nodes, *brokers);
    out.next->move_reason = reason;
  }
  if (!out.next && (!anew.empty() || IsLimitedMoveOffLostDisk(now, *brokers))) {
    out.next = now;
    out.next->move_reason = MoveReason::kOther;  // No pause or rate holds up a repair.
  }
  for (const NodeId node : anew) BeginAnew(node, *brokers, &*out.next);
  return out;
}

}  // namespace varve::server
