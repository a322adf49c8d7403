// How a restore changes the metadata and the transactions that it finds. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_STATE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_STATE_H_

#include <map>
#include <vector>

#include "common/log/transaction_state.h"
#include "server/controller/entity_values.h"
#include "server/object_storage/backup/image_reader.h"
#include "server/object_storage/backup/restore/log_tail.h"

namespace varve::server {

absl::StatusOr<std::vector<TopicEntry>> ReadTopics(const KeyedValues& metadata);

// Gives each partition one new replica on `broker`, which is that broker's replica of the metadata
// log. The topic is promised its former replication factor, as far as `brokers` allow.
void PlaceRestoredTopic(ReplicaId broker, size_t brokers, TopicEntry* topic);

// Writes the metadata log of the restored cluster: the topics, users and settings, and nothing of
// the former brokers. Its indexes continue after `last_index`, since other logs refer to them.
struct NewMetadata {
  storage::DirectoryIdentity identity;
  ReplicaId replica;
  Index last_index;
  WallTime time;
  std::vector<BrokerRecord> brokers = {};  // the others, whose directories hold shares
  stored::ObjectStoreValue store = {};
};
absl::Status WriteMetadata(const KeyedValues& metadata, const std::vector<TopicEntry>& topics,
                           const NewMetadata& next, LogTail* tail);

// Aborts the open transactions of partition `number` of @transactions, and gives every
// transactional id a new producer id. A producer that survived the disaster could otherwise commit
// a transaction that has lost some of its records.
absl::Status FenceProducers(const DirectoryId& directory, const KeyedValues& transactions,
                            uint32_t number, LogTail* tail);

// The markers of the transactions that were decided and not yet finished in all partitions.
using PendingMarkers = std::map<ProducerPair, TransactionMarker>;
absl::StatusOr<PendingMarkers> FindPendingMarkers(const KeyedValues& transactions);
// For a log that no coordinator will mark: ends its open transactions as the restore point decided
// them, and aborts the others.
void EndTransactions(const StateItems& state, const PendingMarkers& decided, LogTail* tail);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORED_STATE_H_
