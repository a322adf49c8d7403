// The restore settings that a data directory was filled with, which it keeps in
// DIR/restore-settings so that a later start can tell a restart from a new instruction.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_SETTINGS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_SETTINGS_H_

#include <string>
#include <vector>

#include "server/object_storage/backup/restore/restore_options.h"
#include "server/object_storage/backup/restore_marker.h"

namespace varve::server {

inline constexpr std::string_view kSettingsLeftOver = "the restore settings have no effect";
inline constexpr std::string_view kKeepOrRestoreAnew =
    "To keep this cluster, remove all restore settings. To restore with them, stop all brokers and "
    "empty their data directories.";

// "restore.point=TIME" for each setting that shapes the result and does not have its default.
// `options.store` must be set.
std::vector<std::string> RestoreSettingsOf(const RestoreOptions& options);

// Refuses settings that cannot take effect in a directory with this marker, and warns if they are
// merely left over. It records them unless the restore has finished. It blocks.
absl::Status ReconcileRestoreSettings(const RestoreParts& parts, const RestoreOptions& options,
                                      const std::optional<RestoreMarker>& marker);

// The first broker chooses what is restored, so another one must not ask for something else.
absl::Status CheckSettingsAgainstPlan(const RestoreOptions& options,
                                      const stored::RestorePlan& plan);

// CONFIG_FILE_INVALID, with the advice on who needs which gap.
absl::Status RestoreLacksOffsetGap();

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_RESTORE_RESTORE_SETTINGS_H_
