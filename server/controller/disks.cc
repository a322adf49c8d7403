#include "server/controller/disks.h"

#include <algorithm>
#include <cstdlib>

#include "server/cluster/queue_headroom.h"

namespace varve::server {

int64_t DiskLimit(int64_t total_bytes, int64_t capacity, std::optional<uint32_t> max_disk_use) {
  const int64_t percent = max_disk_use.value_or(kDefaultMaxDiskUse);
  const int64_t limit = capacity - total_bytes * (100 - percent) / 100;
  if (max_disk_use) return limit;
  // On a disk of less than 2 GiB, the queues' headroom is the larger part to keep free.
  const auto headroom = static_cast<int64_t>(QueueHeadroom(static_cast<uint64_t>(total_bytes)));
  const int64_t beside_queues = capacity - headroom - total_bytes / 50;
  if (beside_queues < limit) return beside_queues;
  // A large disk that mostly holds other files, such as a developer's, still takes small replicas.
  // Its free space must stay at least 10 GiB, and at least as large as its replicas.
  constexpr int64_t kAmpleFreeBytes = int64_t{10} << 30;
  return std::max(limit, std::min(capacity - kAmpleFreeBytes, capacity / 2));
}

// A repair rebuilds a replica of a dead broker or a replaced disk, or adds one for a higher
// replication factor. A new controller starts `spent` again at 0.
int64_t RepairLimit(const Disk& disk, int64_t spent) {
  // Queues are the first to refuse writes.
  constexpr auto kKeptFree = static_cast<int64_t>(2 * kHeadroomBytes);
  const int64_t budget = (disk.capacity - disk.peak + spent) / 10;
  return std::min(disk.peak + std::max<int64_t>(budget - spent, 0), disk.capacity - kKeptFree);
}

void Disks::Put(NodeId node, const Disk& disk, bool in_mean) {
  in_mean = in_mean && disk.capacity > 0;
  disks_[node] = {disk, in_mean};
  if (!in_mean) return;
  assigned_ += static_cast<double>(disk.assigned);
  capacity_ += static_cast<double>(disk.capacity);
}

const Disk* Disks::Find(NodeId node) const {
  const auto at = disks_.find(node);
  return at == disks_.end() ? nullptr : &at->second.disk;
}

bool Disks::Fits(NodeId node, int64_t bytes, double margin) const {
  const Disk* disk = Find(node);
  return disk == nullptr || static_cast<double>(disk->limit - disk->peak - bytes) >=
                                margin * static_cast<double>(disk->capacity);
}

bool Disks::Admits(NodeId node, int64_t bytes, CopyPurpose purpose) const {
  if (Fits(node, bytes)) return true;
  const Disk& disk = *Find(node);
  return purpose == CopyPurpose::kRepair && disk.repair_limit > 0 &&
         disk.peak + bytes <= disk.repair_limit;
}

double Disks::AboveMean(NodeId node, int64_t bytes) const {
  const Disk* disk = Find(node);
  if (disk == nullptr || disk->capacity == 0 || capacity_ == 0) return 0;
  return static_cast<double>(disk->assigned + bytes) / static_cast<double>(disk->capacity) -
         assigned_ / capacity_;
}

bool Disks::IsRoomy(NodeId node, int64_t bytes) const {
  return Fits(node, bytes, kDiskLeeway) && AboveMean(node, bytes) <= kDiskLeeway;
}

bool Disks::NeedsRelief(NodeId node) const {
  const auto at = disks_.find(node);
  return at != disks_.end() && at->second.in_mean &&
         (at->second.disk.assigned > at->second.disk.limit || AboveMean(node) > kDiskRelievedAbove);
}

bool Disks::AnyNeedsRelief() const {
  return std::ranges::any_of(disks_, [this](const auto& each) { return NeedsRelief(each.first); });
}

bool Disks::ResizedSince(const Disks& earlier) const {
  return std::ranges::any_of(disks_, [&](const auto& each) {
    const Disk* before = earlier.Find(each.first);
    const int64_t capacity = each.second.disk.capacity;
    return before == nullptr || static_cast<double>(std::abs(capacity - before->capacity)) >
                                    kDiskLeeway * static_cast<double>(capacity);
  });
}

void Disks::Assign(NodeId node, int64_t bytes, int64_t copied) {
  const auto at = disks_.find(node);
  if (at == disks_.end()) return;
  at->second.disk.assigned += bytes;
  at->second.disk.peak += copied;
  if (at->second.in_mean) assigned_ += static_cast<double>(bytes);
}

}  // namespace varve::server
