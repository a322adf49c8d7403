// The checks of the requests that restore a topic or a queue. All functions are pure.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_REQUESTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_REQUESTS_H_

#include "server/api/backup_service.h"
#include "server/api/request_scope.h"
#include "varve/state/v1/backup.pb.h"

namespace varve::v1 {
class RestoreQueueRequest;
class RestoreTopicRequest;
}  // namespace varve::v1

namespace varve::server {

class Catalogue;

RequestScope ScopeOf(const varve::v1::RestoreTopicRequest& request);
RequestScope ScopeOf(const varve::v1::RestoreQueueRequest& request);

// The call that passes the request to the controller.
state::v1::BackupCall TopicRestoreCall(const varve::v1::RestoreTopicRequest& request);
absl::Status CheckTopicRestore(const varve::v1::RestoreTopicRequest& request);
RestoreSource SourceOf(const state::v1::BackupCall& call);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_REQUESTS_H_
