#include "server/object_storage/backup/backup_parts.h"

#include <algorithm>

#include "server/cluster/catalogue.h"
#include "server/cluster/stored_settings.h"

namespace varve::server {

Nanos BackupParts::interval() const {
  return catalogue.settings().Duration(ClusterSetting::kBackupInterval);
}

// During an upgrade nothing expires, because a broker may still report a longer retention.
Nanos BackupParts::retention() const {
  constexpr Nanos kLongestRetention = 3650 * (86'400 * kSecond);
  const std::shared_ptr<const StoredSettings> stored = catalogue.settings().stored();
  const bool undecided = stored != nullptr ? stored->upgraded() && !stored->awaited().empty()
                                           : catalogue.feature_level() >= kFeatureLevel13;
  return undecided ? kLongestRetention
                   : catalogue.settings().Duration(ClusterSetting::kBackupRetention);
}

Nanos BackupParts::verify_period() const {
  return catalogue.settings().Duration(ClusterSetting::kBackupVerifyPeriod);
}

Nanos BackupParts::collection_interval() const {
  return catalogue.settings().Duration(ClusterSetting::kArchiveCollectionInterval);
}

Nanos BackupParts::late_after() const {
  return std::max(5 * interval(), BackupOptions::kLeastLate);
}

}  // namespace varve::server
