// The ids of restored topics. A restored topic has a new id, which begins like that of its source.
#ifndef VARVE_SERVER_CLUSTER_TOPIC_LINEAGE_H_
#define VARVE_SERVER_CLUSTER_TOPIC_LINEAGE_H_

#include <string_view>

#include "common/base/types.h"

namespace varve::server {

inline constexpr size_t kTopicLineageBytes = 8;

// The generation is random, and no group id is used twice within it.
inline TopicId RestoredTopicId(TopicId source, const DirectoryId& generation, GroupId first_group) {
  for (size_t i = kTopicLineageBytes; i < source.bytes.size(); ++i)
    source.bytes[i] = static_cast<uint8_t>(generation.bytes[i] ^
                                           (first_group.value() >> (8 * (i - kTopicLineageBytes))));
  return source;
}

// Whether two topics, given as the bytes of their ids, are the same or descend from the same one
// through restores. Their offsets then agree up to the point that leader epochs tell.
inline bool HaveSameLineage(std::string_view topic, std::string_view other) {
  return topic.substr(0, kTopicLineageBytes) == other.substr(0, kTopicLineageBytes);
}

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_TOPIC_LINEAGE_H_
