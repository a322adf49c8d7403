// BrokerBackup: all that a broker does about the backup, behind one thread-safe object.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_

#include <memory>
#include <optional>

#include "server/api/admin_methods.h"
#include "server/api/peer_service.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/backup_status.h"
#include "server/service/admission.h"
#include "varve/v1/backup.pb.h"

namespace varve::state::v1 {
class BackupCall;
}  // namespace varve::state::v1

namespace varve::server {

class BackupEngine;
struct BrokerSight;

// Without a store it has no timer and no state, lists nothing, and refuses all other calls.
class BrokerBackup {
 public:
  BrokerBackup(BackupParts parts, Gate& gate, BrokerMetrics& metrics);
  // After Stop, or when the backup's executor runs no more.
  ~BrokerBackup();

  void Start();
  // When `done` runs, the backup touches neither the partitions nor the store any more.
  void Stop(Task done);
  void Serve(BackupPeerRequest request, Reply<ForwardReply> reply);

  [[nodiscard]] std::optional<BackupHealth> health() const { return status_.Get(); }
  void Describe(BrokerSight& sight) const;

  // Adds the methods of varve.v1.BackupService.
  void AddMethods(AdminMethods& methods);

 private:
  void CreateRestorePoint(const RequestContext& context,
                          const v1::CreateRestorePointRequest& request,
                          Reply<v1::CreateRestorePointReply> reply);
  void ListRestorePoints(const RequestContext& context, const v1::ListRestorePointsRequest& request,
                         Reply<v1::ListRestorePointsReply> reply);
  void VerifyRestorePoint(const RequestContext& context,
                          const v1::VerifyRestorePointRequest& request,
                          Reply<v1::VerifyRestorePointReply> reply);
  void RestoreTopic(const RequestContext& context, const v1::RestoreTopicRequest& request,
                    Reply<v1::RestoreTopicReply> reply);
  void RestoreQueue(RequestContext context, const v1::RestoreQueueRequest& request,
                    Reply<v1::RestoreQueueReply> reply);
  // Admits the request. If `valid` is OK, it passes `call` to the controller, and answers with
  // `convert(answer)`.
  template <class T, class Convert>
  void Ask(const RequestContext& context, Rpc rpc, const AdminRequest& request,
           const absl::Status& valid, const varve::state::v1::BackupCall& call, Reply<T> reply,
           Convert convert);
  [[nodiscard]] absl::Status CheckEnabled() const;

  const BackupParts parts_;
  const Admission admission_;
  BackupStatus status_;
  std::shared_ptr<BackupEngine> owned_;  // reset on the backup's executor
  const std::weak_ptr<BackupEngine> engine_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_
