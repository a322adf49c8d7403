// CallController: lets the backup's coroutines call this broker's controller.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_CONTROLLER_CALL_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_CONTROLLER_CALL_H_

#include <utility>

#include "server/controller/controller.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/partition/partition_host.h"

namespace varve::server {

// Runs `use(controller, done)` on the metadata log's shard, and returns what `done` gets. `use` may
// outlive the caller, so it must capture by value. Result is a Status or a StatusOr.
template <class Result, class Use>
Async<Result> CallController(const BackupParts& parts, Use use) {
  const Future<Result> result(parts.home);
  parts.host.ShardOf(kMetadataGroup)
      .Post([find = parts.controller, use = std::move(use), done = result.Setter()] {
        Controller* controller = find();
        controller == nullptr ? done(BrokerStopping()) : use(*controller, done);
      });
  co_return co_await result;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_CONTROLLER_CALL_H_
