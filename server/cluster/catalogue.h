// Catalogue: which topics exist, as of the newest applied metadata entry, for every thread to look
// up.
#ifndef VARVE_SERVER_CLUSTER_CATALOGUE_H_
#define VARVE_SERVER_CLUSTER_CATALOGUE_H_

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
#include "server/api/feature_level.h"
#include "server/api/messages.h"
#include "server/cluster/cluster_settings.h"
#include "server/cluster/topic_entry.h"

namespace varve::state::v1 {
class BackupOrigin;
class MirrorValue;
}  // namespace varve::state::v1

namespace varve::server {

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

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_CATALOGUE_H_
