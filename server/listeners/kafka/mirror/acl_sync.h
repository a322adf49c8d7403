// Makes the ACLs here follow those of the source.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_ACL_SYNC_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_ACL_SYNC_H_

#include <vector>

#include "server/api/security_service.h"
#include "server/listeners/kafka/mirror/mirror_scope.h"

namespace varve::server::mirror {

// The source's ACLs that concern the mirror and that varve can express, in order. Nothing if the
// mirror copies none, the source has no authorizer, or they cannot be read.
Async<std::optional<std::vector<Acl>>> ReadSourceAcls(MirrorScope& scope, Problems* problems);

// Creates the missing ACLs, and deletes those that the mirror has created and the source no longer
// has. This broker must be the controller.
Job SyncAcls(MirrorScope& scope, Problems* problems);

// Adds a warning for each user whom `acls` name and this cluster lacks.
Job NoteMissingUsers(MirrorScope& scope, const std::vector<Acl>& acls, Problems* problems);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_ACL_SYNC_H_
