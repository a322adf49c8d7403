// Feature levels: which stored formats a cluster may write (docs/internals/formats.md).
#ifndef VARVE_SERVER_API_FEATURE_LEVEL_H_
#define VARVE_SERVER_API_FEATURE_LEVEL_H_

#include <cstdint>

namespace varve::server {

// The formats of the first release. A broker that reports no level supports only this one.
inline constexpr uint32_t kBaseFeatureLevel = 1;
// Adds classic groups, classic transactions and Kafka's topic settings.
inline constexpr uint32_t kKafkaFeatureLevel = 2;
// Adds users, ACLs and quotas to the metadata.
inline constexpr uint32_t kSecurityFeatureLevel = 3;
// Adds queues, exchanges and bindings.
inline constexpr uint32_t kQueueFeatureLevel = 4;
// Adds journal frames that refer to bytes in a segment.
inline constexpr uint32_t kSegmentReferenceFeatureLevel = 5;
// Adds racks and pinned placements to the metadata.
inline constexpr uint32_t kPlacementFeatureLevel = 5;
// Adds the topic setting value.format.
inline constexpr uint32_t kValueFormatFeatureLevel = 5;
// Adds the queue clock to the totals of @queues.
inline constexpr uint32_t kQueueClockFeatureLevel = 5;
// Adds the user on whose behalf a subscription pattern is matched or a queue reads a topic.
inline constexpr uint32_t kDelegationFeatureLevel = 5;
// Adds large entries, idle groups and the other formats that the formats page lists for this level.
inline constexpr uint32_t kFeatureLevel6 = 6;
// Adds virtual hosts, policies, shared message bodies and further exchange types.
inline constexpr uint32_t kFeatureLevel7 = 7;
// Adds tiered storage.
inline constexpr uint32_t kFeatureLevel8 = 8;
// Adds the formats that the formats page lists for this level.
inline constexpr uint32_t kFeatureLevel9 = 9;
// Adds maintenance, the control of rebalancing, retired directories and more metadata learners.
inline constexpr uint32_t kFeatureLevel10 = 10;
// Adds the formats that the formats page lists for this level.
inline constexpr uint32_t kFeatureLevel11 = 11;
// Adds the cursors of consumer groups.
inline constexpr uint32_t kFeatureLevel12 = 12;
// Adds queues with safe defaults, and deliveries that use up no attempt.
inline constexpr uint32_t kFeatureLevel13 = 13;
// The highest level that this build supports.
extern const uint32_t kMaxFeatureLevel;

}  // namespace varve::server

#endif  // VARVE_SERVER_API_FEATURE_LEVEL_H_
