#include "server/controller/leader_balance.h"

#include <algorithm>
#include <cstdint>
#include <tuple>
#include <utility>

namespace varve::server {
namespace {

// How long leaders and brokers have to stay as they are, and between two rounds.
constexpr Nanos kSettle = 3 * kSecond;
constexpr Nanos kBetweenRounds = 2 * kSecond;
// A move of a leader's replica changes that leader, so leaders do not settle while replicas move.
// A round then waits only this long after the last one, or after a broker came or went.
constexpr Nanos kLongestSettleWhileMoving = 5 * kSecond;
// More partitions take longer to move, and that must not multiply the number of rounds.
constexpr Nanos kSettleWhileMovingPerPartition = 500'000;
// Finding a round reads every partition, so a larger cluster has longer rounds and longer pauses.
constexpr size_t kMovesPerRound = 32;
constexpr size_t kPartitionsPerMoveOfRound = 8;
constexpr Nanos kBetweenRoundsPerPartition = 100'000;
// Each is a short gap for writers, and those that happen together lengthen each other's.
constexpr size_t kMovesAtOnce = 2;
constexpr size_t kBrokersPerMoveAtOnce = 4;
// Passes over all topics in one round of BalanceAcrossTopics.
constexpr int kMostSweeps = 4;
// Between two reviews. After a longer time another broker may have been the controller.
constexpr Nanos kLongestBreak = kSecond;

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
  // What one broker could hand over to another. Brokers are positions in `nodes_`.
  struct Way {
    size_t giver = 0;
    size_t taker = 0;
    // The cheapest of its offers, if it is open.
    bool open = false;
    int cost = 0;
    size_t partition = 0;
  };
  // The end of a chain, and the hand-over that led there; `giver` is itself where the chain begins.
  struct ChainEnd {
    int64_t cost = 0;
    size_t giver = 0;
    size_t partition = 0;
  };
  [[nodiscard]] size_t PositionOf(
      NodeId node) const;  // nodes_.size() for a broker that is not live
  void AddWays();
  [[nodiscard]] std::vector<ChainEnd> FindChains() const;
  void SetOffered(size_t partition, bool offered);
  void HandOver(size_t partition, size_t to);

