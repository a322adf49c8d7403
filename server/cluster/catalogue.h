// Catalogue: which topics exist, as of the newest applied metadata entry, for every thread to look
// up.
#ifndef VARVE_SERVER_CLUSTER_CATALOGUE_H_
#define VARVE_SERVER_CLUSTER_CATALOGUE_H_

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/unused_offsets.h"
#include "server/api/feature_level.h"
#include "server/api/messages.h"
#include "server/cluster/cluster_settings.h"

namespace varve::state::v1 {
class BackupOrigin;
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

// The remote segments that a restored cluster has not copied from its source yet. Immutable.
struct InheritedHistory {
  std::string store_url;
  std::string point_key;  // of the restored point's manifest
  std::set<GroupId> groups;
};

// What the topics place on one broker.
struct NodeLoad {
  int64_t replicas = 0;   // in target assignments, without the internal topics
  int64_t preferred = 0;  // of those, the first of their partition
  int64_t held = 0;       // partitions of any topic that may be on the broker
};

// Thread-safe; reads take a shared lock for a map look-up. Only the fold of the metadata partition
// writes.
class Catalogue {
 public:
  [[nodiscard]] TopicRef Find(std::string_view name) const;
  [[nodiscard]] TopicRef FindById(TopicId id) const;
  // Where a partition lives. UNKNOWN_TOPIC, UNKNOWN_PARTITION.
  [[nodiscard]] absl::StatusOr<GroupId> FindGroup(std::string_view topic,
                                                  PartitionId partition) const;
  // At most `limit` topics with a name above `after`, in order of name.
  [[nodiscard]] std::vector<TopicRef> List(std::string_view after, size_t limit) const;
  [[nodiscard]] size_t size() const;
  // Names that differ only in '.' and '_' collide in metric names and are refused at creation.
  [[nodiscard]] TopicRef FindColliding(std::string_view name) const;
  [[nodiscard]] uint64_t partition_count() const;
  // Whether a partition of some topic is this group; and which.
  [[nodiscard]] bool HasGroup(GroupId group) const;
  struct GroupAt {
    TopicRef topic;
    PartitionId partition;
    [[nodiscard]] const PartitionPlacement& placement() const {
      return topic->partitions[partition.value()];
    }
  };
  [[nodiscard]] std::optional<GroupAt> FindPlacement(GroupId group) const;

  // Partitions that may be on the node.
  [[nodiscard]] uint64_t CountReplicas(NodeId node) const;
  [[nodiscard]] std::map<NodeId, NodeLoad> Loads() const;
  // The partitions that have not reached their target assignment.
  [[nodiscard]] std::set<GroupId> MovingGroups() const;

  // All topics as of one entry of the metadata log; none while the next one is being applied. What
  // was decided by it may be taken up only by who has folded as much.
  struct Snapshot {
    Index revision;
    std::vector<TopicRef> topics;  // in order of name
  };
  [[nodiscard]] std::optional<Snapshot> TakeSnapshot() const;
  // Of the last entry; 0: none yet.
  [[nodiscard]] Index revision() const;

  // The cluster's feature level as of the newest applied entry; one atomic load. It never falls.
  // Check it before writing a format of a higher level. Never check it before reading one: another
  // broker may have seen the higher level first.
  [[nodiscard]] uint32_t feature_level() const { return feature_level_.load(); }
  // False until the metadata is applied, and while data of an old release awaits its upgrade.
  [[nodiscard]] bool has_least_level() const { return feature_level() >= kLeastFeatureLevel; }
  // UNSUPPORTED_FEATURE, naming `what`, while the cluster is below `level`.
  [[nodiscard]] absl::Status RequireFeatureLevel(uint32_t level, std::string_view what) const;
  void RaiseFeatureLevel(uint32_t level);
  // Names this cluster's objects in a store. It is empty below feature level 7, and a restored
  // cluster has a new one.
  [[nodiscard]] DirectoryId generation() const;
  void SetGeneration(DirectoryId generation);
  // Names the object by which the cluster recognises its store. 0: it has none yet.
  [[nodiscard]] uint32_t store_token() const { return store_token_.load(); }
  void SetStoreToken(uint32_t token) { store_token_.store(token); }
  // The settings that topics inherit; see topic_defaults.h. The fold also updates the topics.
  [[nodiscard]] TopicConfig topic_defaults() const;
  void SetTopicDefaults(TopicConfig defaults);
  // The broker settings that hold for the cluster.
  [[nodiscard]] const ClusterSettings& settings() const { return settings_; }
  [[nodiscard]] ClusterSettings& settings() { return settings_; }

