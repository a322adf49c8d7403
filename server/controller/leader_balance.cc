#include "server/controller/leader_balance.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "server/controller/placement.h"
#include "server/controller/traffic_balance.h"

namespace varve::server {
namespace {

// How long leaders and brokers have to stay as they are, and between two rounds.
constexpr Nanos kSettle = 3 * kSecond;
constexpr Nanos kBetweenRounds = 2 * kSecond;
// While replicas move, leaders may never settle, and each new replica is a reason for a round. A
// round then waits this long after the last hand-over, or after a broker came or went.
constexpr Nanos kLongestSettleWhileMoving = 5 * kSecond;
// More partitions take longer to move, and that must not multiply the number of rounds.
constexpr Nanos kSettleWhileMovingPerPartition = 500'000;
// Finding a round reads every partition, so a larger cluster has longer pauses.
constexpr Nanos kBetweenRoundsPerPartition = 100'000;
// Each is a short gap for writers, and those that happen together lengthen each other's. So a round
// takes its time, but no more than so many reviews.
constexpr size_t kMovesAtOnce = 2;
constexpr size_t kReviewsPerRound = 40;
constexpr size_t kMostMovesAtOncePerBroker = 32;
// A partition is busy from this rate on, and from this share of the mean partition's rate. It stays
// busy until it has fallen to a quarter of that.
constexpr double kLeastBusyRate = 32 * 1024;
constexpr double kLeastBusyShare = 0.03;
// Passes over all topics in one round of BalanceAcrossTopics.
constexpr int kMostSweeps = 4;
// Between two reviews. After a longer time another broker may have been the controller.
constexpr Nanos kLongestBreak = kSecond;

constexpr uint32_t kNoPosition = UINT32_MAX;

// Numbers the live brokers from 0, in the order of their node ids.
class LivePositions {
 public:
  explicit LivePositions(const std::set<NodeId>& live) : nodes_(live.begin(), live.end()) {
    for (uint32_t i = 0; i < nodes_.size(); ++i) positions_[nodes_[i].value()] = i;
  }
  // kNoPosition for a broker that is not live.
  [[nodiscard]] uint32_t Of(NodeId node) const {
    const auto at = positions_.find(node.value());
    return at == positions_.end() ? kNoPosition : at->second;
  }
  [[nodiscard]] const std::vector<NodeId>& nodes() const { return nodes_; }