  std::vector<LedPartition> partitions_;
  std::vector<NodeId> before_;  // who leads them in fact
  std::vector<NodeId> nodes_;   // the live brokers with a replica, in order
  std::vector<int64_t> led_;
  std::vector<Way> ways_;                                 // in order of giver and taker
  std::vector<std::set<std::pair<int, size_t>>> offers_;  // of each way: cost and partition
  // What a broker's first leader costs; the second costs twice that, and so on. It is more than all
  // hand-overs together: an even spread comes first.
  int64_t leader_cost_;
};

TopicLeaders::TopicLeaders(std::vector<LedPartition> partitions, const std::set<NodeId>& live)
    : partitions_(std::move(partitions)),
      leader_cost_(static_cast<int64_t>(partitions_.size()) + 1) {
  for (const LedPartition& partition : partitions_)
    nodes_.insert(nodes_.end(), partition.nodes.begin(), partition.nodes.end());
  std::sort(nodes_.begin(), nodes_.end());
  nodes_.erase(std::unique(nodes_.begin(), nodes_.end()), nodes_.end());
  std::erase_if(nodes_, [&](NodeId node) { return !live.contains(node); });
  led_.resize(nodes_.size());
  std::erase_if(partitions_,
                [&](const LedPartition& p) { return PositionOf(p.leader) == nodes_.size(); });
  for (const LedPartition& partition : partitions_) {
    before_.push_back(partition.leader);
    ++led_[PositionOf(partition.leader)];
  }
  // Most topics are even already.
  const auto [least, most] = std::minmax_element(led_.begin(), led_.end());
  if (!led_.empty() && *most - *least > 1) AddWays();
}

size_t TopicLeaders::PositionOf(NodeId node) const {
  const auto at = std::lower_bound(nodes_.begin(), nodes_.end(), node);
  return at != nodes_.end() && *at == node ? static_cast<size_t>(at - nodes_.begin())
                                           : nodes_.size();
}

void TopicLeaders::AddWays() {
  std::set<std::pair<size_t, size_t>> pairs;
  for (const LedPartition& partition : partitions_) {
    for (const NodeId to : partition.nodes) {
      pairs.emplace(PositionOf(partition.leader), PositionOf(to));
      for (const NodeId from : partition.nodes) pairs.emplace(PositionOf(from), PositionOf(to));
    }
  }
  for (const auto& [giver, taker] : pairs)
    if (giver != taker && std::max(giver, taker) < nodes_.size()) ways_.push_back({giver, taker});
  offers_.resize(ways_.size());
  for (size_t i = 0; i < partitions_.size(); ++i) SetOffered(i, true);
}

void TopicLeaders::SetOffered(size_t partition, bool offered) {
  const NodeId leader = partitions_[partition].leader;
  for (const NodeId to : partitions_[partition].nodes) {
    const std::pair wanted(PositionOf(leader), PositionOf(to));
    if (to == leader || wanted.second == nodes_.size()) continue;
    const int cost = int{to != before_[partition]} - int{leader != before_[partition]};
    const auto way = std::partition_point(ways_.begin(), ways_.end(), [&](const Way& each) {
      return std::pair(each.giver, each.taker) < wanted;
    });
    std::set<std::pair<int, size_t>>& offers = offers_[static_cast<size_t>(way - ways_.begin())];
    if (offered) {
      offers.emplace(cost, partition);
    } else {
      offers.erase({cost, partition});
    }
    way->open = !offers.empty();
    if (way->open) std::tie(way->cost, way->partition) = *offers.begin();
  }
}

void TopicLeaders::HandOver(size_t partition, size_t to) {
  SetOffered(partition, false);
  --led_[PositionOf(std::exchange(partitions_[partition].leader, nodes_[to]))];
  ++led_[to];
  SetOffered(partition, true);
}

// The cheapest chain to each broker, less what its first one saves (Bellman-Ford). This ends
// because no circle of hand-overs costs less than nothing: at first each costs 1, and taking the
// cheapest chains only does not bring such a circle about.
std::vector<TopicLeaders::ChainEnd> TopicLeaders::FindChains() const {
  std::vector<ChainEnd> ends(nodes_.size());
  for (size_t i = 0; i < ends.size(); ++i) ends[i] = {-leader_cost_ * led_[i], i, 0};
  for (bool cheaper = true; cheaper;) {
    cheaper = false;
    for (const Way& way : ways_) {
      const int64_t cost = ends[way.giver].cost + way.cost;
      if (!way.open || cost >= ends[way.taker].cost) continue;
      ends[way.taker] = {cost, way.giver, way.partition};
      cheaper = true;
    }
  }
  return ends;
}

bool TopicLeaders::Improve() {
  const std::vector<ChainEnd> ends = FindChains();
  int64_t least = 0;
  size_t to = 0;
  for (size_t i = 0; i < ends.size(); ++i) {
    const int64_t cost = ends[i].cost + leader_cost_ * (led_[i] + 1);
    if (cost >= least) continue;
    least = cost;
    to = i;
  }
  if (least == 0) return false;
  for (; ends[to].giver != to; to = ends[to].giver) HandOver(ends[to].partition, to);
  return true;
}

std::vector<LeaderMove> TopicLeaders::Moves() const {
  std::vector<LeaderMove> moves;
  for (size_t i = 0; i < partitions_.size(); ++i)
    if (partitions_[i].leader != before_[i])
      moves.push_back({partitions_[i].group, partitions_[i].leader});
  return moves;
}

// One pass over a topic. A leadership goes to a broker that leads at least two fewer in all, and
// fewer of this topic; only from a broker above `givers_above` to one below `takers_below`.
bool SweepLeaders(std::vector<LedPartition>& topic, int64_t givers_above, int64_t takers_below,
                  std::map<NodeId, int64_t>& totals) {
  std::map<NodeId, int64_t> in_topic;
  for (const LedPartition& partition : topic) ++in_topic[partition.leader];
  bool changed = false;
  for (LedPartition& partition : topic) {
    const auto giver = totals.find(partition.leader);
    if (partition.pinned || giver == totals.end() || giver->second <= givers_above) continue;
    auto taker = totals.end();
    int64_t below = std::min(takers_below, giver->second - 1);
    for (const NodeId node : partition.nodes) {
      const auto other = totals.find(node);
      if (other == totals.end() || other->second >= below ||
          in_topic[node] >= in_topic[partition.leader])
        continue;
      taker = other;
      below = other->second;
    }
    if (taker == totals.end()) continue;
    --giver->second;
    --in_topic[giver->first];
    ++taker->second;
    ++in_topic[taker->first];
    partition.leader = taker->first;
    changed = true;
  }
  return changed;
}

// The partitions that have a leader and are not moving.
std::vector<LedPartition> LedPartitionsOf(const TopicEntry& topic, const ClusterView& view) {
  std::vector<LedPartition> partitions;
  for (const PartitionPlacement& placement : topic.partitions) {
    const auto leader = view.LeaderOf(placement.group);
    if (leader && placement.leaving.empty())
      partitions.push_back(
          {placement.group, leader->node, placement.nodes(), placement.pinned == true});
  }
  return partitions;
}

}  // namespace

