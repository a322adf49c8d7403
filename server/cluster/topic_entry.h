// TopicEntry: one topic and the placement of its partitions, as the Catalogue hands them out.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_ENTRY_H_
#define VARVE_SERVER_CLUSTER_TOPIC_ENTRY_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/log/unused_offsets.h"
#include "server/api/messages.h"

namespace varve::state::v1 {
class MirrorValue;
class TopicMirror;
}  // namespace varve::state::v1

namespace varve::server {

// In order of urgency.
enum class MoveReason : uint8_t { kDeadBroker, kLeaving, kRack, kDisk, kBalance, kOther };

// A replica, and which directory of its node it was given to (BrokerValue.metadata_epoch).
struct PlacedReplica {
  ReplicaId replica;
  ReplicaEpoch broker_epoch;
  bool operator==(const PlacedReplica&) const = default;
};

// Where one partition is to live. Immutable. Who votes now is in the group's own log.
struct PartitionPlacement {
  GroupId group;
  std::vector<PlacedReplica> replicas;  // the goal; the first is preferred as leader
  WallTime created;                     // append time of the log's bootstrap entry
  ReplicaEpoch last_epoch;              // highest that was ever given in this group
  std::vector<ReplicaId> founders;      // they may begin their log with the bootstrap entry
  std::vector<PlacedReplica> leaving;   // not in the goal any more, and perhaps still voting
  std::vector<NodeId> moved_from = {};  // the nodes before a requested move that is still pending
  // Whether rebalancing leaves it alone. Absent if it was last written below feature level 5.
  std::optional<bool> pinned = {};
  // An operator gave up the replicas up to this epoch, except the only founder; 0: never.
  ReplicaEpoch abandoned_through{};
  MoveReason move_reason = MoveReason::kOther;  // of the move in progress; stored from level 10 on
  UnusedOffsets gaps = {};                      // stored from level 10 on; see TopicEntry::GapsOf
  // The least term since the latest recovery or restore, or of a recreated topic; level 10.
  Term recovery_term = {};
  [[nodiscard]] bool IsAbandoned(ReplicaId replica) const {
    return replica.epoch <= abandoned_through && !founders.empty() && replica != founders.front();
  }
  [[nodiscard]] std::vector<ReplicaId> goal() const;
  [[nodiscard]] const PlacedReplica* OnNode(NodeId node) const;  // of the goal; null: none
  // Whether the node has a replica, is to have one, or has one that leaves.
  [[nodiscard]] bool MayBeOn(NodeId node) const;
  // The nodes of the target assignment, in its order.
  [[nodiscard]] std::vector<NodeId> nodes() const;
  [[nodiscard]] bool moving() const { return !leaving.empty() || !moved_from.empty(); }
  // Whether the move in progress comes from the rebalancing plan, which an operator can pause.
  [[nodiscard]] bool rebalancing() const {
    return !moved_from.empty() && move_reason != MoveReason::kOther &&
           move_reason != MoveReason::kLeaving;
  }
};

// One topic. Immutable; a change replaces the whole object, so a holder keeps a consistent picture.
struct TopicEntry {
  std::string name;
  TopicId id;
  uint32_t replication_factor = 1;
  TopicConfig config;  // in the Catalogue, with what it inherits from the cluster
  WallTime created;
  std::vector<PartitionPlacement> partitions;  // by number
  // The default replication factor, while too few brokers have joined for it; else 0.
  uint32_t promised_replication_factor = 0;
  // Null unless a mirror has created the topic. `mirrored` holds until the topic is promoted.
  std::shared_ptr<const varve::state::v1::TopicMirror> mirror = {};
  bool mirrored = false;
  // What a request named, or else the default of a large cluster. 0 below feature level 10.
  uint32_t wanted_replication_factor = 0;
  // The numbers of partitions from which it has grown at feature level 13 or later, ascending.
  std::vector<uint32_t> earlier_partition_counts = {};
  // The earlier numbers of partitions, and last the present one.
  [[nodiscard]] std::vector<uint32_t> PartitionCounts() const {
    std::vector<uint32_t> counts = earlier_partition_counts;
    counts.push_back(static_cast<uint32_t>(partitions.size()));
    return counts;
  }
  WallTime restored = {};  // by `varve topic restore`; 0: never, or below feature level 13
  // The replication factor that the controller gives the topic once there are enough brokers.
  [[nodiscard]] uint32_t final_replication_factor() const {
    return std::max({replication_factor, promised_replication_factor, wanted_replication_factor});
  }
  // The offsets of a partition that no record may get, including the gap of a promoted mirror.
  [[nodiscard]] UnusedOffsets GapsOf(size_t partition) const;
  // Call when the partition's log begins a new history at `end`, even if `size` is 0.
  void RecordGap(size_t partition, Offset end, int64_t size);
};
using TopicRef = std::shared_ptr<const TopicEntry>;
using MirrorRef = std::shared_ptr<const varve::state::v1::MirrorValue>;

// TOPIC_MIRRORED, naming it.
absl::Status MirroredTopicError(const TopicEntry& topic);
// UNKNOWN_TOPIC, naming it.
absl::Status UnknownTopic(std::string_view name);
// UNKNOWN_PARTITION unless the topic has a partition of that number.
absl::Status CheckPartition(const TopicEntry& topic, PartitionId partition);

// The form in which names collide: '.' and '_' are one.
std::string FoldedTopicName(std::string_view name);

// 1 to 249 characters a-z A-Z 0-9 . _ - and neither "." nor "..": the rule of Kafka's topic names.
absl::Status CheckTopicName(std::string_view name);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_ENTRY_H_
