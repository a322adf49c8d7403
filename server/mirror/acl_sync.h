// Makes the ACLs here follow those of the source.
#ifndef VARVE_SERVER_MIRROR_ACL_SYNC_H_
#define VARVE_SERVER_MIRROR_ACL_SYNC_H_

#include <string>
#include <vector>

#include "server/api/security_service.h"
#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// The ACLs that the mirror wants here, in order: the source's, narrowed to its topics and groups.
// Nothing if the mirror copies none, the source has no authorizer, or they cannot be read.
Async<std::optional<std::vector<Acl>>> ReadSourceAcls(MirrorScope& scope,
                                                      const SourceMetadata& metadata,
                                                      Problems* problems);

// Creates the missing ACLs, and deletes those that the mirror has created and no longer wants. It
// changes none that bears on a promoted topic. This broker must be the controller.
Job SyncAcls(MirrorScope& scope, const SourceMetadata& metadata, Problems* problems);

// At most 21 sentences that say who may write to the topics here.
Async<std::vector<std::string>> DescribeWriters(MirrorScope& scope, std::vector<TopicRef> topics);

// Adds a warning for each user whom `acls` name and this cluster lacks.
Job NoteMissingUsers(MirrorScope& scope, const std::vector<Acl>& acls, Problems* problems);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_ACL_SYNC_H_
