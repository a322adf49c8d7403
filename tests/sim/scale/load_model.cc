#include "tests/sim/scale/load_model.h"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "server/cluster/catalogue.h"

namespace varve::scalesim {
namespace {

constexpr double kSmallDiskBytes = 1e12;
constexpr double kMeanUse = 0.4;
constexpr double kMeanBrokerRate = 50e6;
constexpr Nanos kReportInterval = 2 * kSecond;

// Shuffled values that fall like 1 / rank, are cut off at `most`, and add up to `total`.
std::vector<double> ZipfValues(size_t count, double total, double most, Random& random) {
  std::vector<double> values(count);
  double scale = total;
  for (int step = 0; step < 50; ++step) {
    for (size_t i = 0; i < count; ++i)
      values[i] = std::min(most, scale / static_cast<double>(i + 1));
    scale *= total / std::accumulate(values.begin(), values.end(), 0.0);
  }
  for (size_t i = count; i > 1; --i) std::swap(values[i - 1], values[random.Below(i)]);
  return values;
}

}  // namespace

double LoadModel::DiskOf(NodeId node) { return (node.value() % 4 == 0 ? 2 : 1) * kSmallDiskBytes; }

std::set<NodeId> LoadModel::Live() const {
  std::set<NodeId> live;
  for (const server::BrokerInfo& broker : controller_.view().brokers())
    if (controller_.view().IsLive(broker.node)) live.insert(broker.node);
  return live;
}

double LoadModel::Noise(double most) {
  return 1 + most * (static_cast<double>(random_->Below(2001)) / 1000 - 1);
}

void LoadModel::Fill(double busiest) {
  double disks = 0;
  for (const NodeId node : Live()) disks += DiskOf(node);
  const size_t count = controller_.catalogue().partition_count();
  const double traffic = kMeanBrokerRate * static_cast<double>(Live().size());
  const auto sizes = ZipfValues(count, kMeanUse * disks / 3, kSmallDiskBytes / 10, *random_);
  const auto rates =
      ZipfValues(count, traffic, busiest > 0 ? busiest * kMeanBrokerRate : traffic, *random_);
  size_t i = 0;
  for (const server::TopicRef& topic : controller_.catalogue().List("", SIZE_MAX)) {
    for (const server::PartitionPlacement& placement : topic->partitions) {
      loads_[placement.group] = {sizes[i], rates[i]};
      ++i;
    }
  }
}

// A replica has its bytes once its move is complete.
std::map<NodeId, LoadModel::Replicas> LoadModel::Measure(double seconds) {
  std::map<NodeId, Replicas> measured;
  for (auto& [group, load] : loads_) {
    if (random_->Below(50) == 0) load.variation = Noise(0.05);
    const auto at = controller_.catalogue().FindPlacement(group);
    const server::PartitionPlacement& placement = at->placement();
    const auto leader = controller_.view().LeaderOf(group);
    for (const NodeId node : placement.moving() ? placement.moved_from : placement.nodes()) {
      const double traffic = leader && leader->node == node ? load.rate * seconds * Noise(0.2) : 0;
      measured[node][group] = {group, static_cast<uint64_t>(load.bytes * load.variation),
                               static_cast<uint64_t>(traffic)};
    }
  }
  return measured;
}

void LoadModel::Report() {
  const Nanos elapsed = controller_.Now() - reported_at_;
  if (elapsed < kReportInterval) return;
  reported_at_ = controller_.Now();
  std::map<NodeId, Replicas> measured = Measure(static_cast<double>(elapsed) / kSecond);
  for (const NodeId node : Live()) Send(node, measured[node]);
}

void LoadModel::Send(NodeId node, const Replicas& replicas) {
  server::LoadReport report{node, controller_.view().FindBroker(node)->directory};
  report.first = !reported_.contains(node);
  report.last = true;
  report.total_bytes = report.free_bytes = static_cast<uint64_t>(DiskOf(node));
  Replicas before = std::exchange(reported_[node], replicas);
  for (const auto& [group, load] : replicas) {
    report.free_bytes -= std::min(report.free_bytes, load.bytes);
    if (load.bytes != before[group].bytes || load.traffic_bytes > 0)
      report.replicas.push_back(load);
    before.erase(group);
  }
  for (const auto& [group, load] : before) report.replicas.push_back({group});
  controller_.Post([this, node, request = server::ReportRequest{{}, std::move(report)}](
                       server::Controller& controller) {
    controller.TakeReports(request, [this, node](const absl::StatusOr<server::ReportReply>& reply) {
      if (!reply.ok() || reply->wants_all_loads) reported_.erase(node);
    });
  });
}

double LoadModel::SizeOf(GroupId group) const {
  const auto at = loads_.find(group);
  return at == loads_.end() ? 0 : at->second.bytes;
}

std::map<NodeId, double> LoadModel::AssignedBytes() const {
  std::map<NodeId, double> bytes;
  for (const auto& [group, load] : loads_)
    for (const NodeId node : controller_.catalogue().FindPlacement(group)->placement().nodes())
      bytes[node] += load.bytes;
  return bytes;
}

double LoadModel::FullestDiskAboveMean() const {
  std::map<NodeId, double> bytes = AssignedBytes();
  double fullest = 0, used = 0, disks = 0;
  for (const NodeId node : Live()) {
    fullest = std::max(fullest, bytes[node] / DiskOf(node));
    used += bytes[node];
    disks += DiskOf(node);
  }
  return 100 * (fullest - used / disks);
}

double LoadModel::BusiestLeader() const {
  double mean = 0;
  for (const auto& [group, load] : loads_) mean += load.rate;
  mean /= static_cast<double>(Live().size());
  std::map<NodeId, double> rates;
  std::set<NodeId> excused;
  for (const auto& [group, load] : loads_) {
    const NodeId leader = controller_.view().LeaderOf(group)->node;
    rates[leader] += load.rate;
    if (load.rate > 1.2 * mean) excused.insert(leader);
  }
  double busiest = 0;
  for (const auto& [node, rate] : rates)
    if (!excused.contains(node)) busiest = std::max(busiest, rate / mean);
  return busiest;
}

}  // namespace varve::scalesim
