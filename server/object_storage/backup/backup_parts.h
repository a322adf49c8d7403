// What the classes of the backup share: the parts of their broker.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/object_storage/archive/async_store.h"
#include "server/object_storage/backup/backup_options.h"

namespace varve::state::v1 {
class QueuePublish;
}  // namespace varve::state::v1

namespace varve::storage {
class DataDirectory;
}  // namespace varve::storage

namespace varve::server {

class BrokerArchive;
class Catalogue;
class ClusterView;
class Controller;
class PartitionHost;
class PeerClient;
class QueueService;

// All references outlive the backup.
struct BackupParts {
  BackupOptions options;
  Executor& home;
  const Clock& clock;
  storage::DataDirectory& directory;
  PartitionHost& host;
  const Catalogue& catalogue;
  const ClusterView& view;
  BrokerArchive* archive = nullptr;         // null only without a store
  PeerClient* client = nullptr;             // null: this broker is alone
  std::function<Controller*()> controller;  // on the metadata partition's shard; may return null
  // `options.store` also reads the history that a restore has not copied yet. This one does not.
  ObjectStore* own_store = nullptr;
  std::function<uint64_t()> free_bytes = {};  // of the data directory's file system; it may block
  QueueService* queues = nullptr;
  // As QueueHost::Refill.
  std::function<void(std::string queue, std::vector<state::v1::QueuePublish> messages,
                     absl::AnyInvocable<void(absl::Status)> done)>
      refill_queue = {};

  // The cluster's settings, which may change at any time. Thread-safe.
  [[nodiscard]] Nanos interval() const;  // 0: only on request
  [[nodiscard]] Nanos retention() const;
  [[nodiscard]] Nanos verify_period() const;  // 0: only on request
  [[nodiscard]] Nanos collection_interval() const;
  // A running cluster that has made no point for this time is late.
  [[nodiscard]] Nanos late_after() const;

  [[nodiscard]] AsyncStore store() const { return {*options.store, home}; }
  Async<void> Sleep(Nanos duration) const { return SleepUntil(home, clock.Now() + duration); }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_
