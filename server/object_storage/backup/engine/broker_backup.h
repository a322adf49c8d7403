// BrokerBackup: all that a broker does about the backup, behind one thread-safe object.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_

#include <memory>
#include <optional>

#include "server/api/backup_service.h"
#include "server/api/peer_service.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/backup_status.h"
#include "server/service/admission.h"

namespace varve::state::v1 {
class BackupCall;
}  // namespace varve::state::v1

namespace varve::server {

class BackupEngine;
struct BrokerSight;

// Without a store it has no timer and no state, lists nothing, and refuses all other calls.
class BrokerBackup final : public BackupService {
 public:
  BrokerBackup(BackupParts parts, Gate& gate, BrokerMetrics& metrics);
  // After Stop, or when the backup's executor runs no more.
  ~BrokerBackup() override;

  void Start();
  // When `done` runs, the backup touches neither the partitions nor the store any more.
  void Stop(Task done);
  void Serve(BackupPeerRequest request, Reply<ForwardReply> reply);

  [[nodiscard]] std::optional<BackupHealth> health() const { return status_.Get(); }
  void Describe(BrokerSight& sight) const;

  void CreateRestorePoint(RequestContext context, CreateRestorePointRequest request,
                          Reply<RestorePointInfo> reply) override;
  void ListRestorePoints(RequestContext context, ListRestorePointsRequest request,
                         Reply<ListRestorePointsReply> reply) override;
  void VerifyRestorePoint(RequestContext context, VerifyRestorePointRequest request,
                          Reply<RestorePointInfo> reply) override;
  void RestoreTopic(RequestContext context, RestoreTopicRequest request,
                    Reply<RestorePointInfo> reply) override;
  void RestoreQueue(RequestContext context, RestoreQueueRequest request,
                    Reply<RestorePointInfo> reply) override;

 private:
  // Admits the request, passes `call` to the controller, and answers with `convert(answer)`.
  template <class T, class Request, class Convert>
  void Ask(const RequestContext& context, Rpc rpc, const Request& request,
           const varve::state::v1::BackupCall& call, Reply<T> reply, Convert convert);
  [[nodiscard]] absl::Status CheckEnabled() const;

  const BackupParts parts_;
  const Admission admission_;
  BackupStatus status_;
  std::shared_ptr<BackupEngine> owned_;  // reset on the backup's executor
  const std::weak_ptr<BackupEngine> engine_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BROKER_BACKUP_H_
