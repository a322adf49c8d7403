#include "server/api/memory_plan.h"

#include <algorithm>
#include <cstdint>

namespace varve::server {

MemoryPlan PlanMemory(size_t configured, size_t of_cgroup) {
  using limits::kMiB;
  MemoryPlan plan;
  plan.limit = configured != 0 ? configured : of_cgroup;
  size_t total = plan.limit == 0 ? kStandardMemoryLimit : std::max(plan.limit, kMinMemoryLimit);
  plan.connections = plan.limit == 0 ? SIZE_MAX : total / (128 * limits::kKiB);
  // The rest of a large cgroup is more useful as page cache.
  if (configured == 0) total = std::min(total, kStandardMemoryLimit);
  plan.total = total;
  plan.meters_plain_grpc = configured != 0 || total < kStandardMemoryLimit;
  // The shares leave the rest of the limit to the program (about 45 MiB), the connections' own
  // buffers, copies of records in flight, overdrafts, and the runs that are read ahead.
  plan.input = plan.requests = plan.replies = plan.streams = total / 16;
  plan.connection_input = std::clamp(total / 16, kLargestTransferBytes, 128 * kMiB);
  plan.publishes = total / 128 * 3;
  plan.max_publishes = plan.publishes + plan.input + 2 * kLargestTransferBytes;
  plan.queues = std::max(total, plan.limit) / 4;
  plan.share_groups = total / 32;
  plan.http = plan.key_index = total / 32;
  plan.object_store = total / 16;
  plan.indexes = plan.recent_keys = total / 64;
  // The key map holds 900,000 keys at the lowest limit, and twice as many with each doubling.
  plan.compaction = total / 8;
  plan.grpc_transport = std::max(total / 8, 160 * kMiB);
  plan.dirty = total / 16;
  // A large broker takes more bytes a second, and its readers should still find the newest here.
  plan.cache = std::max(std::min(total / 32, 32 * kMiB), std::min(plan.limit / 64, 1024 * kMiB));
  plan.disk_threads = std::min<size_t>(total / kMinMemoryLimit, 8);
  plan.caches_large_appends = total > 1024 * kMiB;
  // A producer takes about 320 bytes with its copy in a state that is being saved.
  plan.producers = (total - kMinMemoryLimit / 2) / 320;
  return plan;
}

}  // namespace varve::server
