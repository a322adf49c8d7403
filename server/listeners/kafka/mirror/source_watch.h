// Finds records that the source has taken for topics that are promoted.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_WATCH_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_WATCH_H_

#include <vector>

#include "server/listeners/kafka/mirror/mirror_scope.h"

namespace varve::server::mirror {

// The partitions that the source has for these topics.
std::vector<SourceRoute> RoutesOf(const std::vector<TopicRef>& topics,
                                  const SourceMetadata& metadata);

// The warning for a source that cannot be watched.
Problem Unwatched(const absl::Status& why);

// Adds what the source has beyond the promoted topics, and returns the ends of all of the topics.
Async<SourceOffsets> WatchSource(MirrorScope& scope, MirrorRef mirror,
                                 const SourceMetadata& metadata, Problems* problems);

// Asks the source for records that no promoted topic has. It also names what it cannot check.
Async<Problems> FindRecordsLeftBehind(MirrorScope& scope, MirrorRef mirror);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SOURCE_WATCH_H_
