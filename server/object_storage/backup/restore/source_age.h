// How old the data of a restored cluster may be, for a broker that joins it later.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_AGE_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_AGE_H_

#include "absl/functional/any_invocable.h"
#include "server/object_storage/backup/point_finder.h"

namespace varve::server {

// Retention would delete much of an old restore point before anybody has looked at it.
inline constexpr int64_t kOldPointMs = int64_t{3600} * 1000;
inline constexpr int64_t kRestorePauseMs = 24 * kOldPointMs;

// Answers with the time of the point, or with `now` if no pause is needed. `calls` must outlive the
// work.
void FindSourceAge(StoreCalls& calls, const PointChoice& choice, ClusterId cluster, WallTime now,
                   absl::AnyInvocable<void(WallTime)> done);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_SOURCE_AGE_H_
