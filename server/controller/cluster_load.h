// ClusterLoad: what the controller knows of disk space, partition sizes and traffic.
#ifndef VARVE_SERVER_CONTROLLER_CLUSTER_LOAD_H_
#define VARVE_SERVER_CONTROLLER_CLUSTER_LOAD_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "server/api/peer_service.h"
#include "server/controller/disks.h"
#include "server/controller/metadata_fold.h"
#include "server/controller/slicer.h"

namespace varve::v1 {
class BrokerBalance;
}  // namespace varve::v1

namespace varve::server {

// Bytes per second that clients write and read, for the partitions that have any traffic.
using TrafficRates = absl::btree_map<GroupId, double>;

// Combines the brokers' load reports with the target assignments. The work for a report or a change
// is proportional to its size. Nothing is stored: a new controller asks the brokers again.
//
// Confined to the metadata partition's shard. It is empty except between Begin and End.
class ClusterLoad {
 public:
  // The references must outlive this object.
  ClusterLoad(const MetadataFold& fold, const Catalogue& catalogue, const ClusterView& view,
              const Clock& clock, Executor& shard)
      : fold_(fold), catalogue_(catalogue), view_(view), clock_(clock), slicer_(shard, clock) {}

  // This broker has become the controller, or is no longer.
  void Begin();
  void End();
  // Call it several times a second.
  void Review();
  // FOREIGN_DIRECTORY for a report that is not from a member's data directory.
  absl::StatusOr<ReportReply> Take(const LoadReport& report);

  // A proposed assignment takes its space at once, so that the next decision cannot spend it too.
  void Reserve(const std::vector<EntityChange>& changes);
  // Follows the applied metadata.
  void Notice(const MetadataChanges& changes);
  // Drops the reservations, after a proposal has failed.
  void DropReservations();

  // False for a few seconds while the first report of a live broker is expected, and while the
  // assignments are being read.
  [[nodiscard]] bool settled() const;
  // A live broker that could report, and has not, has no room.
  [[nodiscard]] Disks LookAtDisks(std::optional<uint32_t> max_disk_use) const;
  // The bytes of the largest replica; 0 if no broker has reported one.
  [[nodiscard]] int64_t SizeOf(GroupId group) const;
  [[nodiscard]] int64_t BytesOn(GroupId group, NodeId node) const;
  // Where the log of a leaderless replica ends, by a report that arrived after `since`. A broker
  // without that log has an empty one. Absent if the broker has not said it.
  [[nodiscard]] std::optional<ReplicaEnd> EndOn(GroupId group, NodeId node, MonoTime since) const;
  // The bytes of the broker's replicas in the target assignments.
  [[nodiscard]] int64_t AssignedTo(NodeId node) const { return SumsOf(node).assigned; }
  // Fills the fields about the disk. The planned moves add `planned_bytes` to it.
  void Describe(int64_t planned_bytes, v1::BrokerBalance* broker) const;

  // Averages in which the last five minutes weigh most.
  [[nodiscard]] TrafficRates Rates() const;
  [[nodiscard]] Nanos measured_for() const { return clock_.Now() - began_; }

 private:
  struct Copy {
    NodeId node;
    int64_t bytes = 0;
    bool assigned = false;
    int64_t beyond_limit = 0;  // its size when it was assigned, if that passed the disk's limit
  };
  using Copies = std::vector<Copy>;
  struct Report {
    DirectoryId directory;
    int64_t total_bytes = 0;
    int64_t free_bytes = 0;
    bool complete = false;
    MonoTime completed_at;                    // when the last part of a report last arrived
    std::map<GroupId, ReplicaEnd> ends;       // of that report
    std::map<GroupId, ReplicaEnd> next_ends;  // of the parts since then
  };
  struct Sums {
    int64_t held = 0;
    int64_t assigned = 0;
    int64_t missing = 0;  // of the assigned bytes
    int64_t beyond_limit = 0;
  };

  [[nodiscard]] Sums SumsOf(NodeId node) const;
  [[nodiscard]] Disk DiskOf(NodeId node, const Report& report,
                            std::optional<uint32_t> max_disk_use) const;
  void ReservePartition(const PartitionPlacement& placement);
  [[nodiscard]] bool IsAwaited(const BrokerRecord& broker) const;
  Async<void> AssignAll();
  void Assign(GroupId group, const std::vector<PlacedReplica>& replicas);
  void SetBytes(GroupId group, NodeId node, int64_t bytes);
  // Forgets the sizes of at most `most` replicas of the broker, and returns their number.
  size_t ForgetSizes(NodeId node, size_t most);
  void Forget(NodeId node);
  // Takes the partition out of the sums, applies `edit`, and adds it again.
  void Edit(GroupId group, absl::FunctionRef<void(Copies&)> edit);
  void AddToSums(const Copies& copies, int sign);
  static Copy& CopyOn(NodeId node, Copies& copies);

  const MetadataFold& fold_;
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Clock& clock_;

  bool active_ = false;
  MonoTime began_;
  std::map<GroupId, Copies> partitions_;
  std::map<NodeId, absl::btree_set<GroupId>> sized_;  // the copies that have bytes
  std::set<GroupId> reserved_;                  // assigned by a proposal that is not applied yet
  std::map<NodeId, ReplicaEpoch> directories_;  // the metadata epochs that the assignments reflect
  std::map<NodeId, Report> reports_;
  std::map<NodeId, Sums> sums_;
  std::map<NodeId, MonoTime> awaited_since_;
  // Bytes, and the seconds up to `faded_at_` in which they were counted. Both fade alike.
  absl::btree_map<GroupId, double> traffic_;
  double traffic_seconds_ = 0;
  MonoTime faded_at_;
  Slicer slicer_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_CLUSTER_LOAD_H_
