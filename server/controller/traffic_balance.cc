#include "server/controller/traffic_balance.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"

namespace varve::server {
namespace {

// In fair shares. A broker beyond one of the first two is brought to within the third of its share.
constexpr double kOverloaded = 1.15;
constexpr double kUnderused = 0.7;
constexpr double kTrafficTolerance = 0.05;
constexpr int kTrafficPasses = 4;
// How many of an overloaded broker's busiest partitions MakeRoom tries.
constexpr size_t kMostDisplacing = 8;

class TrafficPlanner {
 public:
  TrafficPlanner(Slicer& slicer, std::map<NodeId, double> other_rates)
      : slicer_(slicer), loads_(std::move(other_rates)) {}
  Async<std::vector<LeaderMove>> Plan(const std::vector<BusyPartition>& partitions);

 private:
  struct Planned {
    const LedPartition* led;  // before the plan
    NodeId leader;
    double rate;
  };

  Async<void> Add(const std::vector<BusyPartition>& partitions);
  void Transfer(size_t partition, NodeId to);
  // The least loaded other replica for which `wanted` holds.
  template <class Wanted>
  [[nodiscard]] std::optional<NodeId> LeastLoaded(size_t partition, Wanted wanted) const;
  Async<void> Pass(bool overshoots);
  Async<void> Relieve(NodeId giver);
  bool MakeRoom(size_t partition, NodeId taker, double most);

  Slicer& slicer_;
  std::vector<Planned> partitions_;  // the busiest first
  std::map<NodeId, double> loads_;
  std::map<NodeId, absl::btree_set<size_t>> led_;
  double share_ = 0;
  std::set<NodeId> overloaded_;
  std::set<NodeId> underused_;
};

Async<void> TrafficPlanner::Add(const std::vector<BusyPartition>& partitions) {
  absl::btree_multimap<double, const LedPartition*, std::greater<>> by_rate;
  for (const BusyPartition& each : partitions) {
    co_await slicer_.Spend(1);
    if (loads_.contains(each.led.leader)) by_rate.emplace(each.rate, &each.led);
  }
  for (const auto& [rate, led] : by_rate) {
    co_await slicer_.Spend(1);
    loads_[led->leader] += rate;
    led_[led->leader].insert(partitions_.size());
    partitions_.push_back({led, led->leader, rate});
  }
  double total = 0;
  for (const auto& [node, load] : loads_) total += load;
  auto brokers = static_cast<double>(loads_.size());
  for (const Planned& partition : partitions_) {
    if (brokers < 2 || partition.rate * brokers <= total) break;
    total -= partition.rate;
    --brokers;
  }
  share_ = total / std::max(brokers, 1.0);
}

void TrafficPlanner::Transfer(size_t partition, NodeId to) {
  const NodeId from = std::exchange(partitions_[partition].leader, to);
  loads_[from] -= partitions_[partition].rate;
  loads_[to] += partitions_[partition].rate;
  led_[from].erase(partition);
  led_[to].insert(partition);
}

template <class Wanted>
std::optional<NodeId> TrafficPlanner::LeastLoaded(size_t partition, Wanted wanted) const {
  std::optional<NodeId> best;
  for (const NodeId node : partitions_[partition].led->nodes)
    if (node != partitions_[partition].leader && loads_.contains(node) && wanted(node) &&
        (!best || loads_.at(node) < loads_.at(*best)))
      best = node;
  return best;
}

// Without `overshoots`, a transfer takes neither broker past its share, so that none is wasted.
Async<void> TrafficPlanner::Pass(bool overshoots) {
  for (const auto& [node, load] : loads_) {
    if (load > kOverloaded * share_) overloaded_.insert(node);
    if (load < kUnderused * share_) underused_.insert(node);
  }
  const double tolerance = kTrafficTolerance * share_;
  for (size_t i = 0; i < partitions_.size(); ++i) {
    co_await slicer_.Spend(1);
    const double rate = partitions_[i].rate, giver = loads_[partitions_[i].leader];
    if (!overshoots && giver - rate < share_ - tolerance) continue;
    const bool relieves = overloaded_.contains(partitions_[i].leader) && giver > share_ + tolerance;
    // The giver's other partitions decide how much the busier of the two can gain.
    const double most = std::min(giver - std::max(tolerance, kTrafficTolerance * rate),
                                 overshoots ? giver : share_ + tolerance);
    const auto taker = LeastLoaded(i, [&](NodeId node) {
      const double load = loads_.at(node);
      return load + rate <= most &&
             (relieves || (underused_.contains(node) && load < share_ - tolerance));
    });
    if (taker) Transfer(i, *taker);
  }
}

// Gives the partition to the taker, which passes on others until it has at most `most`. Changes
// nothing if that fails.
bool TrafficPlanner::MakeRoom(size_t partition, NodeId taker, double most) {
  const NodeId giver = partitions_[partition].leader;
  const absl::btree_set<size_t> others = led_[taker];
  std::vector<size_t> passed_on;
  Transfer(partition, taker);
  for (const size_t other : others) {
    if (loads_[taker] <= most) break;
    const auto next = LeastLoaded(
        other, [&](NodeId node) { return loads_.at(node) + partitions_[other].rate <= most; });
    if (!next) continue;
    Transfer(other, *next);
    passed_on.push_back(other);
  }
  if (loads_[taker] <= most) return true;
  for (const size_t other : passed_on) Transfer(other, taker);
  Transfer(partition, giver);
  return false;
}

// The giver has only partitions that no other broker can take on top of its own.
Async<void> TrafficPlanner::Relieve(NodeId giver) {
  std::vector<size_t> busiest(led_[giver].begin(), led_[giver].end());
  busiest.resize(std::min(busiest.size(), kMostDisplacing));
  for (auto partition = busiest.rbegin(); partition != busiest.rend(); ++partition) {
    const double rate = partitions_[*partition].rate;
    const double most = std::max(kOverloaded * share_, rate);
    if (loads_[giver] - kTrafficTolerance * std::max(share_, rate) < most) continue;
    for (const NodeId taker : partitions_[*partition].led->nodes) {
      if (taker == giver || !loads_.contains(taker)) continue;
      co_await slicer_.Spend(led_[taker].size());
      if (MakeRoom(*partition, taker, most)) break;
    }
  }
}

Async<std::vector<LeaderMove>> TrafficPlanner::Plan(const std::vector<BusyPartition>& partitions) {
  co_await Add(partitions);
  for (int pass = 0; pass < kTrafficPasses; ++pass) co_await Pass(/*overshoots=*/pass > 0);
  for (const NodeId node : overloaded_) co_await Relieve(node);
  std::vector<LeaderMove> moves;
  for (const Planned& each : partitions_)
    if (each.leader != each.led->leader) moves.push_back({each.led->group, each.leader});
  co_return moves;
}

}  // namespace

Async<std::vector<LeaderMove>> BalanceTraffic(Slicer& slicer,
                                              const std::vector<BusyPartition>& partitions,
                                              const std::map<NodeId, double>& other_rates) {
  TrafficPlanner planner(slicer, other_rates);
  co_return co_await planner.Plan(partitions);
}

}  // namespace varve::server
