#include "server/controller/topic_leaders.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace varve::server {
namespace {

// The leaders of one topic, on trial: a flow of least cost. A hand-over costs 1 when it takes the
// partition from the broker that leads it in fact, -1 when it gives it back, and else nothing.
// Brokers are positions in `nodes_`.
class TopicLeaders {
 public:
  // Partitions without a live leader stay out of it.
  TopicLeaders(const std::vector<LedPartition>& partitions, const LivePositions& live);
  // Call it once.
  std::vector<LeaderMove> Balance();

 private:
  struct Led {
    GroupId group;
    uint32_t before = 0;  // the leader in fact
    uint32_t leader = 0;
    // Its live replicas are `holders_` from `begin` up to, but not including, `end`.
    size_t begin = 0;
    size_t end = 0;
  };
  // What one broker could hand over to another.
  struct Way {
    uint32_t giver = 0;
    uint32_t taker = 0;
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
  uint32_t& WayBetween(size_t giver, size_t taker) {
    return way_between_[giver * nodes_.size() + taker];
  }
  void AddWays();
  [[nodiscard]] std::vector<ChainEnd> FindChains() const;
  // Tries the best chain of hand-overs. False: none makes the spread more even, nor cheaper.
  bool Improve();
  void SetOffered(size_t partition, bool offered);
  void HandOver(size_t partition, size_t to);

  std::vector<Led> partitions_;
  std::vector<uint32_t> holders_;
  std::vector<NodeId> nodes_;  // the live brokers with a replica, in order
  std::vector<int64_t> led_;
  std::vector<Way> ways_;                                 // in order of giver and taker
  std::vector<uint32_t> way_between_;                     // positions in `ways_`
  std::vector<std::set<std::pair<int, size_t>>> offers_;  // of each way: cost and partition
  // What a broker's first leader costs; the second costs twice that, and so on. It is more than all
  // hand-overs together: an even spread comes first.
  int64_t leader_cost_;
};

TopicLeaders::TopicLeaders(const std::vector<LedPartition>& partitions, const LivePositions& live)
    : leader_cost_(static_cast<int64_t>(partitions.size()) + 1) {
  std::vector<uint32_t> position(live.nodes().size(), kNoPosition);
  partitions_.reserve(partitions.size());
  for (const LedPartition& partition : partitions) {
    const size_t begin = holders_.size();
    for (const NodeId node : partition.nodes)
      if (const uint32_t holder = live.Of(node); holder != kNoPosition) holders_.push_back(holder);
    if (const uint32_t leader = live.Of(partition.leader); leader != kNoPosition)
      partitions_.push_back({partition.group, leader, leader, begin, holders_.size()});
  }
  for (const uint32_t holder : holders_) position[holder] = 0;
  for (size_t i = 0; i < position.size(); ++i) {
    if (position[i] == kNoPosition) continue;
    position[i] = static_cast<uint32_t>(nodes_.size());
    nodes_.push_back(live.nodes()[i]);
  }
  for (uint32_t& holder : holders_) holder = position[holder];
  std::erase_if(partitions_, [&](const Led& each) { return position[each.leader] == kNoPosition; });
  led_.resize(nodes_.size());
  for (Led& partition : partitions_) {
    partition.before = partition.leader = position[partition.leader];
    ++led_[partition.leader];
  }
}

void TopicLeaders::AddWays() {
  way_between_.assign(nodes_.size() * nodes_.size(), kNoPosition);
  for (const Led& partition : partitions_) {
    for (size_t to = partition.begin; to < partition.end; ++to) {
      WayBetween(partition.leader, holders_[to]) = 0;
      for (size_t from = partition.begin; from < partition.end; ++from)
        WayBetween(holders_[from], holders_[to]) = 0;
    }
  }
  for (uint32_t giver = 0; giver < nodes_.size(); ++giver) {
    for (uint32_t taker = 0; taker < nodes_.size(); ++taker) {
      if (giver == taker || WayBetween(giver, taker) == kNoPosition) continue;
      WayBetween(giver, taker) = static_cast<uint32_t>(ways_.size());
      ways_.push_back({giver, taker});
    }
  }
  offers_.resize(ways_.size());
  for (size_t i = 0; i < partitions_.size(); ++i) SetOffered(i, true);
}

void TopicLeaders::SetOffered(size_t partition, bool offered) {
  const Led& led = partitions_[partition];
  for (size_t i = led.begin; i < led.end; ++i) {
    const uint32_t to = holders_[i];
    if (to == led.leader) continue;
    const int cost = int{to != led.before} - int{led.leader != led.before};
    Way& way = ways_[WayBetween(led.leader, to)];
    std::set<std::pair<int, size_t>>& offers = offers_[WayBetween(led.leader, to)];
    if (offered) {
      offers.emplace(cost, partition);
    } else {
      offers.erase({cost, partition});
    }
    way.open = !offers.empty();
    if (way.open) std::tie(way.cost, way.partition) = *offers.begin();
  }
}

void TopicLeaders::HandOver(size_t partition, size_t to) {
  SetOffered(partition, false);
  --led_[std::exchange(partitions_[partition].leader, static_cast<uint32_t>(to))];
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

std::vector<LeaderMove> TopicLeaders::Balance() {
  std::vector<LeaderMove> moves;
  if (DifferByOneAtMost(led_)) return moves;  // as most topics do
  AddWays();
  while (Improve()) {
  }
  for (const Led& partition : partitions_)
    if (partition.leader != partition.before)
      moves.push_back({partition.group, nodes_[partition.leader]});
  return moves;
}

}  // namespace

bool DifferByOneAtMost(const std::vector<int64_t>& counts) {
  const auto [least, most] = std::minmax_element(counts.begin(), counts.end());
  return counts.empty() || *most - *least <= 1;
}

std::vector<LeaderMove> SpreadLeaders(const std::vector<LedPartition>& partitions,
                                      const LivePositions& live) {
  return TopicLeaders(partitions, live).Balance();
}

}  // namespace varve::server
