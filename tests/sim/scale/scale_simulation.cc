#include "tests/sim/scale/scale_simulation.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "tests/support/server/admin_calls.h"

namespace varve::scalesim {
namespace {

using server::Controller;
using server::PartitionPlacement;
using server::PlacedReplica;
using server::ReplicaReport;
using server::TopicRef;

constexpr Nanos kStep = 250 * kMillisecond;
constexpr Nanos kDeadAfter = 60 * kSecond;
// Longer than any pause of the controller between two plans or rounds.
constexpr Nanos kQuiet = 15 * kSecond;
constexpr Nanos kLongestScenario = 48 * 3600 * kSecond;

double SecondsOf(Nanos span) { return static_cast<double>(span) / kSecond; }

}  // namespace

ScaleSimulation::ScaleSimulation(const ScaleOptions& options)
    : options_(options),
      controller_(InfoOf(1), {.dead_after = kDeadAfter},
                  [this](GroupId group, NodeId to) { OnTransfer(group, to); }) {
  while (brokers_ < options.brokers) Join(++brokers_);
  RunFor(5 * kSecond);
}

server::BrokerInfo ScaleSimulation::InfoOf(uint32_t node) const {
  server::BrokerInfo info;
  info.node = NodeId(node);
  info.directory.bytes.fill(1);
  info.peer_address = StrCat("node", node, ":9641");
  if (options_.racks > 0) info.rack = StrCat("rack", node % options_.racks);
  return info;
}

// The mixture repeats after 42 topics, which have 1,000 partitions.
uint32_t ScaleSimulation::TopicSize(uint32_t number) const {
  if (options_.topic_size > 0) return options_.topic_size;
  const uint32_t place = number % 42;
  return place < 20 ? 1 : place < 26 ? 6 : place < 38 ? 12 : place < 41 ? 100 : 500;
}

void ScaleSimulation::Join(uint32_t node) {
  controller_.view().SetLive(NodeId(node), true, controller_.Now());
  controller_.Post([info = InfoOf(node)](Controller& controller) {
    controller.Join({info}, [](const absl::StatusOr<ReplicaEpoch>& joined) {
      VARVE_CHECK(joined.ok(), MessageOf(joined.status()));
    });
  });
}

void ScaleSimulation::Lead(GroupId group, NodeId node) {
  controller_.view().NoteLeader(group, node, ++term_);
}

void ScaleSimulation::ElectIfNeeded(const PartitionPlacement& placement) {
  const server::ClusterView& view = controller_.view();
  const auto leader = view.LeaderOf(placement.group);
  if (leader && view.IsLive(leader->node) && placement.OnNode(leader->node) != nullptr) return;
  std::vector<NodeId> live = placement.nodes();
  std::erase_if(live, [&](NodeId node) { return !view.IsLive(node); });
  if (!live.empty()) Lead(placement.group, live[leader ? random_->Below(live.size()) : 0]);
}

void ScaleSimulation::Kill(const std::vector<NodeId>& nodes) {
  for (const NodeId node : nodes) controller_.view().SetLive(node, false, controller_.Now());
  for (const TopicRef& topic : controller_.catalogue().List("", SIZE_MAX))
    for (const PartitionPlacement& placement : topic->partitions)
      if (std::any_of(nodes.begin(), nodes.end(), [&](NodeId n) { return placement.MayBeOn(n); }))
        ElectIfNeeded(placement);
}

// Like Raft's, a departing leader chooses the first of its followers that are up to date.
void ScaleSimulation::HandOverIfReplaced(const PartitionPlacement& placement) {
  const auto leader = controller_.view().LeaderOf(placement.group);
  if (leader && placement.OnNode(leader->node) != nullptr) return;
  std::vector<NodeId> live = placement.nodes();
  std::erase_if(live, [&](NodeId node) { return !controller_.view().IsLive(node); });
  Lead(placement.group, *std::min_element(live.begin(), live.end()));
  ++result_.leader_moves;
}

void ScaleSimulation::OnTransfer(GroupId group, NodeId to) {
  if (result_.first_leader_seconds == 0)
    result_.first_leader_seconds = SecondsOf(controller_.Now() - began_);
  ++result_.leader_moves;
  last_change_ = controller_.Now();
  const auto at = controller_.catalogue().FindPlacement(group);
  if (at && at->placement().OnNode(to) != nullptr && controller_.view().IsLive(to)) Lead(group, to);
}

void ScaleSimulation::NoticeCopy(const PartitionPlacement& placement) {
  Copy& copy = copies_[placement.group];
  if (copy.target == placement.replicas) return;
  copy = {controller_.Now() + kCopyTime, placement.replicas, placement.leaving, {}};
  for (const NodeId node : placement.nodes())
    if (std::count(placement.moved_from.begin(), placement.moved_from.end(), node) == 0)
      copy.receivers.push_back(node);
  if (result_.replica_moves == 0)
    result_.first_move_seconds = SecondsOf(controller_.Now() - began_);
  result_.replica_moves += copy.receivers.size();
  result_.moved_bytes += static_cast<double>(copy.receivers.size()) * load_.SizeOf(placement.group);
}

void ScaleSimulation::Step() {
  const std::set<GroupId> moving = controller_.catalogue().MovingGroups();
  std::erase_if(copies_, [&](const auto& each) {
    if (moving.contains(each.first)) return false;
    for (const PlacedReplica& placed : each.second.departing)
      if (controller_.view().IsLive(placed.replica.node))
        deletions_.push_back({ReplicaReport::Kind::kRemoved, each.first, {placed.replica}});
    return true;
  });
  std::vector<ReplicaReport> reports = deletions_;
  std::map<NodeId, uint64_t> incoming;
  for (const GroupId group : moving) {
    const auto at = controller_.catalogue().FindPlacement(group);
    NoticeCopy(at->placement());
    for (const NodeId node : copies_[group].receivers)
      result_.most_incoming = std::max(result_.most_incoming, ++incoming[node]);
    last_change_ = controller_.Now();
    if (controller_.Now() < copies_[group].done) continue;
    HandOverIfReplaced(at->placement());
    reports.push_back({ReplicaReport::Kind::kGoalReached, group, at->placement().goal()});
  }
  if (!reports.empty()) {
    controller_.Post([this, reports, deleted = deletions_.size()](Controller& controller) {
      controller.TakeReports({reports},
                             [this, deleted](const absl::StatusOr<server::ReportReply>& reply) {
                               if (reply.ok() && deleted == deletions_.size()) deletions_.clear();
                             });
    });
  }
  load_.Report();
  // Brokers report at any moment between two reviews of the controller.
  controller_.RunFor(kStep + static_cast<Nanos>(random_->Below(kMillisecond)));
  VARVE_CHECK(controller_.Now() - began_ < kLongestScenario, "the cluster does not come to rest");
}

void ScaleSimulation::RunFor(Nanos span) {
  for (const MonoTime end = controller_.Now() + span; controller_.Now() < end;) Step();
}

void ScaleSimulation::Settle(Nanos quiet) {
  const MonoTime begin = controller_.Now();
  while (controller_.Now() - std::max(begin, last_change_) < quiet) Step();
}

void ScaleSimulation::Begin() {
  result_ = {};
  bytes_before_ = load_.AssignedBytes();
  began_ = last_change_ = controller_.Now();
  controller_.cpu_seconds = controller_.longest_task_seconds = 0;
}

ScenarioResult ScaleSimulation::End() {
  result_.simulated_seconds = SecondsOf(last_change_ - began_);
  result_.cpu_seconds = controller_.cpu_seconds;
  result_.longest_task_seconds = controller_.longest_task_seconds;
  std::map<NodeId, uint64_t> replicas, leaders = controller_.view().LeaderCounts();
  for (const TopicRef& topic : controller_.catalogue().List("", SIZE_MAX)) {
    for (const PartitionPlacement& placement : topic->partitions) {
      std::set<uint32_t> racks;
      for (const NodeId node : placement.nodes()) {
        ++replicas[node];
        racks.insert(options_.racks == 0 ? node.value() : node.value() % options_.racks);
        if (!controller_.view().IsLive(node)) ++result_.lost_replicas;
      }
      if (racks.size() < placement.replicas.size()) ++result_.shared_racks;
    }
  }
  const auto spread = [this](std::map<NodeId, uint64_t>& counts) {
    std::set<uint64_t> values;
    for (uint32_t node = 1; node <= brokers_; ++node)
      if (controller_.view().IsLive(NodeId(node))) values.insert(counts[NodeId(node)]);
    return *values.rbegin() - *values.begin();
  };
  for (const auto& [node, bytes] : load_.AssignedBytes())
    result_.least_moved_bytes += std::max(0.0, bytes - bytes_before_[node]);
  result_.fullest_disk = load_.FullestDiskAboveMean();
  result_.busiest_leader = load_.BusiestLeader();
  result_.replica_spread = spread(replicas);
  result_.leader_spread = spread(leaders);
  return result_;
}

ScenarioResult ScaleSimulation::Create() {
  Begin();
  for (uint32_t number = 0, left = options_.partitions; left > 0; ++number) {
    auto request =
        server::CreationOf(StrCat("topic", number), std::min(left, TopicSize(number)), 3);
    left -= request.partitions();
    // The answer is an error if the controller's own broker gets a replica.
    controller_.Post([request](Controller& controller) {
      controller.Execute(std::make_shared<server::ControllerCall>(server::CallWith(request)),
                         [](const absl::StatusOr<TopicRef>&) {});
    });
    for (int waits = 0; !controller_.catalogue().Find(request.name()); ++waits) {
      VARVE_CHECK(waits < 10'000, request.name(), " is not created");
      controller_.RunFor(kMillisecond);
    }
    const TopicRef topic = controller_.catalogue().Find(request.name());
    for (const PartitionPlacement& placement : topic->partitions) ElectIfNeeded(placement);
    last_change_ = controller_.Now();
  }
  Settle(kQuiet);
  return End();
}

ScenarioResult ScaleSimulation::Fill(double busiest) {
  load_.Fill(busiest);
  Begin();
  Settle(2 * kQuiet);
  return End();
}

ScenarioResult ScaleSimulation::Steady(Nanos span) {
  Begin();
  RunFor(span);
  return End();
}

ScenarioResult ScaleSimulation::Restart(uint32_t count) {
  Begin();
  for (uint32_t number = 1; number <= std::min(brokers_, count); ++number) {
    const NodeId node(number);
    if (!controller_.view().IsLive(node)) continue;
    result_.least_leader_moves += options_.partitions / brokers_;
    Kill({node});
    if (number == 1) controller_.Replace();
    RunFor(10 * kSecond);
    controller_.view().SetLive(node, true, controller_.Now());
    Settle(kQuiet);
  }
  return End();
}

ScenarioResult ScaleSimulation::AddBrokers(uint32_t count) {
  Begin();
  uint64_t live = count;
  for (uint32_t node = 1; node <= brokers_; ++node) live += controller_.view().IsLive(NodeId(node));
  // Each new broker needs the mean, rounded down. An old one may keep the mean, rounded up.
  const uint64_t replicas = uint64_t{3} * options_.partitions;
  const uint64_t mean = replicas / live, rest = replicas % live;
  result_.least_replica_moves = count * mean + (rest > live - count ? rest - (live - count) : 0);
  result_.least_leader_moves = count * (options_.partitions / live);
  for (uint32_t i = 0; i < count; ++i) Join(++brokers_);
  Settle(kQuiet);
  return End();
}

ScenarioResult ScaleSimulation::LoseRack() {
  Begin();
  std::vector<NodeId> lost;
  for (uint32_t node = options_.racks; node > 1 && node <= brokers_; node += options_.racks) {
    lost.emplace_back(node);
    result_.least_replica_moves += controller_.catalogue().CountReplicas(NodeId(node));
  }
  Kill(lost);
  RunFor(kDeadAfter);
  Settle(kQuiet);
  return End();
}

}  // namespace varve::scalesim
