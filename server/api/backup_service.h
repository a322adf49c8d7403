// What the backup's engine takes and returns besides a BackupCall. The fields mean what those of
// proto/varve/v1/backup.proto mean.
#ifndef VARVE_SERVER_API_BACKUP_SERVICE_H_
#define VARVE_SERVER_API_BACKUP_SERVICE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "server/api/broker_service.h"
#include "server/api/request_context.h"

namespace varve::server {

// Of a restored queue.
struct RestorePointInfo {
  WallTime time;
  bool complete = true;
  uint64_t bytes = 0;
  std::vector<std::string> stale_partitions = {};
  uint64_t messages = 0;
  uint64_t bindings = 0;
  std::vector<std::string> warnings = {};
};

struct BackupGenerationInfo {
  std::string id;
  std::vector<WallTime> times;
  bool ancestor = false;
};
struct ListRestorePointsReply {
  std::vector<RestorePointInfo> points;
  std::string store_url;
  std::string generation;
  std::string failure;
  std::vector<BackupGenerationInfo> other_generations = {};
};

// In place of a number of unused offsets: the restore chooses one.
inline constexpr int64_t kRandomOffsetGap = -1;
// The most offsets that an operator may ask a restore to leave unused in a partition.
inline constexpr int64_t kMaxRestoreOffsetGap = 1'000'000'000;

struct RestoreSource {
  std::string store_url = {};
  std::string generation = {};
  std::string branch = {};
  bool operator==(const RestoreSource&) const = default;
};
struct RestoreQueueRequest {
  std::string queue;
  std::string new_name = {};
  std::string virtual_host = {};
  WallTime time = {};
  RestoreSource source = {};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BACKUP_SERVICE_H_
