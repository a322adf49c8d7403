// BrokerMemory: the shares of a broker's memory, and their use.
#ifndef VARVE_SERVER_API_BROKER_MEMORY_H_
#define VARVE_SERVER_API_BROKER_MEMORY_H_

#include <atomic>
#include <cstddef>
#include <cstdint>

#include "server/api/client_share.h"
#include "server/api/input_pool.h"
#include "server/api/memory_plan.h"

namespace varve::server {

// The Gate owns it. The plan is fixed before the first request, and the rest is thread-safe.
struct BrokerMemory {
  MemoryCounters used{};  // By MemoryUse.
  MemoryPlan plan;
  InputPool input;
  std::atomic<size_t> publishes{0};     // Of queue messages that have no outcome yet.
  std::atomic<size_t> throttled{0};     // The part of `publishes` that waits for a quota.
  std::atomic<size_t> queues{0};        // Of the queues that this broker leads.
  std::atomic<size_t> share_groups{0};  // Of the group coordinators on this broker.
  std::atomic<uint64_t> evictions{0};   // Connections that were closed to free memory.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_BROKER_MEMORY_H_
