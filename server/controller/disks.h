// Disks: the brokers' disk space, as a choice of brokers for replicas sees it.
#ifndef VARVE_SERVER_CONTROLLER_DISKS_H_
#define VARVE_SERVER_CONTROLLER_DISKS_H_

#include <cstdint>
#include <map>
#include <optional>

#include "common/base/types.h"

namespace varve::server {

inline constexpr uint32_t kDefaultMaxDiskUse = 85;  // in percent

// These are distances from the mean use of all disks, as shares of a disk's capacity. The gaps
// between them keep one kind of move from causing another.
// Replicas leave a disk that is further above the mean than this.
inline constexpr double kDiskRelievedAbove = 0.08;
// They leave until it is this close, and they fill no other disk further.
inline constexpr double kDiskRelievedTo = 0.04;
// A choice that only evens out replica counts keeps disks this close to the mean.
inline constexpr double kDiskLeeway = 0.03;

// Why a replica is copied. A repair gives a partition a copy that it lacks.
enum class CopyPurpose : uint8_t { kMove, kRepair };

// All in bytes.
struct Disk {
  int64_t capacity = 0;  // of replicas and free space together
  int64_t limit = 0;     // the most that moves may bring the replicas to
  int64_t assigned = 0;  // of the replicas in the target assignments
  int64_t peak = 0;  // on the disk now or still to be copied; a move frees nothing until it ends
  int64_t repair_limit = 0;  // replaces `limit` for repairs, if it is positive and higher
  bool awaited = false;      // The broker has not reported yet, and all sizes are 0.
};

// Returns Disk::limit. By default, a move never causes the condition `disk_filling`.
int64_t DiskLimit(int64_t total_bytes, int64_t capacity, std::optional<uint32_t> max_disk_use);

// Returns Disk::repair_limit, unless an operator has set a limit. The repairs beyond Disk::limit
// may together take a tenth of the free space. `spent` is what they have taken so far.
int64_t RepairLimit(const Disk& disk, int64_t spent);

// A plain value. A broker that was not put, such as one of an earlier release, has room for
// everything and counts as average.
class Disks {
 public:
  // `in_mean`: the broker can take replicas, so its disk counts for the mean.
  void Put(NodeId node, const Disk& disk, bool in_mean);
  [[nodiscard]] const Disk* Find(NodeId node) const;

  // Whether the disk stays within its limit with `bytes` more, and `margin` of its capacity below.
  [[nodiscard]] bool Fits(NodeId node, int64_t bytes, double margin = 0) const;
  // Whether the limit for that purpose allows `bytes` more.
  [[nodiscard]] bool Admits(NodeId node, int64_t bytes, CopyPurpose purpose) const;
  // How far above the mean use the disk is with `bytes` more, as a share of its capacity.
  [[nodiscard]] double AboveMean(NodeId node, int64_t bytes = 0) const;
  // Whether `bytes` more keep the disk within kDiskLeeway of the mean, and as far from its limit.
  [[nodiscard]] bool IsRoomy(NodeId node, int64_t bytes) const;
  // Whether replicas should leave the disk.
  [[nodiscard]] bool NeedsRelief(NodeId node) const;
  [[nodiscard]] bool AnyNeedsRelief() const;
  // Whether the capacity of some disk differs from that in `earlier` by more than kDiskLeeway.
  [[nodiscard]] bool ResizedSince(const Disks& earlier) const;

  // Records that `bytes` more (or fewer, if negative) are assigned, and that `copied` more are to
  // be copied.
  void Assign(NodeId node, int64_t bytes, int64_t copied);

 private:
  struct Entry {
    Disk disk;
    bool in_mean = false;
  };
  std::map<NodeId, Entry> disks_;
  double assigned_ = 0;  // the sums of the disks that count for the mean
  double capacity_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_DISKS_H_
