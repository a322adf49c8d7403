// BackupEngine: serves the calls about the backup that reach this broker, from itself or another.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_

#include <list>
#include <map>
#include <memory>
#include <optional>

#include "server/object_storage/backup/audit/point_verifier.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/object_storage/backup/engine/backup_leader.h"
#include "server/object_storage/backup/restore/queue_restore.h"
#include "server/object_storage/backup/restore/topic_restore.h"
#include "server/object_storage/backup/uploader.h"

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
  void ListOtherGenerations(uint32_t limit, Reply<ListRestorePointsReply> reply);
  void RestoreQueue(const RequestContext& context, const RestoreQueueRequest& request,
                    Reply<RestorePointInfo> reply);

 private:
  // Begins or ends the leadership, as the metadata log has it.
  void Review();
  void Call(NodeId node, const stored::BackupCall& call, Nanos timeout,
            Reply<stored::BackupAnswer> reply);
  void Upload(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  void Audit(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  void ServeAsController(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  void List(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  void DropThenCreatePoint(const stored::BackupCall& call, Reply<stored::BackupAnswer> reply);
  void FindPointOf(const stored::BackupCall& call, Reply<PointName> reply);
  // Reads the manifest that the call names.
  void ReadPoint(const stored::BackupCall& call, Reply<Manifest> reply);
  void Verify(Manifest point, Reply<stored::BackupAnswer> reply);
  void NoteVerification(const PointName& point, std::map<GroupId, absl::Status> errors, Task done);
  // Without a `point`, the restore finds it in the call's source.
  void RestoreTopic(std::optional<Manifest> point, const stored::BackupCall& call,
                    Reply<stored::BackupAnswer> reply);

  const BackupParts parts_;
  BackupStatus& status_;
  StoreCalls calls_;
  std::list<PointFinder> finders_;
  CutTaker cuts_;
  std::unique_ptr<Uploader> uploader_;
  Reply<stored::BackupAnswer> upload_reply_;
  std::unique_ptr<BackupLeader> leader_;
  std::unique_ptr<PointVerifier> verification_;
  std::unique_ptr<TopicRestore> topic_restore_;
  std::unique_ptr<QueueRestore> queue_restore_;
  ShardTimer timer_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_ENGINE_H_
