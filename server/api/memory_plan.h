// MemoryPlan: how the broker divides its memory limit.
#ifndef VARVE_SERVER_API_MEMORY_PLAN_H_
#define VARVE_SERVER_API_MEMORY_PLAN_H_

#include <cstddef>

#include "common/base/limits.h"

namespace varve::server {

inline constexpr size_t kMinMemoryLimit = 256 * limits::kMiB;
// A broker without a limit has the shares of this one.
inline constexpr size_t kStandardMemoryLimit = 2048 * limits::kMiB;
// A request or reply of up to this size can pass, however small its share is.
inline constexpr size_t kLargestTransferBytes = 40 * limits::kMiB;

// The shares are separate, so that replies that nobody reads cannot stop producers.
// docs/operations/sizing.md describes them. Sizes are in bytes.
struct MemoryPlan {
  size_t limit = 0;             // 0: the process has none.
  size_t total = 0;             // What the shares are parts of.
  size_t input = 0;             // Requests that are arriving, on all listeners.
  size_t connection_input = 0;  // What one connection may have unfinished.
  size_t requests = 0;
  size_t replies = 0;
  size_t streams = 0;
  size_t publishes = 0;      // Beyond it, the queue service pauses publishers.
  size_t max_publishes = 0;  // Beyond it, the queue service refuses them.
  size_t http = 0;
  // The queues that this broker leads. With a limit, each partition of @queues gets an equal part,
  // because a failover may bring all of them here.
  size_t queues = 0;
  // The stored state of share groups, and the settings of groups. Each partition of @groups gets an
  // equal part.
  size_t share_groups = 0;
  size_t grpc_transport = 0;  // The library's own quota. It overlaps with `input`.
  // With an object store. Half is the cache of remote reads; the rest is four packs of the backup
  // and four parts of archived segments.
  size_t object_store = 0;
  size_t indexes = 0;      // The cached indexes of closed segments.
  size_t compaction = 0;   // The key map of the compaction pass that runs.
  size_t recent_keys = 0;  // What leaders remember for conditions on keys.
  size_t key_index = 0;    // The write buffers and the cache of the indexed topics' store.
  // These lower the defaults of storage.dirty_budget_bytes, storage.cache_bytes and
  // max_connections. `cache` may also raise its default.
  size_t dirty = 0;
  size_t cache = 0;
  size_t connections = 0;
  size_t producers = 0;  // Lowers the default of producers.max_remembered.
  // How many threads read segments, and how many more sync them. Each may hold a buffer of 2 MiB.
  size_t disk_threads = 0;
  // Whether there is memory to spare for keeping large appends and reads in the page cache.
  bool caches_large_appends = false;
  // Whether gRPC connections are metered even without TLS and authentication, which costs a copy.
  bool meters_plain_grpc = false;
};

// `configured` is memory.limit, and `of_cgroup` applies without it. Either is 0 if there is none.
MemoryPlan PlanMemory(size_t configured = 0, size_t of_cgroup = 0);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_MEMORY_PLAN_H_
