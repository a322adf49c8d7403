#include "server/controller/leader_balance.h"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace varve::server {
namespace {

// How long leaders and brokers have to stay as they are, and between two rounds.
constexpr Nanos kSettle = 3 * kSecond;
constexpr Nanos kBetweenRounds = 2 * kSecond;
constexpr size_t kMovesPerRound = 32;
// Each is a short gap for writers, and those that happen together lengthen each other's.
constexpr size_t kMovesAtOnce = 2;
// Between two reviews. After a longer time another broker may have been the controller.
constexpr Nanos kLongestBreak = kSecond;
constexpr size_t kPage = 1000;

// The leaders of one topic, on trial: a flow of least cost. A hand-over costs 1 when it takes the
// partition from the broker that leads it in fact, -1 when it gives it back, and else nothing.
class TopicLeaders {
 public:
  // Partitions without a live leader stay out of it.
  TopicLeaders(std::vector<LedPartition> partitions, const std::set<NodeId>& live);
  // Tries the best chain of hand-overs. False: none makes the spread more even, nor cheaper.
  bool Improve();
  [[nodiscard]] std::vector<LeaderMove> Moves() const;

 private:
  // The end of a chain, and the hand-over that led there; `giver` is itself where the chain begins.
  struct ChainEnd {
    int64_t cost = 0;
    NodeId giver;
    size_t partition = 0;
  };
  [[nodiscard]] std::map<NodeId, ChainEnd> FindChains() const;
  void SetOffered(size_t partition, bool offered);
  void HandOver(size_t partition, NodeId to);

  std::vector<LedPartition> partitions_;
  std::vector<NodeId> before_;  // who leads them in fact
  std::map<NodeId, int64_t> led_;
  // What the first broker could hand over to the second: cost and partition, the cheapest first.
  std::map<std::pair<NodeId, NodeId>, std::set<std::pair<int, size_t>>> offers_;
  // What a broker's first leader costs; the second costs twice that, and so on. It is more than all
  // hand-overs together: an even spread comes first.
  int64_t leader_cost_;
};

TopicLeaders::TopicLeaders(std::vector<LedPartition> partitions, const std::set<NodeId>& live)
    : partitions_(std::move(partitions)),
      leader_cost_(static_cast<int64_t>(partitions_.size()) + 1) {
  for (const LedPartition& partition : partitions_)
    for (const NodeId node : partition.nodes)
      if (live.contains(node)) led_.try_emplace(node, 0);
  std::erase_if(partitions_, [&](const LedPartition& p) { return !led_.contains(p.leader); });
  for (const LedPartition& partition : partitions_) {
    before_.push_back(partition.leader);
    ++led_[partition.leader];
  }
  for (size_t i = 0; i < partitions_.size(); ++i) SetOffered(i, true);
}

void TopicLeaders::SetOffered(size_t partition, bool offered) {
  const NodeId leader = partitions_[partition].leader;
  for (const NodeId to : partitions_[partition].nodes) {
    if (to == leader || !led_.contains(to)) continue;
    const int cost = int{to != before_[partition]} - int{leader != before_[partition]};
    std::set<std::pair<int, size_t>>& offers = offers_[{leader, to}];
    if (offered) {
      offers.emplace(cost, partition);
    } else {
      offers.erase({cost, partition});
    }
  }
}

void TopicLeaders::HandOver(size_t partition, NodeId to) {
  SetOffered(partition, false);
  --led_[std::exchange(partitions_[partition].leader, to)];
  ++led_[to];
  SetOffered(partition, true);
}

// The cheapest chain to each broker, less what its first one saves (Bellman-Ford). This ends
// because no circle of hand-overs costs less than nothing: at first each costs 1, and taking the
// cheapest chains only does not bring such a circle about.
std::map<NodeId, TopicLeaders::ChainEnd> TopicLeaders::FindChains() const {
  std::map<NodeId, ChainEnd> ends;
  for (const auto& [node, led] : led_) ends[node] = {-leader_cost_ * led, node, 0};
  for (bool cheaper = true; cheaper;) {
    cheaper = false;
    for (const auto& [way, offers] : offers_) {
      if (offers.empty()) continue;
      const int64_t cost = ends.at(way.first).cost + offers.begin()->first;
      ChainEnd& end = ends.at(way.second);
      if (cost >= end.cost) continue;
      end = {cost, way.first, offers.begin()->second};
      cheaper = true;
    }
  }
  return ends;
}

bool TopicLeaders::Improve() {
  const std::map<NodeId, ChainEnd> ends = FindChains();
  int64_t least = 0;
  NodeId to;
  for (const auto& [node, end] : ends) {
    const int64_t cost = end.cost + leader_cost_ * (led_.at(node) + 1);
    if (cost >= least) continue;
    least = cost;
    to = node;
  }
  if (least == 0) return false;
  for (; ends.at(to).giver != to; to = ends.at(to).giver) HandOver(ends.at(to).partition, to);
  return true;
}

std::vector<LeaderMove> TopicLeaders::Moves() const {
  std::vector<LeaderMove> moves;
  for (size_t i = 0; i < partitions_.size(); ++i)
    if (partitions_[i].leader != before_[i])
      moves.push_back({partitions_[i].group, partitions_[i].leader});
  return moves;
}

}  // namespace

