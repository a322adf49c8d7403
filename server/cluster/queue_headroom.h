// The free disk space that queues need.
#ifndef VARVE_SERVER_CLUSTER_QUEUE_HEADROOM_H_
#define VARVE_SERVER_CLUSTER_QUEUE_HEADROOM_H_

#include <algorithm>
#include <cstdint>

#include "common/base/limits.h"

namespace varve::server {

inline constexpr uint64_t kHeadroomBytes = 256 * limits::kMiB;

// Queues refuse new messages on a disk that has less free space than this.
constexpr uint64_t QueueHeadroom(uint64_t total_bytes) {
  return std::min(kHeadroomBytes, total_bytes / 4);
}

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_QUEUE_HEADROOM_H_
