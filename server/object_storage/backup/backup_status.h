// BackupStatus: how the backup fares, for metrics and conditions.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_STATUS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_STATUS_H_

#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "common/base/types.h"

namespace varve::server {

struct BackupHealth {
  // The time of the newest sound point; without one, when this broker became the controller.
  WallTime safe_until;
  bool has_point = false;
  std::string failure;          // of the latest attempt; empty if it made a complete point
  std::string archive_failure;  // of the collector of archived segments
  // Of the scheduled verification. It has read every object that is older than `verified_since`.
  std::optional<WallTime> verified_since = {};  // none if it is turned off
  std::string verification_failure = {};        // why it makes no progress
  size_t damaged_objects = 0;
  std::string damaged_key = {};  // of one of them
};

// Thread-safe.
class BackupStatus {
 public:
  // Nullopt unless this broker is the controller of a cluster with a store.
  [[nodiscard]] std::optional<BackupHealth> Get() const {
    const std::lock_guard lock(mutex_);
    return health_;
  }
  void Set(std::optional<BackupHealth> health) {
    const std::lock_guard lock(mutex_);
    health_ = std::move(health);
  }

 private:
  mutable std::mutex mutex_;
  std::optional<BackupHealth> health_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_STATUS_H_
