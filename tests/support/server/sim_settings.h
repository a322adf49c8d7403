// The cluster's settings as tests give them to simulated brokers. They may be out of range.
#ifndef VARVE_TESTS_SUPPORT_SERVER_SIM_SETTINGS_H_
#define VARVE_TESTS_SUPPORT_SERVER_SIM_SETTINGS_H_

#include <cstddef>

#include "common/base/strings.h"
#include "common/base/units.h"
#include "server/cluster/cluster_setting_table.h"
#include "server/object_storage/backup/backup_options.h"

namespace varve::server {

struct RebalanceSettings {
  bool automatic = true;
  Nanos dead_after = 900 * kSecond;
  size_t moves_per_broker = 4;

  [[nodiscard]] SettingTexts Texts() const {
    return {{"rebalance.auto", StrCat(automatic)},
            {"rebalance.dead_after", units::FormatDuration(dead_after)},
            {"rebalance.moves_per_broker", StrCat(moves_per_broker)}};
  }
};

// The settings of the backup, and the BackupOptions that tests change.
struct BackupSettings {
  Nanos interval = 60 * kSecond;
  Nanos retention = 7 * 24 * 3600 * kSecond;
  Nanos verify_period = 7 * 24 * 3600 * kSecond;
  size_t pack_bytes = BackupOptions().pack_bytes;
  size_t part_bytes = BackupOptions().part_bytes;
  size_t cache_bytes = BackupOptions().cache_bytes;
  Nanos collection_interval = 900 * kSecond;
  Nanos upload_time = BackupOptions().upload_time;
  std::string restore_sources = {};
  decltype(BackupOptions::open_source) open_source = {};

  [[nodiscard]] SettingTexts Texts() const {
    return {{"backup.interval", units::FormatDuration(interval)},
            {"backup.retention", units::FormatDuration(retention)},
            {"backup.verify_period", units::FormatDuration(verify_period)},
            {"archive.collection_interval", units::FormatDuration(collection_interval)},
            {"restore.sources", restore_sources}};
  }
  [[nodiscard]] BackupOptions Options(ObjectStore* store) const {
    return {.store = store,
            .pack_bytes = pack_bytes,
            .part_bytes = part_bytes,
            .cache_bytes = cache_bytes,
            .upload_time = upload_time,
            .open_source = open_source};
  }
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_SIM_SETTINGS_H_
