// QueueRestore: brings one queue of a restore point into the running cluster.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_

#include <memory>
#include <string>
#include <vector>

#include "server/object_storage/backup/restore/point_source.h"
#include "server/object_storage/backup/restore/queue_progress.h"
#include "varve/state/v1/route.pb.h"
#include "varve/v1/backup.pb.h"

namespace varve::server {

class QueueChannel;
class QueueConnection;
class QueueImage;
struct DescribeQueueReply;

// Runs on the broker that has the request, confined to the backup's executor. It declares the queue
// and binds it as the caller, and appends the messages in between. A failure after the declaration
// leaves the queue with the messages so far, and the same request then adds the others. Nothing is
// deleted, because clients may have published to the queue meanwhile.
class QueueRestore {
 public:
  QueueRestore(const BackupParts& parts, RequestContext context, v1::RestoreQueueRequest request);
  ~QueueRestore();

  AsyncOr<v1::RestoreQueueReply> Run();

 private:
  AsyncStatus Restore();
  absl::Status Connect();
  AsyncOr<DescribeQueueReply> Describe();
  AsyncStatus ReadProgress();
  [[nodiscard]] std::string ProgressKey(const DescribeQueueReply& queue) const;
  AsyncStatus ReadPoint();
  AsyncStatus Declare();
  void Begin(const DescribeQueueReply& queue);
  AsyncStatus SaveProgress();
  AsyncStatus Fill();
  AsyncStatus Append(std::vector<state::v1::QueuePublish> messages);
  Async<void> Bind(const state::v1::RouteBinding& route);
  void NoteOutcome(const DescribeQueueReply& queue);
  [[nodiscard]] absl::Status Exists() const;
  void Warn(std::string warning);
  v1::RestorePoint& restored_point() { return *info_.mutable_point(); }

  const BackupParts& parts_;
  const AsyncStore own_store_{*parts_.own_store, parts_.home};
  const RequestContext context_;
  const v1::RestoreQueueRequest request_;
  const std::string name_;
  std::string stored_name_;  // set once the queue is declared
  QueueRestoreProgress progress_;
  std::string progress_key_;  // empty: the progress is not recorded
  bool recorded_ = false;     // The store has an object of that key.
  PointSource source_;
  Manifest point_;
  std::unique_ptr<QueueImage> image_;
  std::unique_ptr<QueueConnection> connection_;
  std::unique_ptr<QueueChannel> channel_;
  v1::RestoreQueueReply info_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_
