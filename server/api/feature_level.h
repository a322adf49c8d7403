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
// The highest level that this build supports.
inline constexpr uint32_t kMaxFeatureLevel = kQueueFeatureLevel;

}  // namespace varve::server

#endif  // VARVE_SERVER_API_FEATURE_LEVEL_H_
