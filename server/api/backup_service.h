// What the restores of topics, queues and clusters share.
#ifndef VARVE_SERVER_API_BACKUP_SERVICE_H_
#define VARVE_SERVER_API_BACKUP_SERVICE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "server/api/broker_service.h"
#include "server/api/request_context.h"

namespace varve::server {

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

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BACKUP_SERVICE_H_
