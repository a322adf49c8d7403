// Makes the topics here follow those of the source: their existence, partitions and settings.
#ifndef VARVE_SERVER_MIRROR_TOPIC_SYNC_H_
#define VARVE_SERVER_MIRROR_TOPIC_SYNC_H_

#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// `mirror` is null for a dry run, which changes nothing and works on any broker. Otherwise this
// broker must be the controller. What concerns one topic becomes a problem, not an error.
Async<absl::Status> SyncTopics(MirrorScope& scope, MirrorRef mirror, const SourceMetadata& metadata,
                               Problems* problems);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_TOPIC_SYNC_H_
