#include "server/object_storage/backup/restore/restored_state.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/new_history.h"
#include "server/cluster/stored_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/controller/metadata_fold.h"
#include "server/object_storage/backup/restore/restored_ids.h"
#include "server/transactions/transactional_id.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

// Each partition of @transactions has so many new ids for its transactional ids.
constexpr int64_t kFencingProducerIds = int64_t{1} << 30;

absl::StatusOr<stored::ClusterValue> ReadClusterValue(const KeyedValues& metadata) {
  const auto at = metadata.find(EncodeEntityKey(ClusterKey()));
  stored::ClusterValue value;
  if (at == metadata.end() || !value.ParseFromString(at->second))
    return MakeError(Reason::DATA_LOSS, "the metadata does not describe a cluster");
  return value;
}

int64_t FirstFencingId(const DirectoryId& directory, uint32_t number) {
  return FirstProducerIdAfter(0, RandomWordOf(directory, 0)) + number * kFencingProducerIds;
}

// A rehearsal of a restore must not read from production unasked.
std::string PausedMirror(const std::string& value) {
  stored::MirrorValue pause;
  pause.set_paused(true);
  return value + pause.SerializeAsString();  // Of a repeated field, the last value counts.
}

bool OutlivesBrokers(const EntityKey& key) {
  switch (key.type) {
    case EntityType::kCluster:
    case EntityType::kTopic:
    case EntityType::kPartition:
    case EntityType::kRemovedGroup:
    case EntityType::kBroker:
    case EntityType::kObjectStore:
      return false;
    default:
      return key.node == NodeId{};
  }
}

// The coordinator finds the enlistments under the decided pair, and sends the markers.
void Fence(ProducerPair next, TransactionalId* id) {
  if (id->begun != WallTime{}) {
    const uint64_t number = id->decided.empty() ? 1 : id->decided.back().number + 1;
    id->decided.push_back({id->pair, TransactionOutcome::kAborted, TransactionDecider::kSuccessor,
                           number, next, id->changed});
  }
  id->pair = next;
  id->previous = {};
  id->begun = WallTime{};
}

}  // namespace

absl::StatusOr<std::vector<TopicEntry>> ReadTopics(const KeyedValues& metadata) {
  TopicConfig defaults;
  if (const auto at = metadata.find(EncodeEntityKey(TopicDefaultsKey())); at != metadata.end()) {
    VARVE_ASSIGN_OR_RETURN(defaults, ReadTopicDefaults(at->second));
  }
  std::vector<TopicEntry> topics;
  const std::string prefix = EntityTypePrefix(EntityType::kTopic);
  for (auto at = metadata.lower_bound(prefix);
       at != metadata.end() && at->first.starts_with(prefix); ++at) {
    VARVE_ASSIGN_OR_RETURN(const EntityKey key, DecodeEntityKey(at->first));
    VARVE_ASSIGN_OR_RETURN(const auto topic, ReadTopicValue(key.topic, at->second));
    for (uint32_t i = 0; i < topic->partitions.size(); ++i) {
      const auto value =
          metadata.find(EncodeEntityKey(PartitionKey(key.name_space, key.topic, PartitionId(i))));
      if (value == metadata.end())
        return MakeError(Reason::DATA_LOSS, "the metadata lacks partition ", topic->name, "/", i);
      VARVE_ASSIGN_OR_RETURN(topic->partitions[i], ReadPartitionValue(value->second));
    }
    if (!IsInternalTopic(topic->name)) topic->config = WithDefaults(topic->config, defaults);
    topics.push_back(std::move(*topic));
  }
  return topics;
}

// The new epoch keeps the configurations in the old entries from naming any new replica.
void PlaceRestoredTopic(ReplicaId broker, size_t brokers, TopicEntry* topic) {
  const auto wanted = static_cast<uint32_t>(std::min<size_t>(
      std::max(topic->replication_factor, topic->promised_replication_factor), brokers));
  // Replicas for which the new cluster is too small are regained when brokers join.
  if (topic->final_replication_factor() > brokers && !IsInternalTopic(topic->name))
    topic->wanted_replication_factor = topic->final_replication_factor();
  topic->replication_factor = 1;
  topic->promised_replication_factor = wanted > 1 && !IsInternalTopic(topic->name) ? wanted : 0;
  for (PartitionPlacement& placement : topic->partitions) {
    PartitionPlacement next;
    next.group = placement.group;
    next.created = placement.created;
    next.gaps = placement.gaps;
    next.last_epoch = placement.last_epoch + 1;
    next.founders = {{broker.node, next.last_epoch}};
    next.replicas = {{next.founders.front(), broker.epoch}};
    next.pinned = false;
    placement = std::move(next);
  }
}