std::vector<LeaderMove> BalanceTopic(std::vector<LedPartition> partitions,
                                     const std::set<NodeId>& live) {
  TopicLeaders leaders(std::move(partitions), live);
  while (leaders.Improve()) {
  }
  return leaders.Moves();
}

std::vector<LeaderMove> LeaderBalancer::FindMoves() const {
  std::set<NodeId> live;
  for (const BrokerInfo& broker : view_.brokers())
    if (view_.IsLive(broker.node)) live.insert(broker.node);
  std::vector<LeaderMove> moves;
  for (std::string after; moves.size() < kMovesPerRound;) {
    const auto page = catalogue_.List(after, kPage);
    if (page.empty()) break;
    for (const TopicRef& topic : page) {
      std::vector<LedPartition> partitions;
      for (const PartitionPlacement& placement : topic->partitions) {
        const auto leader = view_.LeaderOf(placement.group);
        if (!leader || !placement.leaving.empty()) continue;
        partitions.push_back({placement.group, leader->node, {}});
        for (const PlacedReplica& placed : placement.replicas)
          partitions.back().nodes.push_back(placed.replica.node);
      }
      for (const LeaderMove& move : BalanceTopic(std::move(partitions), live))
        moves.push_back(move);
    }
    after = page.back()->name;
  }
  if (moves.size() > kMovesPerRound) moves.resize(kMovesPerRound);
  return moves;
}

void LeaderBalancer::Review() {
  const MonoTime now = clock_.Now();
  if (const uint64_t changes = view_.changes(); changes != seen_) {
    seen_ = changes;
    balanced_ = false;
    settled_ = std::max(settled_, now + kSettle);
  }
  // Where replicas were moving, leaders could not be counted.
  if (const Index revision = catalogue_.revision(); revision != looked_at_) {
    looked_at_ = revision;
    balanced_ = false;
  }
  if (now - std::exchange(reviewed_, now) > kLongestBreak) round_.clear();
  if (round_.empty()) {
    if (balanced_ || now < settled_) return;
    round_ = FindMoves();
    balanced_ = round_.empty();
  }
  settled_ = std::max(settled_, now + kBetweenRounds);
  const auto later = round_.begin() + static_cast<ptrdiff_t>(std::min(kMovesAtOnce, round_.size()));
  const std::vector<LeaderMove> moves(round_.begin(), later);
  round_.erase(round_.begin(), later);
  for (const LeaderMove& move : moves) transfer_(move.group, move.to);
}

}  // namespace varve::server
