// The backup and the restore of a process, from its settings.
#ifndef VARVE_SERVER_PROCESS_BACKUP_SETUP_H_
#define VARVE_SERVER_PROCESS_BACKUP_SETUP_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "common/object_store/object_store.h"
#include "server/api/memory_plan.h"
#include "server/broker/broker.h"
#include "server/config/config.h"
#include "server/controller/formation.h"

namespace varve::server {

// For --check-config. It contacts no store. CONFIG_FILE_INVALID names the setting.
absl::Status CheckBackupSettings(const Config& config);

// The path of object_store.url, if that is a directory.
std::optional<std::string> StoreDirectoryOf(const Config& config);
// For a broker that is about to create a cluster: fails if that would abandon a backup in
// `own_store`, which may be null, or if the store cannot say. It blocks for up to five minutes.
absl::Status CheckStoreOfNewCluster(const Config& config, ObjectStore* own_store,
                                    Executor& executor);

// Null without object_store.url.
absl::StatusOr<std::unique_ptr<ObjectStore>> OpenBackupStore(const Config& config);
// For BackupOptions::open_source. The stores live as long as the result and its copies.
using SourceOpener = std::function<absl::StatusOr<ObjectStore*>(const std::string& url)>;
SourceOpener MakeSourceOpener(const Config& config);
BackupOptions BackupOptionsOf(ObjectStore* store, const MemoryPlan& memory);

// Blocks until the directory of the broker, which is open and not started, has what restore.url
// asks for. `formed` and `formation` are set if this start has looked for a cluster.
absl::Status RestoreIfAsked(const Config& config, Broker& broker, ObjectStore* own_store,
                            FileSystem& files, const std::optional<Formed>& formed,
                            Formation* formation, Executor& executor);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_BACKUP_SETUP_H_