std::vector<LeaderMove> BalanceTopic(std::vector<LedPartition> partitions,
                                     const std::set<NodeId>& live) {
  TopicLeaders leaders(std::move(partitions), live);
  while (leaders.Improve()) {
  }
  return leaders.Moves();
}

// The first pass goes straight from above the mean to below it, which wastes no hand-over.
void BalanceAcrossTopics(std::vector<std::vector<LedPartition>>* topics,
                         const std::set<NodeId>& live) {
  std::map<NodeId, int64_t> totals;
  for (const NodeId node : live) totals[node] = 0;
  int64_t sum = 0;
  for (const std::vector<LedPartition>& topic : *topics) {
    for (const LedPartition& partition : topic) {
      if (!live.contains(partition.leader)) continue;
      ++totals[partition.leader];
      ++sum;
    }
  }
  const auto is_even = [&] {
    const auto [least, most] =
        std::minmax_element(totals.begin(), totals.end(),
                            [](const auto& a, const auto& b) { return a.second < b.second; });
    return totals.empty() || most->second - least->second < 2;
  };
  const auto brokers = static_cast<int64_t>(live.size());
  for (int sweep = 0; sweep < kMostSweeps && !is_even(); ++sweep) {
    const int64_t givers_above = sweep == 0 ? sum / brokers : 0;
    const int64_t takers_below = sweep == 0 ? (sum + brokers - 1) / brokers : INT64_MAX;
    bool changed = sweep == 0;
    for (std::vector<LedPartition>& topic : *topics)
      changed |= SweepLeaders(topic, givers_above, takers_below, totals);
    if (!changed) return;
  }
}

std::deque<LeaderMove> LeaderBalancer::FindMoves() const {
  const size_t most =
      std::max<size_t>(kMovesPerRound, catalogue_.partition_count() / kPartitionsPerMoveOfRound);
  std::vector<std::vector<LedPartition>> user_topics;
  std::deque<LeaderMove> moves;
  for (const TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    std::vector<LedPartition> partitions = LedPartitionsOf(*topic, view_);
    if (across_topics_ && !IsInternalTopic(topic->name)) user_topics.push_back(partitions);
    for (const LeaderMove& move : BalanceTopic(std::move(partitions), live_)) moves.push_back(move);
    if (moves.size() >= most) break;
  }
  // The totals follow once every topic is even.
  if (moves.empty()) {
    BalanceAcrossTopics(&user_topics, live_);
    for (const std::vector<LedPartition>& topic : user_topics) {
      for (const LedPartition& partition : topic) {
        const auto leader = view_.LeaderOf(partition.group);
        if (leader && leader->node != partition.leader)
          moves.push_back({partition.group, partition.leader});
      }
    }
  }
  if (moves.size() > most) moves.resize(most);
  return moves;
}

bool LeaderBalancer::IsRoundDue(MonoTime now) const {
  if (balanced_ || now < next_round_) return false;
  return now >= settled_ || (now >= overdue_ && !catalogue_.MovingGroups().empty());
}

void LeaderBalancer::Review(bool across_topics) {
  const MonoTime now = clock_.Now();
  if (std::exchange(across_topics_, across_topics) != across_topics) balanced_ = false;
  std::set<NodeId> live;
  for (const BrokerInfo& broker : view_.brokers())
    if (view_.IsLive(broker.node)) live.insert(broker.node);
  if (std::exchange(live_, live) != live) {
    round_.clear();
    overdue_ = now + kLongestSettleWhileMoving;
  }
  if (const uint64_t changes = view_.changes(); changes != seen_) {
    seen_ = changes;
    balanced_ = false;
    settled_ = now + kSettle;
  }
  // Where replicas were moving, leaders could not be counted.
  if (const Index revision = catalogue_.revision(); revision != looked_at_) {
    looked_at_ = revision;
    balanced_ = false;
  }
  if (now - std::exchange(reviewed_, now) > kLongestBreak) round_.clear();
  if (round_.empty()) {
    if (!IsRoundDue(now)) return;
    round_ = FindMoves();
    balanced_ = round_.empty();
  }
  const auto partitions = static_cast<Nanos>(catalogue_.partition_count());
  next_round_ = now + std::max(kBetweenRounds, partitions * kBetweenRoundsPerPartition);
  overdue_ = now + std::max(kLongestSettleWhileMoving, partitions * kSettleWhileMovingPerPartition);
  for (size_t left = std::max(kMovesAtOnce, live_.size() / kBrokersPerMoveAtOnce);
       left > 0 && !round_.empty(); --left) {
    const LeaderMove move = round_.front();
    round_.pop_front();
    transfer_(move.group, move.to);
  }
}

}  // namespace varve::server
