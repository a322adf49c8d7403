#include "server/controller/rebalance_plan.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "absl/container/btree_map.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/racks.h"

namespace varve::server {
namespace {

// Makes the moves on a copy of the assignment. The plan is the difference at the end, so a replica
// that the planner moves twice is copied once. Brokers, partitions and replicas are positions in
// the vectors.
class RebalancePlanner {
 public:
  RebalancePlanner(Slicer& slicer, const Brokers& brokers, const std::set<NodeId>& dead);

  Async<RebalancePlan> Plan(const std::vector<TopicRef>& topics, LeaderLookup leader_of,
                            bool obeys_pins);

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
  using ReplicasByHost = std::vector<std::vector<uint32_t>>;

  // The work of looking at every broker once.
  [[nodiscard]] size_t SearchWork() const { return 1 + hosts_.size() / 16; }
  Async<void> AddTopic(const TopicEntry& topic, LeaderLookup leader_of, bool obeys_pins);
  Async<void> RebuildTopic(const Topic& topic);
  Async<void> SpreadTopic(const Topic& topic);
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
  [[nodiscard]] std::optional<uint32_t> MostCrowded(const Part& part) const;
  bool Separate(uint32_t replica);
  [[nodiscard]] int64_t Load(uint32_t host, Scope scope) const;
  [[nodiscard]] bool IsUneven(Scope scope) const;
  Async<ReplicasByHost> MovableByHost(Range replicas, Scope scope) const;
  [[nodiscard]] bool IsCheapToMove(uint32_t replica) const;
  bool TryMove(uint32_t replica, uint32_t from, uint32_t to, Scope scope);
  Async<void> EvenOut(Range replicas, Scope scope);
  Async<void> RelieveDisks();
  Async<void> Relieve(uint32_t from, std::vector<uint32_t>& movable);
  [[nodiscard]] std::optional<uint32_t> EmptiestHost(uint32_t replica) const;
  // The reference is valid until the next call.
  int32_t& TopicCount(uint32_t topic, uint32_t host) {
    return topic_counts_[uint64_t{topic} << 32 | host];
  }
  Async<std::vector<PlannedMove>> Difference() const;

