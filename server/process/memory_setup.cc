#include "server/process/memory_setup.h"

#include <dlfcn.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string_view>

#include "common/env/clock.h"
#include "server/process/logging.h"
#include "server/process/processors.h"

namespace varve::server {

MemoryPlan PlanProcessMemory(const Config& config) {
  MemoryPlan plan =
      PlanMemory(static_cast<size_t>(config.Number("memory.limit")), CgroupMemory().value_or(0));
  const auto apply = [&config](std::string_view key, size_t* share, bool may_grow = false) {
    const auto value = static_cast<size_t>(config.Number(key));
    // The packaged configuration file spells the defaults out.
    const Setting& setting = *FindSetting(key);
    const bool changed = config.Text(key) != setting.initial;
    const size_t most = may_grow ? static_cast<size_t>(setting.max) : value;
    *share = changed ? value : std::clamp(*share, static_cast<size_t>(setting.min), most);
  };
  apply("storage.dirty_budget_bytes", &plan.dirty);
  apply("storage.cache_bytes", &plan.cache, /*may_grow=*/config.IsDefault("storage.cache_bytes"));
  apply("max_connections", &plan.connections);
  apply("producers.max_remembered", &plan.producers);
  return plan;
}

void LogMemoryPlan(const MemoryPlan& plan) {
  if (plan.limit == 0) return;
  const auto log = [&plan](LogLevel level, std::string_view text) {
    Log(level, "memory", text, {{"limit_bytes", plan.limit}});
  };
  log(LogLevel::kInfo, "memory is limited");
  if (plan.limit < kMinMemoryLimit)
    log(LogLevel::kWarn, "the cgroup allows less than 256 MiB, which a busy broker may exceed");
  else if (plan.dirty + plan.cache > plan.limit / 2)
    log(LogLevel::kWarn,
        "storage.dirty_budget_bytes and storage.cache_bytes take more than half of the limit, so a "
        "busy broker may exceed it");
  if (plan.limit > CgroupMemory().value_or(plan.limit) + limits::kMiB)
    log(LogLevel::kWarn, "memory.limit is above the limit of the cgroup");
}

void ReturnFreedPages(Executor& executor, size_t limit) {
  using Control = int (*)(const char*, void*, size_t*, void*, size_t);
  static const auto kControl = reinterpret_cast<Control>(::dlsym(RTLD_DEFAULT, "mallctl"));
  if (kControl == nullptr) return;  // The program does not use jemalloc.
  size_t mapped_pages = 0, resident_pages = 0;
  std::ifstream("/proc/self/statm") >> mapped_pages >> resident_pages;
  const size_t resident = resident_pages * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  // 4096 is MALLCTL_ARENAS_ALL.
  if (resident > limit / 2) kControl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
  executor.RunAt(RealClock().Now() + (resident > limit / 4 ? 25 : 100) * kMillisecond,
                 [&executor, limit] { ReturnFreedPages(executor, limit); });
}

}  // namespace varve::server
