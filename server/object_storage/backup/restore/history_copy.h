// HistoryCopy: copies the remote segments of a restored cluster into its own store while it serves.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_HISTORY_COPY_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_HISTORY_COPY_H_

#include <functional>
#include <memory>
#include <string>

#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/backup_round.h"
#include "server/object_storage/backup/restore/archive_copy.h"
#include "server/object_storage/backup/store_memory.h"

namespace varve::server {

// If a restore has missed a remote segment, adds why the point was partial for that partition.
absl::Status ExplainUncopiedHistory(const Manifest& point, const absl::Status& status);

// Runs on the controller, confined to the backup's executor. It copies what each partition's leader
// names now, so a trim or a deletion also ends the need for an object. It does nothing in a cluster
// without an inherited history.
class HistoryCopy {
 public:
  // `changed` is called when failure() changes.
  HistoryCopy(const BackupParts& parts, CallBroker call, StoreMemory& memory,
              std::function<void()> changed);

  // Of the latest pass; empty if it met no error.
  [[nodiscard]] const std::string& failure() const { return failure_; }

 private:
  Async<void> Run();
  Async<void> RunPass();
  AsyncStatus Copy(const stored::BackupAnswer& described);
  void Fail(const absl::Status& why);

  const BackupParts& parts_;
  const CallBroker call_;
  StoreMemory& memory_;
  const std::function<void()> changed_;
  std::shared_ptr<const InheritedHistory> history_;
  GroupId group_;
  std::string failure_;
  bool pass_failed_ = false;
  Async<void> job_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_HISTORY_COPY_H_
