#include "server/controller/cluster_load.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

// Brokers report every second.
constexpr Nanos kFirstReportPatience = 5 * kSecond;
// Counted traffic keeps this share of its weight in each interval.
constexpr Nanos kTrafficFadeInterval = 10 * kSecond;
constexpr double kTrafficKept = 0.97;

// No sum over the partitions of a broker, and no percentage of a disk, can overflow.
int64_t ReportedDiskBytes(uint64_t bytes) {
  return static_cast<int64_t>(std::min(bytes, uint64_t{1} << 55));
}
int64_t ReportedReplicaBytes(uint64_t bytes) {
  return static_cast<int64_t>(std::min(bytes, uint64_t{1} << 45));
}

}  // namespace

void ClusterLoad::Begin() {
  End();
  active_ = true;
  began_ = faded_at_ = clock_.Now();
  for (const auto& [node, broker] : fold_.brokers()) directories_[node] = broker.metadata_epoch;
  slicer_.Run([this] { return AssignAll(); });
}

void ClusterLoad::End() {
  active_ = false;
  slicer_.Cancel();
  partitions_.clear();
  sized_.clear();
  reserved_.clear();
  directories_.clear();
  reports_.clear();
  sums_.clear();
  awaited_since_.clear();
  traffic_.clear();
  traffic_seconds_ = 0;
}

ClusterLoad::Sums ClusterLoad::SumsOf(NodeId node) const {
  const auto at = sums_.find(node);
  return at == sums_.end() ? Sums{} : at->second;
}

bool ClusterLoad::IsAwaited(const BrokerRecord& broker) const {
  const auto report = reports_.find(broker.info.node);
  return broker.duty != BrokerDuty::kLeft &&
         (report == reports_.end() || !report->second.complete) && view_.IsLive(broker.info.node);
}

void ClusterLoad::Review() {
  const MonoTime now = clock_.Now();
  // The sizes that a whole rack has reported take several reviews to forget.
  size_t work = kWorkPerSlice;
  for (const auto& [node, broker] : fold_.brokers()) {
    if (!view_.IsLive(node)) reports_.erase(node);
    if (!reports_.contains(node)) work -= ForgetSizes(node, work);
    if (IsAwaited(broker)) {
      awaited_since_.try_emplace(node, now);
    } else {
      awaited_since_.erase(node);
    }
  }
  if (now - faded_at_ < kTrafficFadeInterval) return;
  traffic_seconds_ += static_cast<double>(now - faded_at_) / kSecond;
  traffic_seconds_ *= kTrafficKept;
  faded_at_ = now;
  for (auto& [group, bytes] : traffic_) bytes *= kTrafficKept;
  absl::erase_if(traffic_, [this](const auto& each) { return each.second < traffic_seconds_; });
}

bool ClusterLoad::settled() const {
  if (slicer_.running()) return false;
  return std::ranges::none_of(fold_.brokers(), [this](const auto& each) {
    const auto since = awaited_since_.find(each.first);
    return IsAwaited(each.second) &&
           (since == awaited_since_.end() || clock_.Now() - since->second < kFirstReportPatience);
  });
}

absl::StatusOr<ReportReply> ClusterLoad::Take(const LoadReport& report) {
  const auto broker = fold_.brokers().find(report.node);
  if (broker == fold_.brokers().end() || broker->second.info.directory != report.directory)
    return MakeError(Reason::FOREIGN_DIRECTORY, "the metadata does not know node ", report.node,
                     " with this data directory");
  if (report.first) Forget(report.node);
  if (!report.first && !reports_.contains(report.node)) return ReportReply{.wants_all_loads = true};
  Report& known = reports_[report.node];
  known.directory = report.directory;
  known.total_bytes = ReportedDiskBytes(report.total_bytes);
  known.free_bytes = ReportedDiskBytes(report.free_bytes);
  for (const ReplicaLoad& replica : report.replicas) {
    SetBytes(replica.group, report.node, ReportedReplicaBytes(replica.bytes));
    if (replica.traffic_bytes > 0 && catalogue_.HasGroup(replica.group))
      traffic_[replica.group] += static_cast<double>(replica.traffic_bytes);
    if (replica.end) known.next_ends[replica.group] = *replica.end;
  }
  if (report.last) {
    known.complete = true;
    known.completed_at = clock_.Now();
    known.ends = std::exchange(known.next_ends, {});
  }
  return ReportReply{};
}

