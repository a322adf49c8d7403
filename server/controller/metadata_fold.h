// MetadataFold: the state of the metadata partition, folded from its committed entries.
#ifndef VARVE_SERVER_CONTROLLER_METADATA_FOLD_H_
#define VARVE_SERVER_CONTROLLER_METADATA_FOLD_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/log/entry.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/entity_values.h"
#include "server/partition/state_machine/keyed_log.h"
#include "server/partition/state_machine/stored_fold.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

class BrokerSettings;
class Catalogue;
class SecurityStore;

// As records of the metadata partition, in the same order.
std::vector<KeyedChange> KeyedChanges(const std::vector<EntityChange>& changes);

// The cluster's settings as the state store has them from the previous run. Returns null if it has
// none, or cannot be read.
std::shared_ptr<const StoredSettings> PeekClusterSettings(storage::StateStore& store);

// What applying one entry changed, for those who act on it.
struct MetadataChanges {
  std::vector<TopicRef> put_topics;
  // Replicas whose data is to be removed, from RemovedGroupValue entities.
  std::map<GroupId, std::vector<ReplicaId>> removed_groups;
  bool brokers = false;  // some broker is new or has other addresses
};

// Confined to the metadata partition's shard; writes the Catalogue and the SecurityStore, which
// others read.
//
// Every entry that is committed and durable here is applied in order of index, exactly once per
// fold: the position moves in the same write as the values. A fold that does not decode is
// DATA_LOSS; dropping the store and folding again from the log cures it.
//
// `complete_from` is the entry that the log is compacted through (PartitionLog::consistent_from).
// A fold that began before it stands for nothing until it has applied it: a partition may come
// before its topic, a topic that was deleted may be there again. What was known before stays shown
// until then, and gives way to the new state at once.
class MetadataFold {
 public:
  // A log at a feature level above `max_feature_level` is UNSUPPORTED_FEATURE.
  MetadataFold(storage::StateStore& store, Catalogue& catalogue, ClusterView& view,
               SecurityStore& security, uint32_t max_feature_level = kMaxFeatureLevel);

  // Call before Load. `settings` then follows the log, and must outlive the fold.
  void PublishSettingsTo(BrokerSettings& settings) { settings_ = &settings; }

  // Opens the fold (or begins an empty one) and fills the catalogue from it.
  absl::Status Load(Index complete_from);
  // Throws the present fold away and begins an empty one at index 0.
  absl::Status Restart(Index complete_from);
  [[nodiscard]] const SecurityStore& security() const { return security_; }
  // Entries up to here are in the fold.
  [[nodiscard]] storage::FoldPosition position() const { return stored_.position(); }

  // Applies the next entry of the log (any kind; only Data carries entities).
  absl::StatusOr<MetadataChanges> Apply(const Entry& entry, Index complete_from);
  // As StoredFold::Store.
  absl::Status Store() { return stored_.Store(); }

  // The group id that the next partition gets; ids below were given away for good.
  [[nodiscard]] GroupId next_group() const { return next_group_; }
  [[nodiscard]] int64_t next_producer() const { return next_producer_; }
  [[nodiscard]] bool has_cluster() const { return has_cluster_; }
  [[nodiscard]] ClusterId cluster() const { return cluster_; }
  // An encoded ObjectStoreValue; empty if there is none.
  [[nodiscard]] const std::string& object_store() const { return object_store_; }
  // All that have ever joined, those that left included.
  [[nodiscard]] const std::map<NodeId, BrokerRecord>& brokers() const { return brokers_; }
  // Removals that are decided and not yet reported done.
  [[nodiscard]] const std::map<GroupId, std::vector<ReplicaId>>& removed_groups() const {
    return removed_groups_;
  }

 private:
  // A topic while its records are being read.
  struct Draft {
    std::shared_ptr<TopicEntry> topic;
    std::map<PartitionId, PartitionPlacement> partitions;
  };
  // Shows the state of the fold instead of what was shown before; changes are all that is there.
  absl::StatusOr<MetadataChanges> ShowAll();
  absl::Status ReadRecord(const KeyedChange& record, std::map<TopicId, Draft>* drafts,
                          MetadataChanges* changes);
  absl::Status ReadEntity(const EntityKey& key, std::string_view value,
                          std::map<TopicId, Draft>* drafts, MetadataChanges* changes);
  absl::Status ReadBroker(NodeId node, std::string_view value);
  absl::Status ReadBrokerSetting(const EntityKey& key, std::string_view value);
  absl::Status ReadObjectStore(std::string_view value);
  absl::Status ReadMirror(const std::string& name, std::string_view value);
  absl::Status AdoptFeatureLevel(uint32_t level);
  void RemoveEntity(const EntityKey& key);
  absl::Status Publish(std::map<TopicId, Draft> drafts, MetadataChanges* changes);

  StoredFold stored_;
  Catalogue& catalogue_;
  ClusterView& view_;
  SecurityStore& security_;
  const uint32_t max_feature_level_;
  GroupId next_group_ = kFirstTopicGroup;
  int64_t next_producer_ = 0;
  bool has_cluster_ = false;
  ClusterId cluster_;
  std::string object_store_;
  TopicConfig topic_defaults_;
  std::shared_ptr<const StoredSettings> cluster_settings_;
  std::map<GroupId, std::vector<ReplicaId>> removed_groups_;
  std::map<NodeId, BrokerRecord> brokers_;
  BrokerSettings* settings_ = nullptr;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_METADATA_FOLD_H_
