// Finds records that the source has taken for topics that are promoted.
#ifndef VARVE_SERVER_MIRROR_SOURCE_WATCH_H_
#define VARVE_SERVER_MIRROR_SOURCE_WATCH_H_

#include <vector>

#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// Where the copy of a partition of a promoted topic ended, or -1 if that is not known.
int64_t PromotedEndOf(const TopicEntry& topic, uint32_t partition);

// The partitions that the source has for these topics.
std::vector<SourceRoute> RoutesOf(const std::vector<TopicRef>& topics,
                                  const SourceMetadata& metadata);

// The warning for a source that cannot be watched.
Problem Unwatched(const absl::Status& why);

// Adds what the source has beyond the promoted topics, and returns the ends of all of the topics.
Async<SourceOffsets> WatchSource(MirrorScope& scope, MirrorRef mirror,
                                 const SourceMetadata& metadata, Problems* problems);

// The copy goes on until its leader learns of the promotion, so it may pass the ends that were
// stored with that. This stores the true ends, as far as leaders tell them within `patience`.
Job CorrectPromotedEnds(LocalCluster& local, std::vector<TopicRef> topics, Nanos patience);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_WATCH_H_
