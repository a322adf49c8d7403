// QueueRestore: brings one queue of a restore point into the running cluster.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_

#include <memory>
#include <optional>
#include <string>

#include "server/object_storage/backup/restore/point_source.h"

namespace varve::server {

class QueueChannel;
class QueueConnection;
class QueueImage;

// Runs on the broker that has the request, confined to the backup's executor. It declares the queue
// and binds it as the caller, and appends the messages in between. A failure after the declaration
// leaves the queue with the messages so far.
class QueueRestore {
 public:
  QueueRestore(const BackupParts& parts, RequestContext context, RestoreQueueRequest request);
  ~QueueRestore();

  // `reply` must not destroy this object within its call.
  void Run(Reply<RestorePointInfo> reply);

 private:
  // Wraps the next step so that an error ends the restore instead.
  template <class Step>
  auto Then(Step step);
  absl::Status Connect();
  void ReadPoint();
  void Declare();
  void Fill();
  void Bind(size_t binding);
  [[nodiscard]] absl::Status Exists() const;
  void Warn(std::string warning);
  void Finish(const absl::Status& status);

  const BackupParts& parts_;
  const RequestContext context_;
  const RestoreQueueRequest request_;
  const std::string name_;
  std::string stored_name_;  // set once the queue is declared
  PointSource source_;
  Manifest point_;
  std::unique_ptr<QueueImage> image_;
  std::unique_ptr<QueueConnection> connection_;
  std::unique_ptr<QueueChannel> channel_;
  RestorePointInfo info_;
  Reply<RestorePointInfo> reply_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_
