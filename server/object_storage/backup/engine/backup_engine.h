// BackupEngine: serves the calls about the backup that reach this broker, from itself or another.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_

#include <map>
#include <memory>
#include <optional>

#include "server/object_storage/backup/audit/point_verifier.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/object_storage/backup/engine/backup_leader.h"
#include "server/object_storage/backup/restore/queue_restore.h"
#include "server/object_storage/backup/restore/topic_restore.h"
#include "server/object_storage/backup/uploader.h"
#include "varve/v1/backup.pb.h"

namespace varve::server {

// Exists on every broker with a store. Confined to the backup's executor. It runs at most one
// upload, one verification and one restore of a topic or a queue at a time. Destroying it drops
// their replies.
class BackupEngine {
 public:
  BackupEngine(BackupParts parts, BackupStatus& status);

  void Start() { Review(); }
  void Stop();
  // `reply` may run within the call.
  void Serve(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  // Sends the call to the controller, and again while there is none and the caller waits.
  void AskController(stored::BackupCall call, const RequestContext& caller,
                     Reply<stored::BackupAnswer> reply);
  // Leaves out this cluster's own. They share the `limit` on their points.
  void ListOtherGenerations(uint32_t limit, Reply<v1::ListRestorePointsReply> reply);
  void RestoreQueue(const RequestContext& context, const v1::RestoreQueueRequest& request,
                    Reply<v1::RestoreQueueReply> reply);

 private:
  // Begins or ends the leadership, as the metadata log has it.
  void Review();
  AsyncOr<v1::ListRestorePointsReply> ReadOtherGenerations(uint32_t limit);
  AsyncOr<v1::RestoreQueueReply> RunQueueRestore(RequestContext context,
                                                 v1::RestoreQueueRequest request);
  AsyncOr<stored::BackupAnswer> Call(NodeId node, const stored::BackupCall& call, Nanos timeout);
  void Upload(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  Async<void> RunUploader(DirectoryId generation, stored::BackupCall call);
  void Audit(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  AsyncOr<stored::BackupAnswer> ServeAsController(stored::BackupCall call);
  AsyncOr<stored::BackupAnswer> List(const stored::BackupCall& call);
  AsyncOr<stored::BackupAnswer> DropThenCreatePoint(const stored::BackupCall& call);
  // Reads the manifest that the call names.
  AsyncOr<Manifest> ReadPoint(const stored::BackupCall& call);
  AsyncOr<stored::BackupAnswer> Verify(const stored::BackupCall& call);
  Async<void> NoteVerification(PointName point, std::map<GroupId, absl::Status> errors);
  // The same for an error that belongs to no single log.
  Async<void> NoteFailedRead(const PointName& point, const absl::Status& why);
  // Without a `point`, the restore finds it in the call's source.
  AsyncOr<stored::BackupAnswer> RestoreTopic(std::optional<Manifest> point,
                                             const stored::BackupCall& call);

  const BackupParts parts_;
  BackupStatus& status_;
  CutTaker cuts_;
  Reply<stored::BackupAnswer> upload_reply_;
  std::unique_ptr<BackupLeader> leader_;
  bool verifies_ = false;
  bool restores_topic_ = false;
  bool restores_queue_ = false;
  ShardTimer timer_;
  Lifetime lifetime_;
  Async<void> upload_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_
