#include "server/controller/rebalance_plan.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "server/cluster/racks.h"

namespace varve::server {
namespace {

// Makes the moves on a copy of the assignment. The plan is the difference at the end, so a replica
// that the planner moves twice is copied once. Brokers, partitions and replicas are positions in
// the vectors.
class RebalancePlanner {
 public:
  RebalancePlanner(const Brokers& brokers, const std::set<NodeId>& dead);

  void AddTopic(const TopicEntry& topic, LeaderLookup leader_of, bool obeys_pins = true);
  RebalancePlan Plan();

 private:
  struct Host {
    NodeId node;
    size_t rack = 0;
    bool active = false;
    bool usable = false;  // active, live and not in maintenance
    bool dead = false;
    int64_t total = 0;     // replicas, without those of internal topics
    int64_t in_topic = 0;  // replicas of the topic that is being planned
  };
  enum class Mobility : uint8_t { kFixed, kLost, kSettled, kPlanned };
  struct Replica {
    uint32_t host = 0;
    uint32_t origin = 0;  // the host before the plan
    uint32_t part = 0;
    bool leads = false;
    Mobility mobility = Mobility::kFixed;
  };
  // The positions from `begin` up to, but not including, `end`.
  struct Range {
    uint32_t begin = 0;
    uint32_t end = 0;
  };
  struct Part {
    const PartitionPlacement* placement = nullptr;
    uint32_t topic = 0;
    Range replicas;
    int64_t bytes = 0;                       // of one replica
    MoveReason reason = MoveReason::kOther;  // the most urgent reason of its moves
  };
  struct Topic {
    Range replicas;
    bool internal = false;
  };
  enum class Scope : uint8_t { kTopic, kCluster };

  uint32_t HostOf(NodeId node);
  void SetMobility(const Part& part, bool may_move);
  void CountTopic(const Topic& topic);
  void Move(uint32_t replica, uint32_t to, MoveReason reason);
  // How many of the partition's other replicas are in the rack of `host`. Null if one is on `host`.
  [[nodiscard]] std::optional<size_t> Neighbours(uint32_t replica, uint32_t host) const;
  // The same, compared with now: whether the replica may go there without crowding a rack.
  [[nodiscard]] bool KeepsRacksApart(uint32_t replica, uint32_t host) const;
  [[nodiscard]] int64_t BytesOf(uint32_t replica) const {
    return parts_[replicas_[replica].part].bytes;
  }
  bool Fits(uint32_t replica, uint32_t host, double margin = 0);
  std::optional<uint32_t> BestHost(uint32_t replica, CopyPurpose purpose);
  void Rebuild(uint32_t replica);
  bool SeparateOne(const Part& part);
  [[nodiscard]] int64_t Load(uint32_t host, Scope scope) const;
  [[nodiscard]] bool IsUneven(Scope scope) const;
  [[nodiscard]] std::vector<std::vector<uint32_t>> MovableByHost(Range replicas, Scope scope) const;
  [[nodiscard]] bool IsCheapToMove(uint32_t replica) const;
  bool TryMove(uint32_t replica, uint32_t from, uint32_t to, Scope scope);
  void EvenOut(Range replicas, Scope scope);
  void RelieveDisks();
  void Relieve(uint32_t from, std::vector<uint32_t> movable);
  [[nodiscard]] std::optional<uint32_t> EmptiestHost(uint32_t replica) const;
  int32_t& TopicCount(uint32_t topic, uint32_t host) {
    return topic_counts_[uint64_t{topic} << 32 | host];
  }
  [[nodiscard]] std::vector<PlannedMove> Difference() const;

