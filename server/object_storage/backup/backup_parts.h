// What the classes of the backup share: the parts of their broker.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_

#include <functional>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/object_storage/backup/backup_options.h"
#include "server/partition/lifetime.h"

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
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_PARTS_H_