  [[nodiscard]] MirrorRef FindMirror(const std::string& name) const;
  [[nodiscard]] std::map<std::string, MirrorRef> Mirrors() const;
  // Null removes the mirror.
  void PutMirror(const std::string& name, MirrorRef mirror);
  // Null if there is none.
  [[nodiscard]] std::shared_ptr<const InheritedHistory> inherited_history() const;
  // Null unless the cluster is known to have begun with a restore.
  [[nodiscard]] std::shared_ptr<const varve::state::v1::BackupOrigin> origin() const;
  void SetRestoreSource(std::shared_ptr<const InheritedHistory> history,
                        std::shared_ptr<const varve::state::v1::BackupOrigin> origin);

  // Around the changes of one entry.
  void BeginChange();
  void EndChange(Index revision);
  void Put(TopicRef topic);
  void Remove(TopicId id);

 private:
  void RemoveLocked(TopicId id);
  // Adds a partition to `loads_` and `moving_` (sign 1), or takes it out (-1).
  void CountLocked(const PartitionPlacement& placement, bool internal, int sign);

  mutable std::shared_mutex mutex_;
  std::map<std::string, TopicRef, std::less<>> by_name_;
  std::map<TopicId, TopicRef> by_id_;
  std::map<std::string, TopicRef, std::less<>> by_folded_name_;
  std::map<GroupId, std::pair<TopicId, PartitionId>> groups_;
  std::map<NodeId, NodeLoad> loads_;
  std::set<GroupId> moving_;
  std::map<std::string, MirrorRef> mirrors_;
  uint64_t partitions_ = 0;
  Index revision_;
  DirectoryId generation_;
  TopicConfig topic_defaults_;
  ClusterSettings settings_;
  std::shared_ptr<const InheritedHistory> inherited_history_;
  std::shared_ptr<const varve::state::v1::BackupOrigin> origin_;
  std::atomic<uint32_t> store_token_{0};
  bool changing_ = true;
  std::atomic<uint32_t> feature_level_{kBaseFeatureLevel};
};

// Topics that varve keeps its own state in. Their names are none that a topic can be given. They
// are read like others; only their coordinators write to them, and the controller alone creates
// them.
inline constexpr std::string_view kGroupsTopic = "@groups";
inline constexpr uint32_t kGroupsPartitions = 16;
inline constexpr GroupId kFirstGroupsPartition{256};
inline constexpr std::string_view kTransactionsTopic = "@transactions";
inline constexpr uint32_t kTransactionsPartitions = 16;
inline constexpr GroupId kFirstTransactionsPartition{512};
inline constexpr std::string_view kQueuesTopic = "@queues";
inline constexpr uint32_t kQueuesPartitions = 16;
inline constexpr GroupId kFirstQueuesPartition{768};
inline constexpr std::string_view kRoutesTopic = "@routes";
inline constexpr GroupId kRoutesPartition{1024};
struct InternalTopic {
  std::string_view name;
  uint32_t partitions = 0;
  GroupId first;  // partition n is Raft group `first` + n
};
inline constexpr InternalTopic kInternalTopics[] = {
    {kGroupsTopic, kGroupsPartitions, kFirstGroupsPartition},
    {kTransactionsTopic, kTransactionsPartitions, kFirstTransactionsPartition},
    {kQueuesTopic, kQueuesPartitions, kFirstQueuesPartition},
    {kRoutesTopic, 1, kRoutesPartition},
};
static_assert(kFirstGroupsPartition + kGroupsPartitions <= kFirstTransactionsPartition);
static_assert(kFirstTransactionsPartition + kTransactionsPartitions <= kFirstQueuesPartition);
static_assert(kFirstQueuesPartition + kQueuesPartitions <= kRoutesPartition);
static_assert(kRoutesPartition < kFirstTopicGroup);
// The internal topic of that name, which must be one.
const InternalTopic& InternalTopicNamed(std::string_view name);
[[nodiscard]] inline bool IsInternalTopic(std::string_view name) { return name.starts_with('@'); }
// INVALID_TOPIC_NAME for one of these.
absl::Status CheckNotInternal(std::string_view name);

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

#endif  // VARVE_SERVER_CLUSTER_CATALOGUE_H_