  Slicer& slicer_;
  const Brokers& brokers_;
  Disks disks_;
  Racks racks_;
  std::map<NodeId, uint32_t> host_of_;
  std::vector<Host> hosts_;
  std::vector<Topic> topics_;
  std::vector<Part> parts_;
  std::vector<Replica> replicas_;
  absl::btree_map<uint64_t, int32_t> topic_counts_;  // filled for Scope::kCluster
  bool somebody_leaves_ = false;
  std::vector<GroupId> lacking_space_;
  bool limited_by_space_ = false;
};

RebalancePlanner::RebalancePlanner(Slicer& slicer, const Brokers& brokers,
                                   const std::set<NodeId>& dead)
    : slicer_(slicer), brokers_(brokers), disks_(brokers.disks) {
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

Async<void> RebalancePlanner::AddTopic(const TopicEntry& topic, LeaderLookup leader_of,
                                       bool obeys_pins) {
  const auto end = [this] { return static_cast<uint32_t>(replicas_.size()); };
  const uint32_t first = end();
  const bool internal = IsInternalTopic(topic.name);
  for (const PartitionPlacement& placement : topic.partitions) {
    co_await slicer_.Spend(2);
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

// The replica on the fullest broker of the rack that has the most. Null if none shares a rack.
std::optional<uint32_t> RebalancePlanner::MostCrowded(const Part& part) const {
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
  return std::get<0>(most) == 0 ? std::nullopt : std::optional(worst);
}

bool RebalancePlanner::Separate(uint32_t replica) {
  const std::optional<uint32_t> to = BestHost(replica, CopyPurpose::kMove);
  if (!to || Neighbours(replica, *to) >= Neighbours(replica, replicas_[replica].host)) return false;
  Move(replica, *to, MoveReason::kRack);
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
Async<RebalancePlanner::ReplicasByHost> RebalancePlanner::MovableByHost(Range replicas,
                                                                        Scope scope) const {
  ReplicasByHost movable(hosts_.size());
  for (const Mobility mobility : {Mobility::kPlanned, Mobility::kSettled}) {
    for (uint32_t i = replicas.begin; i < replicas.end; ++i) {
      if (i % 32 == 0) co_await slicer_.Spend(1);
      const Replica& replica = replicas_[i];
      if (replica.mobility == mobility &&
          (scope == Scope::kTopic || !topics_[parts_[replica.part].topic].internal))
        movable[replica.host].push_back(i);
    }
  }
  co_return movable;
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
    const int32_t on_giver = TopicCount(topic, from);
    if (on_giver <= TopicCount(topic, to)) return false;
    --TopicCount(topic, from);
    ++TopicCount(topic, to);
  }
  Move(replica, to, MoveReason::kBalance);
  return true;
}

// The emptiest broker takes a replica from the fullest one that has a suitable replica. Each pair
// of brokers tries each replica once if it is cheap to move and once in any case, which bounds the
// time when racks forbid most moves.
Async<void> RebalancePlanner::EvenOut(Range replicas, Scope scope) {
  using Rank = std::tuple<int64_t, int64_t, uint32_t>;
  const auto rank = [&](uint32_t host) {
    return Rank(Load(host, scope), hosts_[host].total, host);
  };
  ReplicasByHost movable = co_await MovableByHost(replicas, scope);
  std::vector<uint32_t> tried(2 * hosts_.size() * hosts_.size());
  std::set<Rank> givers;
  for (uint32_t host = 0; host < hosts_.size(); ++host)
    if (hosts_[host].usable) givers.insert(rank(host));
  std::set<Rank> takers = givers;
  co_await slicer_.Spend(hosts_.size());
  size_t tries = 0;
  const auto give = [&](uint32_t from, uint32_t to, bool only_cheap) {
    const Rank giver = rank(from), taker = rank(to);
    uint32_t& next = tried[2 * (from * hosts_.size() + to) + (only_cheap ? 1 : 0)];
    while (next < movable[from].size()) {
      const uint32_t replica = movable[from][next++];
      ++tries;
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
      co_await slicer_.Spend(1 + std::exchange(tries, 0) / 4);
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
Async<void> RebalancePlanner::Relieve(uint32_t from, std::vector<uint32_t>& movable) {
  const NodeId node = hosts_[from].node;
  const Disk& disk = *disks_.Find(node);
  const auto spare = static_cast<int64_t>(kDiskLeeway * static_cast<double>(disk.capacity));
  const auto give = [&](uint32_t replica) {
    if (const auto to = EmptiestHost(replica)) Move(replica, *to, MoveReason::kDisk);
  };
  co_await slicer_.Spend(movable.size());
  // Moving a nearly empty replica frees nothing.
  constexpr int64_t kSmallestShare = 100'000;
  std::erase_if(movable, [&](uint32_t i) { return BytesOf(i) <= disk.capacity / kSmallestShare; });
  std::ranges::stable_sort(movable, {}, [this](uint32_t i) { return -BytesOf(i); });
  for (const uint32_t replica : movable) {
    if (disks_.AboveMean(node) <= kDiskRelievedTo && disk.assigned + spare <= disk.limit) co_return;
    co_await slicer_.Spend(SearchWork());
    if (disks_.AboveMean(node, -BytesOf(replica)) >= 0) give(replica);
  }
  for (auto at = movable.rbegin(); at != movable.rend() && disks_.NeedsRelief(node); ++at) {
    co_await slicer_.Spend(SearchWork());
    if (replicas_[*at].host == from) give(*at);
  }
}

Async<void> RebalancePlanner::RelieveDisks() {
  if (somebody_leaves_ || !disks_.AnyNeedsRelief()) co_return;
  const Range all{0, static_cast<uint32_t>(replicas_.size())};
  ReplicasByHost movable = co_await MovableByHost(all, Scope::kTopic);
  std::vector<uint32_t> givers;
  for (uint32_t host = 0; host < hosts_.size(); ++host)
    if (hosts_[host].usable && disks_.NeedsRelief(hosts_[host].node)) givers.push_back(host);
  std::ranges::stable_sort(givers, {},
                           [this](uint32_t host) { return -disks_.AboveMean(hosts_[host].node); });
  for (const uint32_t host : givers) co_await Relieve(host, movable[host]);
}

Async<void> RebalancePlanner::RebuildTopic(const Topic& topic) {
  CountTopic(topic);
  co_await slicer_.Spend(1 + (topic.replicas.end - topic.replicas.begin) / 32);
  for (uint32_t i = topic.replicas.begin; i < topic.replicas.end; ++i) {
    if (replicas_[i].mobility != Mobility::kLost) continue;
    Rebuild(i);
    co_await slicer_.Spend(SearchWork());
  }
}

Async<void> RebalancePlanner::SpreadTopic(const Topic& topic) {
  CountTopic(topic);
  for (uint32_t i = topic.replicas.begin; i < topic.replicas.end;) {
    const Part& part = parts_[replicas_[i].part];
    const std::optional<uint32_t> crowded = MostCrowded(part);
    if (!crowded || !Separate(*crowded)) i = part.replicas.end;
    co_await slicer_.Spend(crowded ? SearchWork() : 1);
  }
  if (IsUneven(Scope::kTopic)) co_await EvenOut(topic.replicas, Scope::kTopic);
}

// Repairs come first, because they must not find the space taken.
Async<RebalancePlan> RebalancePlanner::Plan(const std::vector<TopicRef>& topics,
                                            LeaderLookup leader_of, bool obeys_pins) {
  for (const TopicRef& topic : topics) co_await AddTopic(*topic, leader_of, obeys_pins);
  for (const Topic& topic : topics_) co_await RebuildTopic(topic);
  for (const Topic& topic : topics_) co_await SpreadTopic(topic);
  if (IsUneven(Scope::kCluster)) {
    for (const Part& part : parts_) {
      for (uint32_t i = part.replicas.begin; i < part.replicas.end; ++i)
        ++TopicCount(part.topic, replicas_[i].host);
      co_await slicer_.Spend(1);
    }
    const Range all{0, static_cast<uint32_t>(replicas_.size())};
    co_await EvenOut(all, Scope::kCluster);
  }
  co_await RelieveDisks();
  std::vector<PlannedMove> moves = co_await Difference();
  co_return RebalancePlan{std::move(moves), std::move(lacking_space_), limited_by_space_};
}

Async<std::vector<PlannedMove>> RebalancePlanner::Difference() const {
  absl::btree_multimap<MoveReason, const Part*> by_urgency;
  for (const Part& part : parts_) {
    if (part.reason != MoveReason::kOther) by_urgency.emplace(part.reason, &part);
    co_await slicer_.Spend(1);
  }
  std::vector<PlannedMove> moves;
  moves.reserve(by_urgency.size());
  for (const auto& each : by_urgency) {
    co_await slicer_.Spend(1);
    const Part& part = *each.second;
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
  co_return moves;
}

}  // namespace

Async<RebalancePlan> PlanRebalance(Slicer& slicer, const std::vector<TopicRef>& topics,
                                   const Brokers& brokers, const std::set<NodeId>& dead,
                                   LeaderLookup leader_of) {
  RebalancePlanner planner(slicer, brokers, dead);
  co_return co_await planner.Plan(topics, leader_of, /*obeys_pins=*/true);
}

Async<RebalancePlan> PlanUnhindered(Slicer& slicer, const std::vector<TopicRef>& topics,
                                    Brokers brokers, const std::set<NodeId>& dead) {
  brokers.disks = {};
  for (auto& [node, record] : brokers.records) {
    if (record.maintenance || !dead.contains(node)) brokers.live.insert(node);
    record.maintenance = false;
  }
  const auto any_leader = [](GroupId) { return std::optional(NodeId{}); };
  RebalancePlanner planner(slicer, brokers, dead);
  co_return co_await planner.Plan(topics, any_leader, /*obeys_pins=*/false);
}

}  // namespace varve::server
