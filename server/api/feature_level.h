// Feature levels: which stored formats a cluster may write (docs/internals/formats.md).
#ifndef VARVE_SERVER_API_FEATURE_LEVEL_H_
#define VARVE_SERVER_API_FEATURE_LEVEL_H_

#include <cstdint>

namespace varve::server {

// The formats of the first release. A broker that reports no level supports only this one.
inline constexpr uint32_t kBaseFeatureLevel = 1;
// A broker serves only from this level on, and ignores peers that support less. Stored data of a
// lower level is raised to it at the start; see UpgradeControl.
inline constexpr uint32_t kLeastFeatureLevel = 11;
// Adds the cursors of consumer groups.
inline constexpr uint32_t kFeatureLevel12 = 12;
// Adds queues with safe defaults, and deliveries that use up no attempt.
inline constexpr uint32_t kFeatureLevel13 = 13;
// The highest level that this build supports.
extern const uint32_t kMaxFeatureLevel;

}  // namespace varve::server

#endif  // VARVE_SERVER_API_FEATURE_LEVEL_H_
