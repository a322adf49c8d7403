// The places in a data directory that record damage.
#ifndef VARVE_STORAGE_QUARANTINE_H_
#define VARVE_STORAGE_QUARANTINE_H_

#include <string_view>

#include "common/env/clock.h"

namespace varve::storage {

// The quarantine is within the data directory, because that is one file system, and a broker may
// not be allowed to write beside it.
inline constexpr std::string_view kAsideName = "damaged";
// The quarantine may hold records that were deleted since, so a broker deletes what it has kept
// there for this long without a restart.
inline constexpr Nanos kQuarantineKept = 24 * 3600 * kSecond;
// Holds the notes that say where placeholders are.
inline constexpr std::string_view kLostName = "lost";

}  // namespace varve::storage

#endif  // VARVE_STORAGE_QUARANTINE_H_
