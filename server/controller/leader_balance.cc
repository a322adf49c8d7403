#include "server/controller/leader_balance.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/controller/placement.h"
#include "server/controller/topic_leaders.h"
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

constexpr EventKind kLeaderMoveRequested{"leader_move_requested", EventLevel::kInfo,
                                         "the controller asked another broker to lead"};
constexpr EventKind kLeadershipWithheld{"leadership_withheld", EventLevel::kWarn,
                                        "a broker waits before it leads again"};
constexpr EventKind kLeadershipAllowed{"leadership_allowed", EventLevel::kInfo,
                                       "a broker no longer waits to lead"};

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
Async<void> SweepTopics(Slicer& slicer, std::vector<std::vector<LedPartition>>* topics,
                        const LivePositions& positions, int sweeps) {
  std::vector<int64_t> totals(positions.nodes().size());
  int64_t sum = 0;
  for (const std::vector<LedPartition>& topic : *topics) {
    co_await slicer.Spend(1 + topic.size() / 8);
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
    for (std::vector<LedPartition>& topic : *topics) {
      co_await slicer.Spend(1 + topic.size() / 4);
      changed |= SweepLeaders(topic, givers_above, takers_below, positions, totals);
    }
    if (!changed) co_return;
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
                                          const absl::btree_set<GroupId>& busy) {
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

Async<std::deque<LeaderMove>> MovesAcrossTopics(Slicer& slicer, const TopicsWithLeaders& topics,
                                                const LivePositions& positions,
                                                const absl::btree_set<GroupId>& busy, int sweeps) {
  std::vector<int64_t> totals(positions.nodes().size());
  for (const auto& [topic, leaders] : topics) {
    co_await slicer.Spend(1 + leaders.size() / 8);
    for (const NodeId leader : leaders)
      if (const uint32_t at = positions.Of(leader); at != kNoPosition) ++totals[at];
  }
  std::deque<LeaderMove> moves;
  if (DifferByOneAtMost(totals)) co_return moves;
  std::vector<std::vector<LedPartition>> balanced;
  balanced.reserve(topics.size());
  for (const auto& [topic, leaders] : topics) {
    co_await slicer.Spend(leaders.size());
    balanced.push_back(LedPartitionsOf(*topic, leaders, busy));
  }
  co_await SweepTopics(slicer, &balanced, positions, sweeps);
  for (size_t i = 0; i < topics.size(); ++i) {
    co_await slicer.Spend(1 + balanced[i].size() / 8);
    const std::vector<LedPartition> topic = std::move(balanced[i]);  // freed within the slice
    auto partition = topic.begin();
    for (const NodeId before : topics[i].second) {
      if (before == NodeId{}) continue;
      if (partition->leader != before) moves.push_back({partition->group, partition->leader});
      ++partition;
    }
  }
  co_return moves;
}

}  // namespace

std::vector<LeaderMove> BalanceTopic(const std::vector<LedPartition>& partitions,
                                     const std::set<NodeId>& live) {
  return SpreadLeaders(partitions, LivePositions(live));
}

void BalanceAcrossTopics(std::vector<std::vector<LedPartition>>* topics,
                         const std::set<NodeId>& live) {
  Slicer at_once;
  SweepTopics(at_once, topics, LivePositions(live), kMostSweeps).Take();
}

void LeaderBalancer::SetTraffic(TrafficRates rates, bool reliable) {
  slicer_.Run([&] { return FindBusy(std::move(rates), reliable); });
}

Async<void> LeaderBalancer::FindBusy(TrafficRates rates, bool reliable) {
  double total = 0;
  for (const auto& [group, rate] : rates) total += rate;
  const auto partitions = static_cast<double>(std::max<uint64_t>(catalogue_.partition_count(), 1));
  const double least = std::max(kLeastBusyRate, kLeastBusyShare * total / partitions);
  absl::btree_set<GroupId> busy;
  for (const auto& [group, rate] : rates) {
    co_await slicer_.Spend(1);
    if (rate >= (busy_.contains(group) ? least / 4 : least)) busy.insert(busy.end(), group);
  }
  rates_ = std::move(rates);
  rates_reliable_ = reliable;
  if (!busy.empty() || !busy_.empty()) balanced_ = false;
  if (busy != busy_) even_.clear();
  busy_ = std::move(busy);
}

Async<std::vector<LeaderMove>> LeaderBalancer::FindTrafficMoves() {
  if (!rates_reliable_ || busy_.empty()) co_return std::vector<LeaderMove>();
  std::map<NodeId, double> other_rates;
  for (const NodeId node : live_) other_rates[node] = 0;
  std::vector<BusyPartition> partitions;
  for (const auto& [group, rate] : rates_) {
    co_await slicer_.Spend(1);
    const auto leader = view_.LeaderOf(group);
    if (!leader || !live_.contains(leader->node)) continue;
    const auto at = busy_.contains(group) ? catalogue_.FindPlacement(group) : std::nullopt;
    if (at && !at->placement().moving()) {
      partitions.push_back({{group, leader->node, at->placement().nodes()}, rate});
    } else {
      other_rates[leader->node] += rate;
    }
  }
  co_return co_await BalanceTraffic(slicer_, partitions, other_rates);
}

// Each round asks another replica, because one may lag or refuse.
void LeaderBalancer::Evacuate(const TopicEntry& topic, std::deque<Request>* moves) {
  if (in_maintenance_.empty() && held_.empty()) return;
  for (const PartitionPlacement& placement : topic.partitions) {
    const auto leader = view_.LeaderOf(placement.group);
    if (!leader) continue;
    const bool maintained = in_maintenance_.contains(leader->node);
    if (!maintained && !held_.contains(leader->node)) continue;
    // A replica that is still being copied cannot lead.
    std::vector<NodeId> takers = NodesBeforeMove(placement);
    const bool has_sound =
        std::ranges::any_of(takers, [this](NodeId node) { return live_.contains(node); });
    const std::set<NodeId>& allowed = maintained && !has_sound ? held_ : live_;
    std::erase_if(takers, [&](NodeId node) { return !allowed.contains(node); });
    if (takers.empty()) continue;
    moves->push_back({{placement.group, takers[(rounds_ + moves->size()) % takers.size()]},
                      maintained ? "the leader is in maintenance" : "the leader keeps failing"});
  }
}

// A change during the search resets `balanced_`, and so causes another round.
Async<void> LeaderBalancer::FindRound() {
  balanced_ = true;
  const LivePositions live(live_);
  std::erase_if(even_, [](const auto& each) { return each.second.topic.expired(); });
  ++rounds_;
  TopicsWithLeaders user_topics;
  std::deque<Request> moves;
  std::deque<LeaderMove> by_count;
  std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  for (TopicRef& topic : topics) {
    co_await slicer_.Spend(2 + topic->partitions.size());
    std::vector<NodeId> leaders = CountableLeaders(*topic, view_);
    Evacuate(*topic, &moves);
    EvenTopic& even = even_[topic->id];
    if (even.topic.lock() != topic || even.leaders != leaders) {
      const std::vector<LeaderMove> found =
          SpreadLeaders(LedPartitionsOf(*topic, leaders, busy_), live);
      if (found.empty()) even = {topic, leaders};
      by_count.insert(by_count.end(), found.begin(), found.end());
      co_await slicer_.Spend(leaders.size() + (1 + found.size()) * live_.size() / 16);
    }
    if (across_topics_ && !IsInternalTopic(topic->name))
      user_topics.emplace_back(std::move(topic), std::move(leaders));
  }
  // The totals follow once every topic is even. While new brokers still receive replicas, later
  // sweeps would shuffle leaderships among the old ones that have to give them up anyway.
  const int sweeps = catalogue_.MovingGroups().empty() ? kMostSweeps : 1;
  if (by_count.empty())
    by_count = co_await MovesAcrossTopics(slicer_, user_topics, live, busy_, sweeps);
  const std::vector<LeaderMove> by_traffic = co_await FindTrafficMoves();
  for (const LeaderMove& move : by_traffic)
    moves.push_back({move, "the leaders' traffic is uneven"});
  for (const LeaderMove& move : by_count)
    moves.push_back({move, "the brokers lead uneven numbers of partitions"});
  round_ = std::move(moves);
  if (round_.empty()) {
    announced_.clear();
  } else {
    balanced_ = false;
  }
  pace_ = std::max(kMovesAtOnce, std::min((round_.size() + kReviewsPerRound - 1) / kReviewsPerRound,
                                          kMostMovesAtOncePerBroker * live_.size()));
  PostponeNextRound();
}

void LeaderBalancer::PostponeNextRound() {
  const MonoTime now = clock_.Now();
  const auto partitions = static_cast<Nanos>(catalogue_.partition_count());
  next_round_ = now + std::max(kBetweenRounds, partitions * kBetweenRoundsPerPartition);
  if (!round_.empty())
    overdue_ =
        now + std::max(kLongestSettleWhileMoving, partitions * kSettleWhileMovingPerPartition);
}

void LeaderBalancer::DropRound() {
  slicer_.Cancel();
  round_.clear();
  balanced_ = false;
}

bool LeaderBalancer::IsRoundDue(MonoTime now) const {
  if (balanced_ || now < next_round_) return false;
  return now >= (catalogue_.MovingGroups().empty() ? settled_ : overdue_);
}

void LeaderBalancer::NoticeHolds(MonoTime now) {
  const auto before = std::exchange(holds_, view_.LeadershipHolds(now));
  for (const auto& [node, hold] : holds_) {
    if (before.contains(node) && before.at(node).until == hold.until) continue;
    view_.events().Emit(Event(kLeadershipWithheld, "the broker keeps failing")
                            .Broker(node)
                            .Field("failures", hold.failures)
                            .Field("wait_seconds", (hold.until - hold.since) / kSecond));
  }
  for (const auto& [node, hold] : before)
    if (!holds_.contains(node))
      view_.events().Emit(Event(kLeadershipAllowed, "its wait has ended").Broker(node));
}

void LeaderBalancer::AddConditions(std::vector<Condition>* out) const {
  const MonoTime now = clock_.Now();
  for (const auto& [node, hold] : view_.LeadershipHolds(now))
    out->push_back({ConditionCode::kBrokerUnstable, now - hold.since,
                    StrCat("node ", node, " has failed ", hold.failures,
                           " times in a row, and gets its leaderships back in ",
                           (hold.until - now) / kSecond + 1, " s"),
                    node, GroupId{}});
}

// A request that is refused comes again in each round, and is one event.
void LeaderBalancer::Send(const Request& request) {
  const auto leader = view_.LeaderOf(request.move.group);
  if (leader && std::exchange(announced_[request.move.group], leader->term) != leader->term)
    view_.events().Emit(Event(kLeaderMoveRequested, request.reason)
                            .Broker("from", leader->node)
                            .Broker("to", request.move.to)
                            .Partition(request.move.group));
  transfer_(request.move.group, request.move.to);
}

void LeaderBalancer::NoticeChanges(MonoTime now) {
  if (now - reviewed_ > kLongestBreak) holds_.clear();
  NoticeHolds(now);
  std::set<NodeId> live;
  in_maintenance_.clear();
  held_.clear();
  for (const BrokerInfo& broker : view_.brokers()) {
    if (!view_.IsLive(broker.node)) continue;
    if (view_.InMaintenance(broker.node)) {
      in_maintenance_.insert(broker.node);
    } else {
      (holds_.contains(broker.node) ? held_ : live).insert(broker.node);
    }
  }
  if (std::exchange(live_, live) != live) {
    DropRound();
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
  if (now - std::exchange(reviewed_, now) > kLongestBreak) DropRound();
}

void LeaderBalancer::Review(bool across_topics) {
  const MonoTime now = clock_.Now();
  if (std::exchange(across_topics_, across_topics) != across_topics) balanced_ = false;
  NoticeChanges(now);
  if (round_.empty() && !computing() && IsRoundDue(now))
    slicer_.Run([this] { return FindRound(); });
  if (round_.empty()) return;
  PostponeNextRound();
  for (size_t left = pace_; left > 0 && !round_.empty(); --left) {
    Send(round_.front());
    round_.pop_front();
  }
}

}  // namespace varve::server
