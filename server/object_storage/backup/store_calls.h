// Operations on an object store that take several calls.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_

#include <optional>
#include <string>
#include <vector>

#include "common/base/advice.h"
#include "common/object_store/object_state.h"
#include "server/api/broker_service.h"
#include "server/object_storage/backup/backup_parts.h"
#include "server/object_storage/backup/manifest.h"

namespace varve::server {

// The keys with this prefix, in order. With `before`, only those that sort before it.
AsyncOr<std::vector<std::string>> ListKeys(AsyncStore store, std::string prefix,
                                           std::string before);
// The oldest first.
AsyncOr<std::vector<PointName>> ListPoints(AsyncStore store, DirectoryId generation);
AsyncOr<std::vector<DirectoryId>> ListGenerations(AsyncStore store);
// DATA_LOSS if the object is missing or damaged.
AsyncOr<Manifest> ReadManifest(AsyncStore store, PointName point);
AsyncOr<SharedBytes> ReadSlice(AsyncStore store, const DirectoryId& generation,
                               const stored::PackSlice& slice);
// Without a `size`, it reads the whole object, and `position` must be 0.
AsyncOr<SharedBytes> ReadObject(AsyncStore store, std::string key, uint64_t position,
                                std::optional<uint64_t> size);
// Stops at the first error.
AsyncStatus DeleteKeys(AsyncStore store, std::vector<std::string> keys);
// Deletes the objects with this prefix, a page at a time.
AsyncStatus DeleteFolder(AsyncStore store, std::string prefix);

inline constexpr std::string_view kSeeBackupList = "See 'varve backup list'.";
inline constexpr std::string_view kPutObjectBack =
    "Put the object back into the object store, or use another restore point.";

// The newest of the points, which are in order, at or before `time`; for time 0 the newest of all.
// INVALID_REQUEST says which points there are.
absl::StatusOr<PointName> FindPoint(const std::vector<PointName>& points, WallTime time);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_STORE_CALLS_H_