size_t ClusterLoad::ForgetSizes(NodeId node, size_t most) {
  const absl::btree_set<GroupId>& groups = sized_[node];
  const size_t count = std::min<size_t>(most, groups.size());
  for (size_t i = 0; i < count; ++i) SetBytes(*groups.rbegin(), node, 0);
  return count;
}

void ClusterLoad::Forget(NodeId node) {
  reports_.erase(node);
  ForgetSizes(node, SIZE_MAX);
}

void ClusterLoad::Reserve(const std::vector<EntityChange>& changes) {
  for (const EntityChange& change : changes) {
    if (!active_ || change.key.type != EntityType::kPartition || !change.value) continue;
    // A new partition has no bytes.
    if (const auto placement = ReadPartitionValue(*change.value);
        placement.ok() && partitions_.contains(placement->group))
      ReservePartition(*placement);
  }
}

void ClusterLoad::ReservePartition(const PartitionPlacement& placement) {
  std::vector<NodeId> added = placement.nodes();
  for (const Copy& copy : partitions_.at(placement.group))
    if (copy.assigned) std::erase(added, copy.node);
  Assign(placement.group, placement.replicas);
  reserved_.insert(placement.group);
  for (const NodeId node : added) {
    const auto report = reports_.find(node);
    if (report == reports_.end()) continue;
    const Disk disk = DiskOf(node, report->second, std::nullopt);
    const int64_t bytes = disk.peak > disk.limit ? SizeOf(placement.group) : 0;
    Edit(placement.group, [&](Copies& copies) { CopyOn(node, copies).beyond_limit = bytes; });
  }
}

void ClusterLoad::Notice(const MetadataChanges& changes) {
  if (!active_) return;
  for (const TopicRef& topic : changes.put_topics)
    for (const PartitionPlacement& placement : topic->partitions)
      Assign(placement.group, placement.replicas);
  for (const auto& [group, replicas] : changes.removed_groups) {
    if (catalogue_.HasGroup(group)) continue;
    Assign(group, {});
    traffic_.erase(group);
  }
  if (!changes.brokers) return;
  bool replaced = false;
  for (const auto& [node, broker] : fold_.brokers()) {
    if (reports_.contains(node) && reports_[node].directory != broker.info.directory) Forget(node);
    if (std::exchange(directories_[node], broker.metadata_epoch) != broker.metadata_epoch)
      replaced |= catalogue_.CountReplicas(node) > 0;
  }
  if (replaced) slicer_.Run([this] { return AssignAll(); });
}

void ClusterLoad::DropReservations() {
  for (const GroupId group : std::exchange(reserved_, {}))
    if (const auto at = catalogue_.FindPlacement(group)) Assign(group, at->placement().replicas);
}

// Notice has seen a topic that changed after it was listed.
Async<void> ClusterLoad::AssignAll() {
  const std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  for (const TopicRef& topic : topics) {
    co_await slicer_.Spend(topic->partitions.size());
    if (catalogue_.FindById(topic->id) != topic) continue;
    for (const PartitionPlacement& placement : topic->partitions)
      if (!reserved_.contains(placement.group)) Assign(placement.group, placement.replicas);
  }
}

// A replica of a former data directory takes space only once the controller has renewed it.
void ClusterLoad::Assign(GroupId group, const std::vector<PlacedReplica>& replicas) {
  reserved_.erase(group);
  Edit(group, [&](Copies& copies) {
    for (Copy& copy : copies) copy.assigned = false;
    for (const PlacedReplica& placed : replicas) {
      const auto broker = fold_.brokers().find(placed.replica.node);
      if (broker == fold_.brokers().end() || placed.broker_epoch >= broker->second.metadata_epoch)
        CopyOn(placed.replica.node, copies).assigned = true;
    }
  });
}

void ClusterLoad::SetBytes(GroupId group, NodeId node, int64_t bytes) {
  Edit(group, [&](Copies& copies) {
    const int64_t before = std::exchange(CopyOn(node, copies).bytes, bytes);
    if (bytes == 0) {
      sized_[node].erase(group);
    } else if (before == 0) {
      sized_[node].insert(group);
    }
  });
}

ClusterLoad::Copy& ClusterLoad::CopyOn(NodeId node, Copies& copies) {
  const auto at = std::ranges::find(copies, node, &Copy::node);
  return at != copies.end() ? *at : copies.emplace_back(Copy{node});
}