 private:
  std::vector<NodeId> nodes_;
  std::unordered_map<uint32_t, uint32_t> positions_;  // never iterated
};

bool DifferByOneAtMost(const std::vector<int64_t>& counts) {
  const auto [least, most] = std::minmax_element(counts.begin(), counts.end());
  return counts.empty() || *most - *least <= 1;
}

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

// One pass over a topic. A leadership goes to a broker that leads at least two fewer in all, and
// fewer of this topic; only from a broker above `givers_above` to one below `takers_below`.
bool SweepLeaders(std::vector<LedPartition>& topic, int64_t givers_above, int64_t takers_below,
                  const LivePositions& live, std::vector<int64_t>& totals) {
  std::vector<int64_t> in_topic(totals.size());
  for (const LedPartition& partition : topic)
    if (const uint32_t leader = live.Of(partition.leader); leader != kNoPosition)
      ++in_topic[leader];
  bool changed = false;
  for (LedPartition& partition : topic) {
    const uint32_t giver = live.Of(partition.leader);
    if (partition.pinned || giver == kNoPosition || totals[giver] <= givers_above) continue;
    uint32_t taker = kNoPosition;
    int64_t below = std::min(takers_below, totals[giver] - 1);
    for (const NodeId node : partition.nodes) {
      const uint32_t other = live.Of(node);
      if (other == kNoPosition || totals[other] >= below || in_topic[other] >= in_topic[giver])
        continue;
      taker = other;
      below = totals[other];
    }
    if (taker == kNoPosition) continue;
    --totals[giver];
    --in_topic[giver];
    ++totals[taker];
    ++in_topic[taker];
    partition.leader = live.nodes()[taker];
    changed = true;
  }
  return changed;
}

// The first pass goes straight from above the mean to below it, which wastes no hand-over.
void SweepTopics(std::vector<std::vector<LedPartition>>* topics, const LivePositions& positions,
                 int sweeps) {
  std::vector<int64_t> totals(positions.nodes().size());
  int64_t sum = 0;
  for (const std::vector<LedPartition>& topic : *topics) {
    for (const LedPartition& partition : topic) {
      const uint32_t leader = positions.Of(partition.leader);
      if (leader == kNoPosition) continue;
      ++totals[leader];
      ++sum;
    }
  }
  const auto brokers = static_cast<int64_t>(totals.size());
  for (int sweep = 0; sweep < sweeps && !DifferByOneAtMost(totals); ++sweep) {
    const int64_t givers_above = sweep == 0 ? sum / brokers : 0;
    const int64_t takers_below = sweep == 0 ? (sum + brokers - 1) / brokers : INT64_MAX;
    bool changed = sweep == 0;
    for (std::vector<LedPartition>& topic : *topics)
      changed |= SweepLeaders(topic, givers_above, takers_below, positions, totals);
    if (!changed) return;
  }
}

// By partition. Node 0 stands for one that has no leader, or whose leader's replica is moving away.
std::vector<NodeId> CountableLeaders(const TopicEntry& topic, const ClusterView& view) {
  std::vector<NodeId> leaders;
  leaders.reserve(topic.partitions.size());
  for (const PartitionPlacement& placement : topic.partitions) {
    const auto leader = view.LeaderOf(placement.group);
    const bool stays =
        leader && (placement.leaving.empty() || placement.OnNode(leader->node) != nullptr);
    leaders.push_back(stays ? leader->node : NodeId{});
  }
  return leaders;
}

// A moving or busy partition counts for its leader, and cannot get another.
std::vector<LedPartition> LedPartitionsOf(const TopicEntry& topic,
                                          const std::vector<NodeId>& leaders,
                                          const std::set<GroupId>& busy) {
  std::vector<LedPartition> partitions;
  partitions.reserve(leaders.size());
  for (size_t i = 0; i < leaders.size(); ++i) {
    const PartitionPlacement& placement = topic.partitions[i];
    if (leaders[i] == NodeId{}) continue;
    const bool movable = placement.leaving.empty() && !busy.contains(placement.group);
    partitions.push_back({placement.group, leaders[i],
                          movable ? placement.nodes() : std::vector{leaders[i]},
                          placement.pinned == true});
  }
  return partitions;
}

// Topics with their CountableLeaders.
using TopicsWithLeaders = std::vector<std::pair<TopicRef, std::vector<NodeId>>>;

std::deque<LeaderMove> MovesAcrossTopics(const TopicsWithLeaders& topics,
                                         const LivePositions& positions,
                                         const std::set<GroupId>& busy, int sweeps) {
  std::vector<int64_t> totals(positions.nodes().size());
  for (const auto& [topic, leaders] : topics)
    for (const NodeId leader : leaders)
      if (const uint32_t at = positions.Of(leader); at != kNoPosition) ++totals[at];
  std::deque<LeaderMove> moves;
  if (DifferByOneAtMost(totals)) return moves;
  std::vector<std::vector<LedPartition>> balanced;
  balanced.reserve(topics.size());
  for (const auto& [topic, leaders] : topics)
    balanced.push_back(LedPartitionsOf(*topic, leaders, busy));
  SweepTopics(&balanced, positions, sweeps);
  for (size_t i = 0; i < topics.size(); ++i) {
    auto partition = balanced[i].begin();
    for (const NodeId before : topics[i].second) {
      if (before == NodeId{}) continue;
      if (partition->leader != before) moves.push_back({partition->group, partition->leader});
      ++partition;
    }
  }
  return moves;
}

}  // namespace

std::vector<LeaderMove> BalanceTopic(const std::vector<LedPartition>& partitions,
                                     const std::set<NodeId>& live) {
  return TopicLeaders(partitions, LivePositions(live)).Balance();
}

void BalanceAcrossTopics(std::vector<std::vector<LedPartition>>* topics,
                         const std::set<NodeId>& live) {
  SweepTopics(topics, LivePositions(live), kMostSweeps);
}

void LeaderBalancer::SetTraffic(std::map<GroupId, double> rates, bool reliable) {
  rates_ = std::move(rates);
  rates_reliable_ = reliable;
  double total = 0;
  for (const auto& [group, rate] : rates_) total += rate;
  const auto partitions = static_cast<double>(std::max<uint64_t>(catalogue_.partition_count(), 1));
  const double least = std::max(kLeastBusyRate, kLeastBusyShare * total / partitions);
  std::set<GroupId> busy;
  for (const auto& [group, rate] : rates_)
    if (rate >= (busy_.contains(group) ? least / 4 : least)) busy.insert(busy.end(), group);
  if (!busy.empty() || !busy_.empty()) balanced_ = false;
  if (busy != busy_) even_.clear();
  busy_ = std::move(busy);
}

std::vector<LeaderMove> LeaderBalancer::FindTrafficMoves() const {
  if (!rates_reliable_ || busy_.empty()) return {};
  std::map<NodeId, double> other_rates;
  for (const NodeId node : live_) other_rates[node] = 0;
  std::vector<BusyPartition> partitions;
  for (const auto& [group, rate] : rates_) {
    const auto leader = view_.LeaderOf(group);
    if (!leader || !live_.contains(leader->node)) continue;
    const auto at = busy_.contains(group) ? catalogue_.FindPlacement(group) : std::nullopt;
    if (at && !at->placement().moving()) {
      partitions.push_back({{group, leader->node, at->placement().nodes()}, rate});
    } else {
      other_rates[leader->node] += rate;
    }
  }
  return BalanceTraffic(std::move(partitions), other_rates);
}

// Each round asks another replica, because one may lag or refuse.
void LeaderBalancer::Evacuate(const TopicEntry& topic, std::deque<LeaderMove>* moves) {
  if (in_maintenance_.empty()) return;
  for (const PartitionPlacement& placement : topic.partitions) {
    const auto leader = view_.LeaderOf(placement.group);
    if (!leader || !in_maintenance_.contains(leader->node)) continue;
    // A replica that is still being copied cannot lead.
    std::vector<NodeId> takers = NodesBeforeMove(placement);
    std::erase_if(takers, [this](NodeId node) { return !live_.contains(node); });
    if (takers.empty()) continue;
    moves->push_back({placement.group, takers[(rounds_ + moves->size()) % takers.size()]});
  }
}

std::deque<LeaderMove> LeaderBalancer::FindMoves() {
  const LivePositions live(live_);
  std::erase_if(even_, [](const auto& each) { return each.second.topic.expired(); });
  ++rounds_;
  TopicsWithLeaders user_topics;
  std::deque<LeaderMove> moves, by_count;
  for (TopicRef& topic : catalogue_.List("", SIZE_MAX)) {
    std::vector<NodeId> leaders = CountableLeaders(*topic, view_);
    Evacuate(*topic, &moves);
    EvenTopic& even = even_[topic->id];
    if (even.topic.lock() != topic || even.leaders != leaders) {
      const std::vector<LeaderMove> found =
          TopicLeaders(LedPartitionsOf(*topic, leaders, busy_), live).Balance();
      if (found.empty()) even = {topic, leaders};
      by_count.insert(by_count.end(), found.begin(), found.end());
    }
    if (across_topics_ && !IsInternalTopic(topic->name))
      user_topics.emplace_back(std::move(topic), std::move(leaders));
  }
  // The totals follow once every topic is even. While new brokers still receive replicas, later
  // sweeps would shuffle leaderships among the old ones that have to give them up anyway.
  if (by_count.empty())
    by_count = MovesAcrossTopics(user_topics, live, busy_,
                                 catalogue_.MovingGroups().empty() ? kMostSweeps : 1);
  std::ranges::copy(FindTrafficMoves(), std::back_inserter(moves));
  moves.insert(moves.end(), by_count.begin(), by_count.end());
  return moves;
}

bool LeaderBalancer::IsRoundDue(MonoTime now) const {
  if (balanced_ || now < next_round_) return false;
  return now >= (catalogue_.MovingGroups().empty() ? settled_ : overdue_);
}

void LeaderBalancer::NoticeChanges(MonoTime now) {
  std::set<NodeId> live;
  in_maintenance_.clear();
  for (const BrokerInfo& broker : view_.brokers())
    if (view_.IsLive(broker.node))
      (view_.InMaintenance(broker.node) ? in_maintenance_ : live).insert(broker.node);
  if (std::exchange(live_, live) != live) {
    round_.clear();
    even_.clear();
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
}

void LeaderBalancer::Review(bool across_topics) {
  const MonoTime now = clock_.Now();
  if (std::exchange(across_topics_, across_topics) != across_topics) balanced_ = false;
  NoticeChanges(now);
  if (round_.empty()) {
    if (!IsRoundDue(now)) return;
    round_ = FindMoves();
    balanced_ = round_.empty();
    pace_ =
        std::max(kMovesAtOnce, std::min((round_.size() + kReviewsPerRound - 1) / kReviewsPerRound,
                                        kMostMovesAtOncePerBroker * live_.size()));
  }
  const auto partitions = static_cast<Nanos>(catalogue_.partition_count());
  next_round_ = now + std::max(kBetweenRounds, partitions * kBetweenRoundsPerPartition);
  if (!round_.empty())
    overdue_ =
        now + std::max(kLongestSettleWhileMoving, partitions * kSettleWhileMovingPerPartition);
  for (size_t left = pace_; left > 0 && !round_.empty(); --left) {
    const LeaderMove move = round_.front();
    round_.pop_front();
    transfer_(move.group, move.to);
  }
}

}  // namespace varve::server