  const Brokers& brokers_;
  Disks disks_;
  Racks racks_;
  std::map<NodeId, uint32_t> host_of_;
  std::vector<Host> hosts_;
  std::vector<Topic> topics_;
  std::vector<Part> parts_;
  std::vector<Replica> replicas_;
  std::unordered_map<uint64_t, int32_t>
      topic_counts_;  // filled for Scope::kCluster; never iterated
  bool somebody_leaves_ = false;
  std::vector<GroupId> lacking_space_;
  bool limited_by_space_ = false;
};

RebalancePlanner::RebalancePlanner(const Brokers& brokers, const std::set<NodeId>& dead)
    : brokers_(brokers), disks_(brokers.disks) {
  for (const auto& [node, record] : brokers.records) {
    if (record.duty == BrokerDuty::kLeft) continue;
    somebody_leaves_ = somebody_leaves_ || record.duty == BrokerDuty::kLeaving;
    const bool active = record.duty == BrokerDuty::kActive;
    host_of_[node] = static_cast<uint32_t>(hosts_.size());
    const bool in_service = active && !record.maintenance;
    hosts_.push_back({node, racks_.Add(node, record.info.rack), active,
                      in_service && brokers.live.contains(node),
                      in_service && dead.contains(node)});
  }
}

uint32_t RebalancePlanner::HostOf(NodeId node) {
  const auto [at, added] = host_of_.try_emplace(node, static_cast<uint32_t>(hosts_.size()));
  if (added) hosts_.push_back({node, racks_.Add(node, "")});
  return at->second;
}

void RebalancePlanner::AddTopic(const TopicEntry& topic, LeaderLookup leader_of, bool obeys_pins) {
  const auto end = [this] { return static_cast<uint32_t>(replicas_.size()); };
  const uint32_t first = end();
  const bool internal = IsInternalTopic(topic.name);
  for (const PartitionPlacement& placement : topic.partitions) {
    const uint32_t begin = end();
    const std::optional<NodeId> leader = leader_of(placement.group);
    for (const PlacedReplica& placed : placement.replicas) {
      const uint32_t host = HostOf(placed.replica.node);
      replicas_.push_back(
          {host, host, static_cast<uint32_t>(parts_.size()), leader == placed.replica.node});
      if (!internal) ++hosts_[host].total;
    }
    parts_.push_back({&placement,
                      static_cast<uint32_t>(topics_.size()),
                      {begin, end()},
                      brokers_.size_of(placement.group)});
    SetMobility(parts_.back(), leader && !(obeys_pins && IsPinned(placement, brokers_)));
  }
  topics_.push_back({{first, end()}, internal});
}

// ReplicaMover looks after a partition with a replica on a broker that leaves or was wiped.
void RebalancePlanner::SetMobility(const Part& part, bool may_move) {
  bool healthy = !part.placement->moving() && !NeedsRenewal(*part.placement, {}, brokers_);
  for (uint32_t i = part.replicas.begin; i < part.replicas.end; ++i) {
    may_move = may_move && hosts_[replicas_[i].host].active;
    healthy = healthy && hosts_[replicas_[i].host].usable;
  }
  for (uint32_t i = part.replicas.begin; may_move && i < part.replicas.end; ++i) {
    if (healthy) replicas_[i].mobility = Mobility::kSettled;
    if (hosts_[replicas_[i].host].dead) replicas_[i].mobility = Mobility::kLost;
  }
}

void RebalancePlanner::CountTopic(const Topic& topic) {
  for (Host& host : hosts_) host.in_topic = 0;
  for (uint32_t i = topic.replicas.begin; i < topic.replicas.end; ++i)
    ++hosts_[replicas_[i].host].in_topic;
}

void RebalancePlanner::Move(uint32_t replica, uint32_t to, MoveReason reason) {
  Replica& moved = replicas_[replica];
  Part& part = parts_[moved.part];
  const int64_t weight = topics_[part.topic].internal ? 0 : 1;
  hosts_[moved.host].total -= weight;
  --hosts_[moved.host].in_topic;
  hosts_[to].total += weight;
  ++hosts_[to].in_topic;
  disks_.Assign(hosts_[moved.host].node, -part.bytes, moved.host == moved.origin ? 0 : -part.bytes);
  disks_.Assign(hosts_[to].node, part.bytes, to == moved.origin ? 0 : part.bytes);
  moved.host = to;
  moved.mobility = Mobility::kPlanned;
  part.reason = std::min(part.reason, reason);
}

std::optional<size_t> RebalancePlanner::Neighbours(uint32_t replica, uint32_t host) const {
  const Range all = parts_[replicas_[replica].part].replicas;
  size_t count = 0;
  for (uint32_t i = all.begin; i < all.end; ++i) {
    if (i == replica) continue;
    if (replicas_[i].host == host) return std::nullopt;
    const Host& other = hosts_[replicas_[i].host];
    if (other.rack == hosts_[host].rack && !other.dead) ++count;
  }
  return count;
}

bool RebalancePlanner::KeepsRacksApart(uint32_t replica, uint32_t host) const {
  const std::optional<size_t> neighbours = Neighbours(replica, host);
  return neighbours &&
         (*neighbours == 0 || neighbours <= Neighbours(replica, replicas_[replica].host));
}

bool RebalancePlanner::Fits(uint32_t replica, uint32_t host, double margin) {
  const bool fits = disks_.Fits(hosts_[host].node, BytesOf(replica), margin);
  limited_by_space_ |= !fits;
  return fits;
}

std::optional<uint32_t> RebalancePlanner::BestHost(uint32_t replica, CopyPurpose purpose) {
  std::optional<uint32_t> best;
  std::tuple<size_t, bool, bool, int64_t, int64_t> least;
  for (uint32_t host = 0; host < hosts_.size(); ++host) {
    if (!hosts_[host].usable || host == replicas_[replica].host) continue;
    const std::optional<size_t> neighbours = Neighbours(replica, host);
    if (!neighbours) continue;
    const bool fits = Fits(replica, host);
    if (!fits && !disks_.Admits(hosts_[host].node, BytesOf(replica), purpose)) continue;
    const std::tuple cost(*neighbours, !fits, !disks_.IsRoomy(hosts_[host].node, BytesOf(replica)),
                          hosts_[host].in_topic, hosts_[host].total);
    if (best && cost >= least) continue;
    best = host;
    least = cost;
  }
  return best;
}

// If the dead broker was the destination of a move, the source still has the data.
void RebalancePlanner::Rebuild(uint32_t replica) {
  for (const PlacedReplica& placed : parts_[replicas_[replica].part].placement->leaving) {
    const auto source = host_of_.find(placed.replica.node);
    if (source == host_of_.end() || !hosts_[source->second].usable ||
        !Neighbours(replica, source->second))
      continue;
    Move(replica, source->second, MoveReason::kDeadBroker);
    replicas_[replica].mobility = Mobility::kFixed;
    return;
  }
  if (const auto host = BestHost(replica, CopyPurpose::kRepair))
    return Move(replica, *host, MoveReason::kDeadBroker);
  for (uint32_t host = 0; host < hosts_.size(); ++host)
    if (hosts_[host].usable && Neighbours(replica, host))
      return lacking_space_.push_back(parts_[replicas_[replica].part].placement->group);
}

// Moves one replica out of the rack that has the most, from the fullest broker there.
bool RebalancePlanner::SeparateOne(const Part& part) {
  uint32_t worst = 0;
  std::tuple<size_t, int64_t, int64_t> most;
  for (uint32_t i = part.replicas.begin; i < part.replicas.end; ++i) {
    if (replicas_[i].mobility < Mobility::kSettled) continue;
    const Host& host = hosts_[replicas_[i].host];
    const std::tuple cost(Neighbours(i, replicas_[i].host).value_or(0), host.in_topic, host.total);
    if (cost <= most) continue;
    worst = i;
    most = cost;
  }
  if (std::get<0>(most) == 0) return false;
  const std::optional<uint32_t> to = BestHost(worst, CopyPurpose::kMove);
  if (!to || Neighbours(worst, *to) >= std::get<0>(most)) return false;
  Move(worst, *to, MoveReason::kRack);
  return true;
}

int64_t RebalancePlanner::Load(uint32_t host, Scope scope) const {
  return scope == Scope::kTopic ? hosts_[host].in_topic : hosts_[host].total;
}

bool RebalancePlanner::IsUneven(Scope scope) const {
  int64_t least = INT32_MAX, most = 0;
  for (uint32_t host = 0; host < hosts_.size(); ++host) {
    if (!hosts_[host].usable) continue;
    least = std::min(least, Load(host, scope));
    most = std::max(most, Load(host, scope));
  }
  return !somebody_leaves_ && most - least >= 2;
}

// Replicas that the plan moves already come first, because another destination costs nothing.
std::vector<std::vector<uint32_t>> RebalancePlanner::MovableByHost(Range replicas,
                                                                   Scope scope) const {
  std::vector<std::vector<uint32_t>> movable(hosts_.size());
  for (const Mobility mobility : {Mobility::kPlanned, Mobility::kSettled}) {
    for (uint32_t i = replicas.begin; i < replicas.end; ++i) {
      const Replica& replica = replicas_[i];
      if (replica.mobility == mobility &&
          (scope == Scope::kTopic || !topics_[parts_[replica.part].topic].internal))
        movable[replica.host].push_back(i);
    }
  }
  return movable;
}

// Moving a leader's replica costs a hand-over. A partition that moves two replicas has to wait
// until both receivers are free at the same time.
bool RebalancePlanner::IsCheapToMove(uint32_t replica) const {
  const Replica& chosen = replicas_[replica];
  return chosen.mobility == Mobility::kPlanned ||
         (!chosen.leads && parts_[chosen.part].reason == MoveReason::kOther);
}

// Refuses a move that would crowd a rack, make its topic less even, or take a disk far from the
// mean.
bool RebalancePlanner::TryMove(uint32_t replica, uint32_t from, uint32_t to, Scope scope) {
  if (replicas_[replica].host != from || !KeepsRacksApart(replica, to)) return false;
  if (!Fits(replica, to, kDiskLeeway) ||
      disks_.AboveMean(hosts_[to].node, BytesOf(replica)) > kDiskLeeway ||
      disks_.AboveMean(hosts_[from].node, -BytesOf(replica)) < -kDiskLeeway) {
    limited_by_space_ = true;
    return false;
  }
  if (scope == Scope::kCluster) {
    const uint32_t topic = parts_[replicas_[replica].part].topic;
    if (TopicCount(topic, from) <= TopicCount(topic, to)) return false;
    --TopicCount(topic, from);
    ++TopicCount(topic, to);
  }
  Move(replica, to, MoveReason::kBalance);
  return true;
}

// The emptiest broker takes a replica from the fullest one that has a suitable replica. Each pair
// of brokers tries each replica once if it is cheap to move and once in any case, which bounds the
// time when racks forbid most moves.
void RebalancePlanner::EvenOut(Range replicas, Scope scope) {
  using Rank = std::tuple<int64_t, int64_t, uint32_t>;
  const auto rank = [&](uint32_t host) {
    return Rank(Load(host, scope), hosts_[host].total, host);
  };
  std::vector<std::vector<uint32_t>> movable = MovableByHost(replicas, scope);
  std::vector<uint32_t> tried(2 * hosts_.size() * hosts_.size());
  std::set<Rank> givers;
  for (uint32_t host = 0; host < hosts_.size(); ++host)
    if (hosts_[host].usable) givers.insert(rank(host));
  std::set<Rank> takers = givers;
  const auto give = [&](uint32_t from, uint32_t to, bool only_cheap) {
    const Rank giver = rank(from), taker = rank(to);
    uint32_t& next = tried[2 * (from * hosts_.size() + to) + (only_cheap ? 1 : 0)];
    while (next < movable[from].size()) {
      const uint32_t replica = movable[from][next++];
      if ((only_cheap && !IsCheapToMove(replica)) || !TryMove(replica, from, to, scope)) continue;
      movable[to].push_back(replica);
      for (std::set<Rank>* ranks : {&givers, &takers}) {
        if (ranks->erase(giver) > 0) ranks->insert(rank(from));
        if (ranks->erase(taker) > 0) ranks->insert(rank(to));
      }
      return true;
    }
    return false;
  };
  while (!takers.empty()) {
    const uint32_t to = std::get<2>(*takers.begin());
    auto from = givers.rbegin();
    bool moved = false;
    while (!moved && std::get<0>(*from) - Load(to, scope) >= 2) {
      const uint32_t giver = std::get<2>(*from++);
      moved = give(giver, to, /*only_cheap=*/true) || give(giver, to, /*only_cheap=*/false);
    }
    if (!moved) takers.erase(takers.begin());
  }
}

// The taker ends near the mean, or clearly below the giver: racks may keep both above the mean.
std::optional<uint32_t> RebalancePlanner::EmptiestHost(uint32_t replica) const {
  const uint32_t from = replicas_[replica].host;
  const int64_t bytes = BytesOf(replica);
  const double giver = disks_.AboveMean(hosts_[from].node, -bytes);
  double least = std::max(kDiskRelievedTo, giver - kDiskRelievedTo);
  std::optional<uint32_t> best;
  for (uint32_t host = 0; host < hosts_.size(); ++host) {
    const NodeId node = hosts_[host].node;
    if (host == from || !hosts_[host].usable || disks_.Find(node) == nullptr ||
        disks_.AboveMean(node, bytes) >= least || !disks_.Fits(node, bytes, kDiskLeeway) ||
        !KeepsRacksApart(replica, host))
      continue;
    best = host;
    least = disks_.AboveMean(node, bytes);
  }
  return best;
}

// It moves the largest replicas that leave the disk at or above the mean. If those do not suffice,
// it moves the smallest of the others.
void RebalancePlanner::Relieve(uint32_t from, std::vector<uint32_t> movable) {
  const NodeId node = hosts_[from].node;
  const Disk& disk = *disks_.Find(node);
  const auto spare = static_cast<int64_t>(kDiskLeeway * static_cast<double>(disk.capacity));
  const auto give = [&](uint32_t replica) {
    if (const auto to = EmptiestHost(replica)) Move(replica, *to, MoveReason::kDisk);
  };
  // Moving a nearly empty replica frees nothing.
  constexpr int64_t kSmallestShare = 100'000;
  std::erase_if(movable, [&](uint32_t i) { return BytesOf(i) <= disk.capacity / kSmallestShare; });
  std::ranges::stable_sort(movable, {}, [this](uint32_t i) { return -BytesOf(i); });
  for (const uint32_t replica : movable) {
    if (disks_.AboveMean(node) <= kDiskRelievedTo && disk.assigned + spare <= disk.limit) return;
    if (disks_.AboveMean(node, -BytesOf(replica)) >= 0) give(replica);
  }
  for (auto at = movable.rbegin(); at != movable.rend() && disks_.NeedsRelief(node); ++at)
    if (replicas_[*at].host == from) give(*at);
}

void RebalancePlanner::RelieveDisks() {
  if (somebody_leaves_ || !disks_.AnyNeedsRelief()) return;
  std::vector<std::vector<uint32_t>> movable =
      MovableByHost({0, static_cast<uint32_t>(replicas_.size())}, Scope::kTopic);
  std::vector<uint32_t> givers;
  for (uint32_t host = 0; host < hosts_.size(); ++host)
    if (hosts_[host].usable && disks_.NeedsRelief(hosts_[host].node)) givers.push_back(host);
  std::ranges::stable_sort(givers, {},
                           [this](uint32_t host) { return -disks_.AboveMean(hosts_[host].node); });
  for (const uint32_t host : givers) Relieve(host, std::move(movable[host]));
}

// Repairs come first, because they must not find the space taken.
RebalancePlan RebalancePlanner::Plan() {
  for (const Topic& topic : topics_) {
    CountTopic(topic);
    for (uint32_t i = topic.replicas.begin; i < topic.replicas.end; ++i)
      if (replicas_[i].mobility == Mobility::kLost) Rebuild(i);
  }
  for (const Topic& topic : topics_) {
    CountTopic(topic);
    for (uint32_t i = topic.replicas.begin; i < topic.replicas.end;) {
      const Part& part = parts_[replicas_[i].part];
      if (!SeparateOne(part)) i = part.replicas.end;
    }
    if (IsUneven(Scope::kTopic)) EvenOut(topic.replicas, Scope::kTopic);
  }
  if (IsUneven(Scope::kCluster)) {
    for (const Replica& replica : replicas_) ++TopicCount(parts_[replica.part].topic, replica.host);
    EvenOut({0, static_cast<uint32_t>(replicas_.size())}, Scope::kCluster);
  }
  RelieveDisks();
  return {Difference(), std::move(lacking_space_), limited_by_space_};
}

std::vector<PlannedMove> RebalancePlanner::Difference() const {
  std::vector<PlannedMove> moves;
  for (const Part& part : parts_) {
    if (part.reason == MoveReason::kOther) continue;
    PlannedMove move{part.placement->group, part.placement->nodes(), {}, part.reason};
    std::vector<NodeId> all, added;
    for (uint32_t i = part.replicas.begin; i < part.replicas.end; ++i) {
      all.push_back(hosts_[replicas_[i].host].node);
      if (part.placement->OnNode(all.back()) == nullptr) added.push_back(all.back());
    }
    if (added.empty()) continue;
    auto next = added.begin();
    move.to = move.from;
    for (NodeId& node : move.to)
      if (std::find(all.begin(), all.end(), node) == all.end()) node = *next++;
    moves.push_back(std::move(move));
  }
  std::stable_sort(moves.begin(), moves.end(),
                   [](const PlannedMove& a, const PlannedMove& b) { return a.reason < b.reason; });
  return moves;
}

}  // namespace

RebalancePlan PlanRebalance(const std::vector<TopicRef>& topics, const Brokers& brokers,
                            const std::set<NodeId>& dead, LeaderLookup leader_of) {
  RebalancePlanner planner(brokers, dead);
  for (const TopicRef& topic : topics) planner.AddTopic(*topic, leader_of);
  return planner.Plan();
}

std::vector<PlannedMove> PlanUnhindered(const std::vector<TopicRef>& topics, Brokers brokers,
                                        const std::set<NodeId>& dead) {
  brokers.disks = {};
  for (auto& [node, record] : brokers.records) {
    if (record.maintenance || !dead.contains(node)) brokers.live.insert(node);
    record.maintenance = false;
  }
  const auto any_leader = [](GroupId) { return std::optional(NodeId{}); };
  RebalancePlanner planner(brokers, dead);
  for (const TopicRef& topic : topics) planner.AddTopic(*topic, any_leader, /*obeys_pins=*/false);
  return planner.Plan().moves;
}

}  // namespace varve::server