void ClusterLoad::Edit(GroupId group, absl::FunctionRef<void(Copies&)> edit) {
  const auto at = partitions_.try_emplace(group).first;
  AddToSums(at->second, -1);
  edit(at->second);
  std::erase_if(at->second, [](const Copy& copy) { return !copy.assigned && copy.bytes == 0; });
  AddToSums(at->second, 1);
  if (at->second.empty()) partitions_.erase(at);
}

void ClusterLoad::AddToSums(const Copies& copies, int sign) {
  int64_t size = 0;
  for (const Copy& copy : copies) size = std::max(size, copy.bytes);
  if (size == 0) return;
  for (const Copy& copy : copies) {
    Sums& sums = sums_[copy.node];
    sums.held += sign * copy.bytes;
    if (!copy.assigned) continue;
    sums.assigned += sign * size;
    sums.missing += sign * (size - copy.bytes);
    sums.beyond_limit += sign * std::min(copy.beyond_limit, size);
  }
}

Disk ClusterLoad::DiskOf(NodeId node, const Report& report,
                         std::optional<uint32_t> max_disk_use) const {
  const Sums sums = SumsOf(node);
  const int64_t capacity = report.free_bytes + sums.held;
  Disk disk{capacity, DiskLimit(report.total_bytes, capacity, max_disk_use), sums.assigned,
            sums.held + sums.missing};
  if (!max_disk_use)
    disk.repair_limit = RepairLimit(disk, disk.peak > disk.limit ? sums.beyond_limit : 0);
  return disk;
}

Disks ClusterLoad::LookAtDisks(std::optional<uint32_t> max_disk_use) const {
  Disks disks;
  for (const auto& [node, broker] : fold_.brokers()) {
    const auto report = reports_.find(node);
    if (IsAwaited(broker)) {
      disks.Put(node, {.awaited = true}, /*in_mean=*/false);
    } else if (report != reports_.end()) {
      disks.Put(node, DiskOf(node, report->second, max_disk_use),
                broker.duty == BrokerDuty::kActive && !broker.maintenance);
    }
  }
  return disks;
}

int64_t ClusterLoad::SizeOf(GroupId group) const {
  const auto at = partitions_.find(group);
  return at == partitions_.end() ? 0 : std::ranges::max(at->second, {}, &Copy::bytes).bytes;
}

int64_t ClusterLoad::BytesOn(GroupId group, NodeId node) const {
  const auto at = partitions_.find(group);
  if (at == partitions_.end()) return 0;
  const auto copy = std::ranges::find(at->second, node, &Copy::node);
  return copy == at->second.end() ? 0 : copy->bytes;
}

std::optional<ReplicaEnd> ClusterLoad::EndOn(GroupId group, NodeId node, MonoTime since) const {
  const auto report = reports_.find(node);
  if (report == reports_.end() || !report->second.complete || report->second.completed_at < since)
    return std::nullopt;
  const auto end = report->second.ends.find(group);
  if (end != report->second.ends.end()) return end->second;
  if (BytesOn(group, node) == 0) return ReplicaEnd{};
  return std::nullopt;
}

void ClusterLoad::Describe(int64_t planned_bytes, v1::BrokerBalance* broker) const {
  const NodeId node(broker->node());
  const auto report = reports_.find(node);
  if (report == reports_.end()) return;
  const Sums sums = SumsOf(node);
  const int64_t used = std::max<int64_t>(report->second.total_bytes - report->second.free_bytes, 0);
  broker->set_disk_total_bytes(static_cast<uint64_t>(report->second.total_bytes));
  broker->set_disk_used_bytes(static_cast<uint64_t>(used));
  // The metadata log is on the disk too, and in no assignment.
  const int64_t others = used - sums.held + BytesOn(kMetadataGroup, node);
  broker->set_planned_disk_used_bytes(
      static_cast<uint64_t>(std::max<int64_t>(others + sums.assigned + planned_bytes, 0)));
}

TrafficRates ClusterLoad::Rates() const {
  const double seconds = traffic_seconds_ + static_cast<double>(clock_.Now() - faded_at_) / kSecond;
  TrafficRates rates = traffic_;
  for (auto& [group, rate] : rates) rate /= std::max(seconds, 1.0);
  return rates;
}

}  // namespace varve::server