absl::Status WriteMetadata(const KeyedValues& metadata, const std::vector<TopicEntry>& topics,
                           const NewMetadata& next, LogTail* tail) {
  VARVE_ASSIGN_OR_RETURN(stored::ClusterValue cluster, ReadClusterValue(metadata));
  cluster.set_cluster_id(StoredId(next.identity.cluster));
  cluster.set_generation(StoredId(next.identity.directory));
  const DirectoryId& directory = next.identity.directory;
  cluster.set_next_group_id(
      FirstRestoredGroupId(GroupId(cluster.next_group_id()), directory).value());
  cluster.set_next_producer_id(FirstFencingId(directory, kTransactionsPartitions));
  std::vector<EntityChange> entities = {{ClusterKey(), cluster.SerializeAsString()}};
  for (const BrokerRecord& broker : next.brokers) entities.push_back(BrokerChange(broker));
  if (next.store.ByteSizeLong() > 0)
    entities.push_back({ObjectStoreKey(), next.store.SerializeAsString()});
  for (const TopicEntry& topic : topics) {
    entities.push_back(TopicChange(topic));
    for (uint32_t i = 0; i < topic.partitions.size(); ++i)
      entities.push_back(PartitionChange(topic.id, PartitionId(i), topic.partitions[i]));
  }
  std::vector<KeyedChange> changes = KeyedChanges(entities);
  for (const auto& [key, value] : metadata) {
    VARVE_ASSIGN_OR_RETURN(const EntityKey entity, DecodeEntityKey(key));
    if (entity.type == EntityType::kMirror) {
      changes.push_back({key, PausedMirror(value)});
    } else if (IsClusterSettingsKey(entity)) {
      VARVE_ASSIGN_OR_RETURN(StoredSettings settings, StoredSettings::Decode(value));
      settings.ForgetBrokers();
      changes.push_back({key, settings.Encode()});
    } else if (OutlivesBrokers(entity)) {
      changes.push_back({key, value});
    }
  }
  SegmentStart start;
  start.config.voters = {next.replica};
  *tail = LogTail(kMetadataGroup, tail->term(), {Index{}, Term{}, Offset{}, next.time});
  tail->Add(EntryKind::kMeta, EncodeMeta(start), 0, next.last_index.value());
  VARVE_RETURN_IF_ERROR(tail->AddChanges(changes));
  tail->MarkCompacted();
  start.epochs = {{tail->term(), Index{1}, Offset{}}};
  tail->Add(EntryKind::kMeta, EncodeMeta(start));
  return absl::OkStatus();
}

absl::Status FenceProducers(const DirectoryId& directory, const KeyedValues& transactions,
                            uint32_t number, LogTail* tail) {
  if (Planted(Defect::kProducerSurvives)) return absl::OkStatus();
  int64_t producer = FirstFencingId(directory, number);
  std::vector<KeyedChange> changes;
  for (const auto& [key, value] : transactions) {
    VARVE_ASSIGN_OR_RETURN(const TransactionKey entity, DecodeTransactionKey(key));
    if (entity.type != TransactionEntity::kTransactionalId) continue;
    VARVE_ASSIGN_OR_RETURN(TransactionalId id, ReadTransactionalIdValue(value));
    Fence({producer++, 0}, &id);
    changes.push_back({key, TransactionalIdValue(id)});
  }
  return tail->AddChanges(changes);
}

absl::StatusOr<PendingMarkers> FindPendingMarkers(const KeyedValues& transactions) {
  PendingMarkers out;
  for (const auto& [key, value] : transactions) {
    VARVE_ASSIGN_OR_RETURN(const TransactionKey entity, DecodeTransactionKey(key));
    if (entity.type != TransactionEntity::kTransactionalId) continue;
    VARVE_ASSIGN_OR_RETURN(const TransactionalId id, ReadTransactionalIdValue(value));
    // No transaction begins before its predecessor has all its markers.
    if (id.decided.empty() || id.begun != WallTime{}) continue;
    const DecidedTransaction& last = id.decided.back();
    out[last.pair] = {last.pair, last.outcome, last.number};
  }
  return out;
}

void EndTransactions(const StateItems& state, const PendingMarkers& decided, LogTail* tail) {
  const WallTime time = tail->end().append_time;
  for (const OpenTransaction& open : OpenTransactionsIn(state)) {
    const auto at = decided.find(open.pair);
    const TransactionMarker marker =
        at != decided.end() ? at->second : TransactionMarker{open.pair};
    tail->Add(EntryKind::kData, EncodeMarker(marker, time), 1);
  }
}

}  // namespace varve::server
