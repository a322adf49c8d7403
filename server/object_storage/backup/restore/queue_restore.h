// QueueRestore: brings one queue of a restore point into the running cluster.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_QUEUE_RESTORE_H_

#include <memory>
#include <string>
#include <vector>

#include "server/object_storage/backup/restore/point_source.h"
#include "server/object_storage/backup/restore/queue_progress.h"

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
  QueueRestore(const BackupParts& parts, RequestContext context, RestoreQueueRequest request);
  ~QueueRestore();

  // `reply` must not destroy this object within its call.
  void Run(Reply<RestorePointInfo> reply);

 private:
  // Wraps the next step so that an error ends the restore instead.
  template <class Step>
  auto Then(Step step);
  absl::Status Connect();
  template <class Step>
  void Describe(Step step);
  void ReadProgress(const DescribeQueueReply& queue);
  [[nodiscard]] std::string ProgressKey(const DescribeQueueReply& queue) const;
  void ReadPoint();
  void Declare();
  void Begin(const DescribeQueueReply& queue);
  void SaveProgress(ObjectStore::Done done);
  void Fill();
  void Append(std::vector<state::v1::QueuePublish> messages);
  void OnAppended();
  void End();
  void Bind(size_t binding);
  [[nodiscard]] absl::Status Exists() const;
  void Warn(std::string warning);
  void Finish(const absl::Status& status);

  const BackupParts& parts_;
  const RequestContext context_;
  const RestoreQueueRequest request_;
  const std::string name_;
  std::string stored_name_;  // set once the queue is declared
  QueueRestoreProgress progress_;
  std::string progress_key_;            // empty: the progress is not recorded
  bool recorded_ = false;               // The store has an object of that key.
  std::vector<absl::Status> outcomes_;  // of the messages that were sent last
  size_t awaited_ = 0;                  // So many of these have not come yet.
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
