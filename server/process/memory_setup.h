// Applies the memory limit to the settings and to the allocator.
#ifndef VARVE_SERVER_PROCESS_MEMORY_SETUP_H_
#define VARVE_SERVER_PROCESS_MEMORY_SETUP_H_

#include "common/env/executor.h"
#include "server/api/memory_plan.h"
#include "server/config/config.h"

namespace varve::server {

// The plan for memory.limit or the cgroup. A setting that the operator has changed replaces its
// share.
MemoryPlan PlanProcessMemory(const Config& config);

// Logs the limit, and warns if the broker may exceed it.
void LogMemoryPlan(const MemoryPlan& plan);

// The allocator keeps freed pages for seconds, and for ever in a thread that has gone idle. From
// now on `executor` returns them to the system whenever more than half of `limit` is resident.
void ReturnFreedPages(Executor& executor, size_t limit);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_MEMORY_SETUP_H_
